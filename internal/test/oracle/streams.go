package oracle

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// streamTemplates use a small range of IDs, mostly 50-*, so that commands hit existing entries. After normalization, no
// reply depends on the clock.
var streamTemplates = []template{
	{weight: 14, fn: genXadd},
	{weight: 2, fn: func(g *Gen) []string { return []string{"xlen", g.streamKey()} }},
	{weight: 4, fn: genXrange},
	{weight: 4, fn: func(g *Gen) []string { return g.streamIDs("xdel", g.streamKey()) }},
	{weight: 3, fn: func(g *Gen) []string { return append([]string{"xtrim", g.streamKey()}, g.trim()...) }},
	{weight: 5, fn: genXread, oneSlot: true},
	{weight: 8, fn: genXreadgroup, oneSlot: true},
	{weight: 3, fn: func(g *Gen) []string { return g.streamIDs("xack", g.streamKey(), g.group()) }},
	{weight: 3, fn: genXpending},
	{weight: 4, fn: genXclaim},
	{weight: 4, fn: genXautoclaim},
	{weight: 8, fn: genXgroup},
	{weight: 6, fn: genXinfo},
	{weight: 1, fn: genXsetid},
	{weight: 1, fn: func(g *Gen) []string { return []string{g.pick("del", "exists", "type"), g.streamKey()} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"set", g.pick("n2", "{b}2"), "a string"} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"object", "encoding", g.streamKey()} }},
}

// streamClockTemplates generate commands whose replies depend on the clock.
var streamClockTemplates = []template{
	{weight: 1, fn: func(g *Gen) []string {
		words := []string{"xadd", g.streamKey()}
		if g.oneIn(3) {
			words = append(words, g.trim()...)
		}
		return append(append(words, "*"), g.streamFields()...)
	}},
}

// streamKey favors keys that other families do not overwrite, so that streams live long enough to get groups.
func (g *Gen) streamKey() string {
	if g.oneIn(8) {
		return g.key()
	}
	return g.pick("{a}s", "{a}s", "{a}s", "{a}s", "{b}s")
}

func (g *Gen) group() string {
	if g.oneIn(20) {
		return g.pick("none", "", "a\x00b", "g\r\n")
	}
	return g.pick("g1", "g1", "g1", "g1", "g2")
}

func (g *Gen) consumer() string {
	return g.pick("alice", "alice", "alice", "bob", "bob", "carol", "", "7", "x\x00y")
}

// streamMs returns the millisecond part of an ID.
func (g *Gen) streamMs() string {
	if g.oneIn(4) {
		return strconv.Itoa(g.rnd.IntN(51))
	}
	return "50"
}

func (g *Gen) streamID() string {
	if g.oneIn(30) {
		return g.pick("0", "0-0", "-", "+", "$", ">", "*", "x", "", "1-", "-1", "1-2-3", "18446744073709551615-18446744073709551615",
			"18446744073709551616", "18446744073709551615", "+1", " 1", "01-02", "1- 2", "1--2", "1--02", "1-+3", "1-2\x00x", "1 ",
			strings.Repeat("0", 126)+"1", strings.Repeat("0", 127)+"1")
	}
	return g.streamMs() + "-" + strconv.Itoa(g.rnd.IntN(1+g.rnd.IntN(12)))
}

func (g *Gen) streamIDs(words ...string) []string {
	for range 1 + g.rnd.IntN(4) {
		words = append(words, g.streamID())
	}
	return words
}

func (g *Gen) streamFields() []string {
	switch g.rnd.IntN(5) {
	case 0:
		return []string{g.pick("a", "b", "7"), g.value()}
	case 1:
		return []string{"a", g.value(), g.pick("b", "c"), g.value()}
	case 2:
		words := []string{}
		for range 1 + g.rnd.IntN(4) {
			words = append(words, g.value(), g.value())
		}
		return words
	}
	return []string{"a", g.integer()}
}

