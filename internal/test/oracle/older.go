package oracle

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// ringcache replies like Redis 7.2, but Debian 12 ships Redis 7.0. This file lists all accepted differences between the
// two. It is not used with RINGCACHE_MODEL=7.2.

// difference is an accepted mismatch between replies.
type difference struct {
	what string
	// same reports whether this difference explains why Redis replied want and ringcache got.
	same func(args [][]byte, want, got []byte) bool
}

// differences lists the changes from Redis 7.0 to 7.2 that show in a reply. [Conn.emulate72] handles those in state.
var differences = []difference{
	{"the error for a time-out that is too long", func(_ [][]byte, want, got []byte) bool {
		return hasPrefix(got, "-ERR timeout is out of range") && hasPrefix(want, "-ERR timeout is negative")
	}},
	{"the error for streams without their ids names the command", func(_ [][]byte, want, got []byte) bool {
		return hasPrefix(want, "-ERR Unbalanced XREAD list") && hasPrefix(got, "-ERR Unbalanced 'xread")
	}},
	{"ZRANK and ZREVRANK have WITHSCORE", zrankWithScore},
	{"LPOS refuses the one rank that has no opposite", lposLowestRank},
	{"small sets are listpacks", func(args [][]byte, want, got []byte) bool {
		return isCommand(args, "object") && bytes.HasSuffix(got, []byte("listpack\r\n")) &&
			(bytes.HasSuffix(want, []byte("intset\r\n")) || bytes.HasSuffix(want, []byte("hashtable\r\n")))
	}},
	{"COMMAND GETKEYS may ask about a command without arguments", func(args [][]byte, want, got []byte) bool {
		return isCommand(args, "command") && hasPrefix(want, "-ERR wrong number of arguments for 'command|getkeys") && hasPrefix(got, "-ERR The command has no key")
	}},
	{"packed sorted sets have shorter scores", func(args [][]byte, want, got []byte) bool {
		return isCommand(args, "dump") && payloadType(want) == packedZset && payloadType(got) == packedZset
	}},
	{"the words of HELP", func(args [][]byte, want, got []byte) bool {
		return bytes.Equal(bytes.ReplaceAll(want, []byte("Prints this help"), []byte("Print this help")), got)
	}},
}

// OlderRows maps the commands whose COMMAND INFO and DOCS differ in Redis 7.0 to the reason.
var OlderRows = map[string]string{
	"zrank": "it has no WITHSCORE", "zrevrank": "it has no WITHSCORE", "command": "GETKEYS needs a command with arguments",
}

// OlderSyntax lists the commands whose arguments differ in Redis 7.0's COMMAND DOCS.
var OlderSyntax = []string{
	"bitcount", "geosearch", "geosearchstore", // Valkey makes some of their arguments optional
	"bitop", "client", "config", "geohash", "geopos", "georadius", "georadiusbymember", "pfmerge", "psubscribe", "xinfo",
}

// OlderField reports whether a field of COMMAND DOCS differs or is missing in Redis 7.0.
func OlderField(name string) bool {
	return slices.Contains([]string{"complexity", "history", "doc_flags", "deprecated_since", "replaced_by", "name", "display_text"}, name)
}

// OlderFlag reports whether Redis 7.0 sets a COMMAND INFO flag on different commands than 7.2.
func OlderFlag(word string) bool {
	return word == "noscript" || word == "+noscript" || word == "loading" || word == "+loading" || strings.HasPrefix(word, "request_policy:") ||
		strings.HasPrefix(word, "response_policy:")
}

// packedZset is the RDB type of a listpack sorted set.
const packedZset = 17

func payloadType(reply []byte) int {
	if _, payload, _ := bytes.Cut(reply, []byte("\r\n")); len(payload) > 0 {
		return int(payload[0])
	}
	return -1
}

// longFloat matches a floating-point number in a reply.
var longFloat = regexp.MustCompile(`(\$\d+\r\n|,)(-?\d+\.?\d*(?:e[+-]\d+)?)\r\n`)

