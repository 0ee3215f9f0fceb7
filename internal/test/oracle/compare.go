package oracle

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ClockTolerance is the allowed difference between times in two servers' replies, in milliseconds.
const ClockTolerance = 5000

// Compare describes the mismatch between two raw replies to a command, or returns "" if they are equivalent.
func Compare(args [][]byte, want, got []byte) string {
	w, g := Normalize(args, want), Normalize(args, got)
	if w == g || sameTTL(args, want, got) || sameDump(args, want, got) || sameDistances(args, want, got) || sameStreams(args, want, got) ||
		isKnownDifference(args, want, got) || olderForm(args, want, got) {
		return ""
	}
	return mismatch(args, want, got)
}

func mismatch(args [][]byte, want, got []byte) string {
	return fmt.Sprintf("%s\n  want %q\n  got  %q", Show(args), want, got)
}

// Show formats a command for pasting into redis-cli.
func Show(args [][]byte) string {
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = strconv.Quote(string(a))
		if len(a) > 200 {
			words[i] = fmt.Sprintf("%q... (%d bytes)", a[:200], len(a))
		}
	}
	return strings.Join(words, " ")
}

// normalizer returns the canonical form of a successful reply, or "" to defer to the next normalizer.
type normalizer func(args [][]byte, reply []byte) string

// normalizers holds one map per command family, keyed by command name.
var normalizers = []map[string]normalizer{hashNormalizers, listNormalizers, setNormalizers, zsetNormalizers, geoNormalizers, streamNormalizers, sortNormalizers}

// Normalize removes the nondeterministic parts of a reply: element order, random choices and internal statistics.
func Normalize(args [][]byte, reply []byte) string {
	if Older() && len(args) > 0 && !hasPrefix(reply, "-") && !isCommand(args, "dump") {
		reply = ShortFloats(reply)
	}
	if isCommand(args, "xinfo") { // Redis 7 miscounts lag and entries-read after trimming or deletion
		reply = groupCount.ReplaceAll(reply, []byte("$1 some"))
	}
	return normalize(args, reply)
}

func normalize(args [][]byte, reply []byte) string {
	if len(args) == 0 || len(reply) == 0 || reply[0] == '-' {
		return string(reply)
	}
	name := strings.ToLower(string(args[0]))
	for _, family := range normalizers {
		if fn := family[name]; fn != nil {
			if s := fn(args, reply); s != "" {
				return s
			}
		}
	}
	switch name {
	case "keys":
		return strings.Join(sorted(elements(reply)), "")
	case "scan": // [cursor, keys]
		parts := elements(reply)
		if len(parts) != 2 || !isFullScan(args) {
			return "a scan"
		}
		return parts[0] + strings.Join(sorted(elements([]byte(parts[1]))), "")
	case "randomkey":
		if reply[0] == '_' || bytes.HasPrefix(reply, []byte("$-1")) {
			return string(reply)
		}
		return "a key"
	case "object":
		if len(args) == 3 && reply[0] == ':' && !strings.EqualFold(string(args[1]), "encoding") {
			return "a number"
		}
	}
	return string(reply)
}

// isFullScan reports whether a SCAN completes in one call. Partial scans are not comparable between servers.
func isFullScan(args [][]byte) bool {
	const plenty = 100_000 // more keys than a Gen makes
	if string(args[1]) != "0" {
		return false
	}
	for i := 2; i+1 < len(args); i++ {
		if strings.EqualFold(string(args[i]), "count") {
			n, err := strconv.Atoi(string(args[i+1]))
			return err == nil && n > plenty
		}
	}
	return false
}

// sameTTL reports whether two TTLs or expiry times are within ClockTolerance.
func sameTTL(args [][]byte, want, got []byte) bool {
	unit := int64(1)
	switch strings.ToLower(string(args[0])) {
	case "pttl", "pexpiretime":
	case "ttl", "expiretime":
		unit = 1000
	case "httl", "hpttl", "hexpiretime", "hpexpiretime": // one time for each field
		return hasPrefix(want, "*") && slices.EqualFunc(elements(want), elements(got), func(w, g string) bool {
			return w == g || sameTTL([][]byte{args[0][1:]}, []byte(w), []byte(g))
		})
	default:
		return false
	}
	w, ok := integer(want)
	g, ok2 := integer(got)
	if !ok || !ok2 || w < 0 || g < 0 {
		return false
	}
	d := w - g
	return max(d, -d) <= ClockTolerance/unit
}

// sameDump reports whether two DUMP payloads have the same type and cannot be compared bytewise, because one is
// compressed or their elements are unordered.
func sameDump(args [][]byte, want, got []byte) bool {
	const lzf = 0xc3
	if !strings.EqualFold(string(args[0]), "dump") {
		return false
	}
	_, w, _ := bytes.Cut(want, []byte("\r\n"))
	_, g, _ := bytes.Cut(got, []byte("\r\n"))
	return len(w) > 1 && len(g) > 1 && w[0] == g[0] && (w[1] == lzf || g[1] == lzf || unordered[w[0]] && w[1] == g[1])
}

// unordered holds the RDB types whose elements can be in any order.
var unordered = map[byte]bool{hashPayload: true, setPayload: true}

func integer(reply []byte) (int64, bool) {
	if len(reply) < 4 || reply[0] != ':' {
		return 0, false
	}
	n, err := strconv.ParseInt(string(reply[1:len(reply)-2]), 10, 64)
	return n, err == nil
}

// elements splits an aggregate reply. It returns nil for any other reply.
func elements(reply []byte) []string {
	r := bufio.NewReader(bytes.NewReader(reply))
	line, err := r.ReadString('\n')
	if err != nil || len(line) < 4 || !strings.ContainsAny(line[:1], "*~%>") {
		return nil
	}
	n, err := strconv.Atoi(line[1 : len(line)-2])
	if err != nil {
		return nil
	}
	if line[0] == '%' {
		n *= 2
	}
	var parts []string
	for range n {
		p, err := ReadReply(r, nil)
		if err != nil {
			return nil
		}
		parts = append(parts, string(p))
	}
	return parts
}

func sorted(s []string) []string {
	slices.Sort(s)
	return s
}