// trim returns the trimming options of XADD and XTRIM, occasionally invalid.
func (g *Gen) trim() []string {
	words := []string{g.pick("MAXLEN", "maxlen", "MINID", "minid")}
	if !g.oneIn(3) {
		words = append(words, g.pick("=", "~", "~"))
	}
	if strings.EqualFold(words[0], "maxlen") {
		words = append(words, g.pick("0", "1", "2", "5", "8", "20", "-1", "x", strconv.Itoa(g.rnd.IntN(30))))
	} else {
		words = append(words, g.streamID())
	}
	if g.oneIn(4) {
		words = append(words, g.pick("LIMIT", "limit"), g.pick("0", "1", "3", "5", "10", "-1", "x"))
	}
	if g.oneIn(30) {
		words = append(words, g.pick("MAXLEN", "LIMIT", "NOMKSTREAM", "~"), "2")
	}
	return words
}

func genXadd(g *Gen) []string {
	words := []string{"xadd", g.streamKey()}
	if g.oneIn(8) {
		words = append(words, g.pick("NOMKSTREAM", "nomkstream"))
	}
	if g.oneIn(4) {
		words = append(words, g.trim()...)
	}
	switch {
	case g.oneIn(4):
		if id := g.streamID(); id != "*" { // "*" would depend on the clock
			words = append(words, id)
			break
		}
		fallthrough
	default:
		words = append(words, g.streamMs()+"-*")
	}
	words = append(words, g.streamFields()...)
	if g.oneIn(30) {
		words = words[:len(words)-1]
	}
	return words
}

// streamBound returns one end of an ID range.
func (g *Gen) streamBound(open string) string {
	if g.oneIn(3) {
		return open
	}
	id := g.streamID()
	if g.oneIn(3) {
		id, _, _ = strings.Cut(id, "-")
	}
	if g.oneIn(4) {
		id = "(" + id
	}
	return id
}

func genXrange(g *Gen) []string {
	words := []string{"xrange", g.streamKey(), g.streamBound("-"), g.streamBound("+")}
	if g.oneIn(2) {
		words = []string{"xrevrange", words[1], words[3], words[2]}
	}
	if g.oneIn(2) {
		words = append(words, g.pick("COUNT", "count"), g.pick("0", "1", "2", "5", "-1", "x"))
	}
	return words
}

// streams returns the STREAMS clause of XREAD and XREADGROUP.
func (g *Gen) streams(key string, id func() string) []string {
	words := []string{g.pick("STREAMS", "streams"), key}
	n := g.rnd.IntN(3)
	for range n {
		words = append(words, g.streamKey())
	}
	if !g.opt.CrossSlot && n > 0 {
		for i := 2; i < len(words); i++ {
			words[i] = g.sameSlotKey(key)
		}
	}
	for range n + 1 {
		next := id()
		if next == "+" { // valid from Redis 7.4 on, which is newer than the oracle
			next = "-"
		}
		words = append(words, next)
	}
	if g.oneIn(30) {
		words = words[:len(words)-1]
	}
	return words
}

func (g *Gen) readOptions() (words []string) {
	if g.oneIn(2) {
		words = append(words, g.pick("COUNT", "count"), g.pick("0", "1", "2", "3", "-1", "x"))
	}
	return words
}

func genXread(g *Gen) []string {
	words := append([]string{"xread"}, g.readOptions()...)
	if g.oneIn(30) {
		words = append(words, g.pick("NOACK", "BLOCK", "GROUP"), g.pick("x", "-1"))
	}
	return append(words, g.streams(g.streamKey(), func() string {
		if g.oneIn(5) {
			return "$"
		}
		return g.streamID()
	})...)
}