// ShortFloats converts Redis 7.0's 17-digit floats to the format of 7.2: 0.10000000000000001 becomes 0.1.
func ShortFloats(reply []byte) []byte {
	return longFloat.ReplaceAllFunc(reply, func(token []byte) []byte {
		m := longFloat.FindSubmatch(token)
		f, err := strconv.ParseFloat(string(m[2]), 64)
		text := decimal.Append(nil, f)
		if err != nil || fmt.Sprintf("%.17g", f) != string(m[2]) {
			return token
		}
		if m[1][0] == ',' {
			return fmt.Appendf(nil, ",%s\r\n", text)
		}
		return fmt.Appendf(nil, "$%d\r\n%s\r\n", len(text), text)
	})
}

func hasPrefix(reply []byte, text string) bool { return bytes.HasPrefix(reply, []byte(text)) }

func isCommand(args [][]byte, name string) bool {
	return len(args) > 0 && strings.EqualFold(string(args[0]), name)
}

var isOlder atomic.Bool

// Older reports whether the redis-server that was started last is 7.0.
func Older() bool { return isOlder.Load() }

// serverVersions maps the address of each running reference server to its version.
var serverVersions sync.Map

func recordVersion(t testing.TB, addr, version string) {
	t.Helper()
	isOlder.Store(version != testenv.TargetVersion)
	serverVersions.Store(addr, version)
	t.Cleanup(func() { serverVersions.Delete(addr) }) // another server may get the port
}

// isKnownDifference reports whether a version difference or a Redis 7.2.4 bug explains a mismatch.
func isKnownDifference(args [][]byte, want, got []byte) bool {
	list := redisBugs
	if Older() {
		list = differences
	}
	return slices.ContainsFunc(list, func(d difference) bool { return d.same(args, want, got) })
}

// emulate72 adjusts the state and reply of Redis 7.0 after a command to match 7.2, where:
//   - XREADGROUP, XCLAIM and XAUTOCLAIM create their consumer even if they return nothing.
//   - XSETID rejects an ID below the highest deleted ID.
//   - Scores use the shortest format.
//   - XINFO reports when a consumer was last active.
func (c *Conn) emulate72(args [][]byte, reply []byte) ([]byte, error) {
	switch name := strings.ToLower(string(args[0])); {
	case name != "zscan" && strings.HasPrefix(strings.TrimPrefix(name, "b"), "z"):
		return ShortFloats(reply), nil
	case name == "xsetid":
		return c.refuseSetid(args, reply)
	case name == "xinfo":
		for _, field := range []struct{ head, more, behind, name string }{
			{"*6", "*8", "idle", "inactive"},
			{"%3", "%4", "idle", "inactive"},
			{"*8", "*10", "seen-time", "active-time"},
			{"%4", "%5", "seen-time", "active-time"},
		} {
			shape := regexp.MustCompile(`(?s)` + regexp.QuoteMeta(field.head) + `(\r\n\$4\r\nname\r\n\$\d+\r\n.*?\r\n(?:\$7\r\npending\r\n:\d+\r\n)?\$\d+\r\n` +
				field.behind + `\r\n:\d+\r\n)`)
			reply = shape.ReplaceAll(reply, fmt.Appendf(nil, "%s${1}$$%d\r\n%s\r\n:%s\r\n", field.more, len(field.name), field.name, unknownActiveTime))
		}
	case reply[0] != '-':
		return reply, c.makeConsumers(name, args)
	}
	return reply, nil
}

// unknownActiveTime is a placeholder for the consumer activity that Redis 7.0 does not track.
const unknownActiveTime = "-2"