func genXreadgroup(g *Gen) []string {
	words := append([]string{"xreadgroup", "GROUP", g.group(), g.consumer()}, g.readOptions()...)
	if g.oneIn(5) {
		words = append(words, "NOACK")
	}
	if g.oneIn(40) {
		words = append(words, g.pick("BLOCK", "COUNT", "GROUP"), "x")
	}
	return append(words, g.streams(g.streamKey(), func() string {
		if g.oneIn(3) {
			return g.streamID()
		}
		return ">"
	})...)
}

// idleTime returns a min-idle-time that matches either all entries or only those backdated by XCLAIM.
func (g *Gen) idleTime() string {
	if g.oneIn(15) {
		return g.pick("-1", "x", "")
	}
	return g.pick("0", "0", "10000000")
}

func genXpending(g *Gen) []string {
	words := []string{"xpending", g.streamKey(), g.group()}
	if g.oneIn(3) {
		return words
	}
	if g.oneIn(3) {
		words = append(words, g.pick("IDLE", "idle"), g.idleTime())
	}
	words = append(words, g.streamBound("-"), g.streamBound("+"), g.pick("0", "1", "3", "10", "-1", "x"))
	if g.oneIn(3) {
		words = append(words, g.consumer())
	}
	return words
}

func genXclaim(g *Gen) []string {
	words := g.streamIDs("xclaim", g.streamKey(), g.group(), g.consumer(), g.idleTime())
	for g.oneIn(2) {
		switch g.rnd.IntN(7) {
		case 0:
			words = append(words, g.pick("IDLE", "idle"), g.pick("50000000", "0", "-5", "x"))
		case 1:
			words = append(words, "TIME", g.pick("1000000", "-1", "99999999999999", "x"))
		case 2:
			words = append(words, "RETRYCOUNT", g.pick("0", "5", "-1", "x"))
		case 3, 4:
			words = append(words, g.pick("FORCE", "force"))
		case 5:
			words = append(words, g.pick("JUSTID", "justid"))
		default:
			words = append(words, "LASTID", g.streamID())
		}
	}
	return words
}

func genXautoclaim(g *Gen) []string {
	words := []string{"xautoclaim", g.streamKey(), g.group(), g.consumer(), g.idleTime(), g.streamBound("-")}
	if g.oneIn(2) {
		words = append(words, g.pick("COUNT", "count"), g.pick("1", "1", "2", "5", "0", "-1", "x"))
	}
	if g.oneIn(3) {
		words = append(words, g.pick("JUSTID", "justid", "x"))
	}
	return words
}

func genXgroup(g *Gen) []string {
	key, group := g.streamKey(), g.group()
	switch g.rnd.IntN(10) {
	case 0:
		return []string{"xgroup", "SETID", key, group, g.pick("$", "0", "-", "+", g.streamID())}
	case 1:
		return []string{"xgroup", "setid", key, group, g.pick("$", g.streamID()), "ENTRIESREAD", g.pick("0", "3", "-1", "-2", "x")}
	case 2:
		return []string{"xgroup", "DESTROY", key, group}
	case 3:
		return []string{"xgroup", "CREATECONSUMER", key, group, g.consumer()}
	case 4:
		return []string{"xgroup", "DELCONSUMER", key, group, g.consumer()}
	case 5:
		return []string{"xgroup", g.pick("help", "nosuch", "create", "setid")}
	}
	words := []string{"xgroup", g.pick("CREATE", "create"), key, group, g.pick("$", "0", "0", "0", g.streamID())}
	if !g.oneIn(4) {
		words = append(words, g.pick("MKSTREAM", "mkstream"))
	}
	for g.oneIn(3) {
		if g.oneIn(3) {
			words = append(words, g.pick("MKSTREAM", "x"))
		} else {
			words = append(words, "ENTRIESREAD", g.pick("0", "1", "7", "-1", "-2", "x"))
		}
	}
	return words
}