// makeConsumers creates the consumer that a command names, in each of its streams.
func (c *Conn) makeConsumers(name string, args [][]byte) error {
	var keys [][]byte
	var group, consumer []byte
	switch name {
	case "xclaim", "xautoclaim":
		keys, group, consumer = args[1:2], args[2], args[3]
	case "xreadgroup":
		for i, arg := range args {
			switch strings.ToLower(string(arg)) {
			case "group":
				if group == nil {
					group, consumer = args[i+1], args[i+2]
				}
			case "streams":
				keys = args[i+1 : i+1+(len(args)-i-1)/2]
			}
		}
	}
	for _, key := range keys {
		if _, err := c.do([]byte("XGROUP"), []byte("CREATECONSUMER"), key, group, consumer); err != nil {
			return err
		}
	}
	return nil
}

// streamHead is the stream metadata that XSETID changes.
type streamHead struct{ last, added, maxDeleted string }

var headFields = regexp.MustCompile(`last-generated-id\r\n\$\d+\r\n([\d-]+)\r\n\$20\r\nmax-deleted-entry-id\r\n\$\d+\r\n([\d-]+)\r\n\$13\r\nentries-added\r\n:(-?\d+)`)

// saveStreamHead saves the stream's metadata before an XSETID.
func (c *Conn) saveStreamHead(args [][]byte) error {
	c.head = nil
	if !isCommand(args, "xsetid") || len(args) < 3 {
		return nil
	}
	info, err := c.do([]byte("XINFO"), []byte("STREAM"), args[1])
	if m := headFields.FindSubmatch(info); m != nil {
		c.head = &streamHead{last: string(m[1]), maxDeleted: string(m[2]), added: string(m[3])}
	}
	return err
}

// refuseSetid rolls back an XSETID that Redis 7.2 would reject, and returns 7.2's error.
func (c *Conn) refuseSetid(args [][]byte, reply []byte) ([]byte, error) {
	done := hasPrefix(reply, "+OK")
	if c.head == nil || !done && !hasPrefix(reply, "-ERR The ID specified in XSETID is smaller than the target") && !hasPrefix(reply, "-ERR The entries_added specified") {
		return reply, nil
	}
	if !idLess(string(args[2]), c.head.maxDeleted) {
		return reply, nil
	}
	if done {
		if _, err := c.do([]byte("XSETID"), args[1], []byte(c.head.last), []byte("ENTRIESADDED"), []byte(c.head.added), []byte("MAXDELETEDID"), []byte(c.head.maxDeleted)); err != nil {
			return nil, err
		}
	}
	return []byte("-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n"), nil
}

func idLess(a, b string) bool {
	aMs, aSeq := idParts(a)
	bMs, bSeq := idParts(b)
	return aMs < bMs || aMs == bMs && aSeq < bSeq
}

func idParts(id string) (ms, seq uint64) {
	first, second, _ := strings.Cut(id, "-")
	ms, _ = strconv.ParseUint(first, 10, 64)
	seq, _ = strconv.ParseUint(second, 10, 64)
	return ms, seq
}

// olderDump rewrites a DUMP reply of Redis 7.2 to the RDB version of 7.0, which ringcache emits for compatibility. It
// does not convert the newer encodings of small sets and streams.
func olderDump(args [][]byte, reply []byte) []byte {
	const footer, version = 10, 10 // footer size in bytes; RDB version
	_, payload, _ := bytes.Cut(reply, []byte("\r\n"))
	if !isCommand(args, "dump") || reply[0] != '$' || len(payload) < footer {
		return reply
	}
	p := payload[:len(payload)-2]
	binary.LittleEndian.PutUint16(p[len(p)-footer:], version)
	binary.LittleEndian.PutUint64(p[len(p)-8:], ^crc64.Update(^uint64(0), jones, p[:len(p)-8]))
	return reply
}

// jones is the CRC-64/Jones table for DUMP checksums.
var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

// olderForm reports whether Redis dumped a small set or a stream in the 7.2 encoding, and ringcache in that of 7.0.
func olderForm(args [][]byte, want, got []byte) bool {
	const packedSet, set, stream3, stream2 = 20, 2, 21, 19
	if !isCommand(args, "dump") {
		return false
	}
	w, g := payloadType(want), payloadType(got)
	return w == packedSet && g == set || w == stream3 && g == stream2
}