func genXinfo(g *Gen) []string {
	switch key := g.streamKey(); g.rnd.IntN(8) {
	case 0:
		return []string{"xinfo", g.pick("help", "nosuch", "stream"), key}
	case 1:
		return []string{"xinfo", "GROUPS", key}
	case 2:
		return []string{"xinfo", "CONSUMERS", key, g.group()}
	case 3, 4:
		return []string{"xinfo", "STREAM", key}
	case 5:
		return []string{"xinfo", "stream", key, g.pick("full", "FULL", "x"), g.pick("COUNT", "count", "x"), g.pick("0", "1", "3", "-1", "x")}
	default:
		return []string{"xinfo", "STREAM", key, "FULL"}
	}
}

func genXsetid(g *Gen) []string {
	words := []string{"xsetid", g.streamKey(), g.pick("50-50", "60-1", g.streamID())}
	if g.oneIn(2) {
		words = append(words, g.pick("ENTRIESADDED", "entriesadded"), g.pick("0", "100", "-1", "x"))
	}
	if g.oneIn(2) {
		words = append(words, "MAXDELETEDID", g.streamID())
	}
	return words
}

// streamNormalizers ignore idle times and timestamps.
var streamNormalizers = map[string]normalizer{
	"xpending": func(args [][]byte, reply []byte) string {
		if len(args) == 3 {
			return string(reply)
		}
		return string(idlePending.ReplaceAllFunc(reply, func(m []byte) []byte {
			parts := idlePending.FindSubmatch(m)
			if parts[2][0] == '-' { // released by XNACK
				return m
			}
			size := "little"
			if len(parts[2]) > 6 { // backdated by XCLAIM
				size = "long"
			}
			return append(append(bytes.Clone(parts[1]), size...), parts[3]...)
		}))
	},
	"xreadgroup": normalizeClaimed,
	"xinfo": func(args [][]byte, reply []byte) string {
		reply = withoutUnusedInfo(reply)
		if Older() {
			reply = activity.ReplaceAll(reply, []byte("$1 unknown"))
		}
		if strings.EqualFold(string(args[1]), "consumers") {
			return idleConsumer.ReplaceAllString(string(reply), "$1 a while")
		}
		return timestampReply.ReplaceAllStringFunc(string(reply), func(m string) string {
			n, err := strconv.ParseInt(m[1:len(m)-2], 10, 64)
			if d := time.Now().UnixMilli() - n; err == nil && d < 100_000_000 && d > -ClockTolerance {
				return "a moment\r\n"
			}
			return m
		})
	},
}

// EqualIgnoringLag reports whether two replies are equivalent except for the lag and entries-read of groups.
func EqualIgnoringLag(want, got []byte) bool {
	return bytes.Equal(want, got) || bytes.Equal(groupCount.ReplaceAll(want, nil), groupCount.ReplaceAll(got, nil))
}

var (
	idlePending    = regexp.MustCompile(`(\*4\r\n\$\d+\r\n\d+-\d+\r\n\$\d+\r\n(?s:.*?)\r\n:)(-?\d+)(\r\n)`)
	idleConsumer   = regexp.MustCompile(`(\$(?:4\r\nidle|8\r\ninactive)\r\n:)\d+`)
	activity       = regexp.MustCompile(`(\$(?:8\r\ninactive|11\r\nactive-time)\r\n:)-?\d+`)
	groupCount     = regexp.MustCompile(`(\$(?:3\r\nlag|12\r\nentries-read)\r\n)(?::-?\d+|\$-1|_)`)
	timestampReply = regexp.MustCompile(`:\d{13}\r\n`)
)

// sameStreams reports whether both DUMP payloads are streams, whose delivery times and compression are not comparable.
func sameStreams(args [][]byte, want, got []byte) bool {
	const streamListpacks2 = 19
	_, w, _ := bytes.Cut(want, []byte("\r\n"))
	_, g, _ := bytes.Cut(got, []byte("\r\n"))
	return strings.EqualFold(string(args[0]), "dump") && len(w) > 1 && len(g) > 1 && w[0] == streamListpacks2 && g[0] == w[0]
}
