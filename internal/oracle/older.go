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

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/testenv"
)

// ringcache answers as Redis 7.2 does, and Debian 12 has Redis 7.0. This file is the list of what the older version answers otherwise: nothing else
// may differ. With RINGCACHE_MODEL=7.2 the list is not used.

// difference is one thing that 7.0 answers otherwise.
type difference struct {
	what string // in words, for people
	// same reports whether got is how 7.2 puts what 7.0 answered as want.
	same func(args [][]byte, want, got []byte) bool
}

// differences are those that a reply shows by itself. See [Conn.newer] for commands that leave another state behind.
var differences = []difference{
	{"a command that waits for a stream whose key goes gets the error of a new call", func(_ [][]byte, want, got []byte) bool {
		return (begins(want, "-UNBLOCKED the stream key") || begins(want, "-NOGROUP the consumer group this client was blocked on")) &&
			(begins(got, "-NOGROUP No such key") || begins(got, "-WRONGTYPE"))
	}},
	{"the error for a time-out that is too long", func(_ [][]byte, want, got []byte) bool {
		return begins(got, "-ERR timeout is out of range") && begins(want, "-ERR timeout is negative")
	}},
	{"the error for streams without their ids names the command", func(_ [][]byte, want, got []byte) bool {
		return begins(want, "-ERR Unbalanced XREAD list") && begins(got, "-ERR Unbalanced 'xread")
	}},
	{"ZRANK and ZREVRANK have WITHSCORE", zrankWithScore},
	{"LPOS refuses the one rank that has no opposite", lposLowestRank},
	{"small sets are listpacks", func(args [][]byte, want, got []byte) bool {
		return named(args, "object") && bytes.HasSuffix(got, []byte("listpack\r\n")) &&
			(bytes.HasSuffix(want, []byte("intset\r\n")) || bytes.HasSuffix(want, []byte("hashtable\r\n")))
	}},
	{"COMMAND GETKEYS may ask about a command without arguments", func(args [][]byte, want, got []byte) bool {
		return named(args, "command") && begins(want, "-ERR wrong number of arguments for 'command|getkeys") && begins(got, "-ERR The command has no key")
	}},
	{"packed sorted sets have shorter scores", func(args [][]byte, want, got []byte) bool {
		return named(args, "dump") && payloadType(want) == packedZset && payloadType(got) == packedZset
	}},
	{"a command that waits makes its consumer again if that is deleted meanwhile", func(_ [][]byte, want, got []byte) bool {
		normal := func(reply []byte) []byte { return groupCount.ReplaceAll(consumerCount.ReplaceAll(reply, nil), nil) }
		return consumerCount.Match(want) && bytes.Equal(normal(want), normal(got))
	}},
	{"the words of HELP", func(args [][]byte, want, got []byte) bool {
		return bytes.Equal(bytes.ReplaceAll(want, []byte("Prints this help"), []byte("Print this help")), got)
	}},
}

// consumerCount is how many consumers a group has, in the reply to XINFO GROUPS.
var consumerCount = regexp.MustCompile(`\$9\r\nconsumers\r\n:\d+`)

// OlderRows are the commands that COMMAND INFO and DOCS of 7.0 show otherwise, with the reason.
var OlderRows = map[string]string{
	"zrank": "it has no WITHSCORE", "zrevrank": "it has no WITHSCORE", "command": "GETKEYS needs a command with arguments",
}

// OlderSyntax are the commands whose arguments COMMAND DOCS of 7.0 lays out otherwise.
var OlderSyntax = []string{
	"bitop", "client", "config", "geohash", "geopos", "georadius", "georadiusbymember", "pfmerge", "psubscribe", "xinfo",
}

// OlderField reports whether a field of COMMAND DOCS is one that 7.0 fills otherwise, or does not have.
func OlderField(name string) bool {
	return slices.Contains([]string{"complexity", "history", "doc_flags", "deprecated_since", "replaced_by", "name", "display_text"}, name)
}

// OlderFlag reports whether a word in COMMAND INFO is one that 7.0 gives to other commands than 7.2.
func OlderFlag(word string) bool {
	return word == "noscript" || word == "+noscript" || word == "loading" || word == "+loading" || strings.HasPrefix(word, "request_policy:") ||
		strings.HasPrefix(word, "response_policy:")
}

// waitsUnlike reports whether 7.0 serves a command that waits otherwise than 7.2. That looks at all keys again once one of them is ready; 7.0 knows only the
// one that has become ready, and serves each by the first of its ids.
func waitsUnlike(args [][]byte) bool {
	keys := 0
	for _, arg := range args {
		if arg[0] == '{' {
			keys++
		}
	}
	return Older() && keys > 1 && !named(args, "blmove") && !named(args, "brpoplpush")
}

// servedInVain reports whether 7.0 has ended the waiting for a stream without an entry, since the id of the last one has grown. In 7.2 the command waits on.
func servedInVain(args [][]byte, reply []byte) bool {
	return Older() && (named(args, "xread") || named(args, "xreadgroup")) && bytes.HasSuffix(reply, []byte("*0\r\n"))
}

// waitAgain is the command with which a client of 7.0 goes on waiting for a stream: "$" stands for the id that it means now.
func (c *Conn) waitAgain(args [][]byte) ([][]byte, error) {
	id := len(args) - 1
	if !named(args, "xread") || string(args[id]) != "$" {
		return args, nil
	}
	info, err := c.do([]byte("XINFO"), []byte("STREAM"), args[id-1])
	args = slices.Clone(args)
	args[id] = []byte("0")
	if m := headFields.FindSubmatch(info); m != nil {
		args[id] = m[1]
	}
	return args, err
}

// packedZset begins the payload of a small sorted set.
const packedZset = 17

func payloadType(reply []byte) int {
	if _, payload, _ := bytes.Cut(reply, []byte("\r\n")); len(payload) > 0 {
		return int(payload[0])
	}
	return -1
}

// longFloat is a floating-point number as 7.0 may write it.
var longFloat = regexp.MustCompile(`(\$\d+\r\n|,)(-?\d+\.?\d*(?:e[+-]\d+)?)\r\n`)

// ShortFloats writes those numbers of a reply as 7.2 does that 7.0 writes with 17 digits: 0.10000000000000001 becomes 0.1.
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

func begins(reply []byte, text string) bool { return bytes.HasPrefix(reply, []byte(text)) }

func named(args [][]byte, name string) bool {
	return len(args) > 0 && strings.EqualFold(string(args[0]), name)
}

// isOlder is whether the tests of this process compare with 7.0.
var isOlder atomic.Bool

// Older reports whether the redis-server that was started last is 7.0.
func Older() bool { return isOlder.Load() }

// models are the versions of the servers that were started, by their addresses.
var models sync.Map

func noteVersion(addr, version string) {
	isOlder.Store(version != testenv.Model)
	models.Store(addr, version)
}

// sameInNewer reports whether two replies differ only as the two versions do, or by a fault of 7.2.4.
func sameInNewer(args [][]byte, want, got []byte) bool {
	list := faults
	if Older() {
		list = differences
	}
	return slices.ContainsFunc(list, func(d difference) bool { return d.same(args, want, got) })
}

// newer brings a server that is 7.0, after a command, to the state in which 7.2 would be, and returns the reply of 7.2:
//
//   - XREADGROUP, XCLAIM and XAUTOCLAIM make their consumer even if there is nothing for it.
//   - XSETID does not go below the greatest id that was deleted.
//   - Scores have no more digits than they need.
//   - XINFO says when a consumer was active.
func (c *Conn) newer(args [][]byte, reply []byte) ([]byte, error) {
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
			reply = shape.ReplaceAll(reply, fmt.Appendf(nil, "%s${1}$$%d\r\n%s\r\n:%s\r\n", field.more, len(field.name), field.name, notKnown))
		}
	case reply == nil || reply[0] != '-':
		return reply, c.makeConsumers(name, args)
	}
	return reply, nil
}

// notKnown stands where 7.0 cannot say when a consumer was active.
const notKnown = "-2"

// makeConsumers makes the consumer that a command names.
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

// streamHead is what XSETID changes.
type streamHead struct{ last, added, maxDeleted string }

var headFields = regexp.MustCompile(`last-generated-id\r\n\$\d+\r\n([\d-]+)\r\n\$20\r\nmax-deleted-entry-id\r\n\$\d+\r\n([\d-]+)\r\n\$13\r\nentries-added\r\n:(-?\d+)`)

// lookAtHead notes what a command is about to change, if it is XSETID.
func (c *Conn) lookAtHead(args [][]byte) error {
	c.head = nil
	if !named(args, "xsetid") || len(args) < 3 {
		return nil
	}
	info, err := c.do([]byte("XINFO"), []byte("STREAM"), args[1])
	if m := headFields.FindSubmatch(info); m != nil {
		c.head = &streamHead{last: string(m[1]), maxDeleted: string(m[2]), added: string(m[3])}
	}
	return err
}

// refuseSetid undoes what 7.2 refuses.
func (c *Conn) refuseSetid(args [][]byte, reply []byte) ([]byte, error) {
	done := begins(reply, "+OK")
	if c.head == nil || !done && !begins(reply, "-ERR The ID specified in XSETID is smaller than the target") && !begins(reply, "-ERR The entries_added specified") {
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

// idLess compares the ids of two entries.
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

// olderDump gives a reply to DUMP of 7.2 the version of 7.0, which ringcache writes so that older servers can read it. Small sets, and streams, stay
// in a form that 7.0 does not know.
func olderDump(args [][]byte, reply []byte) []byte {
	const footer, version = 10, 10 // both in bytes and as a number
	_, payload, _ := bytes.Cut(reply, []byte("\r\n"))
	if !named(args, "dump") || reply[0] != '$' || len(payload) < footer {
		return reply
	}
	p := payload[:len(payload)-2]
	binary.LittleEndian.PutUint16(p[len(p)-footer:], version)
	binary.LittleEndian.PutUint64(p[len(p)-8:], ^crc64.Update(^uint64(0), jones, p[:len(p)-8]))
	return reply
}

// jones is the polynomial of the checksum of DUMP.
var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

// olderForm reports whether 7.2 has dumped a small set or a stream in a form that 7.0 does not know, and ringcache in that of 7.0.
func olderForm(args [][]byte, want, got []byte) bool {
	const packedSet, set, stream3, stream2 = 20, 2, 21, 19
	if !named(args, "dump") {
		return false
	}
	w, g := payloadType(want), payloadType(got)
	return w == packedSet && g == set || w == stream3 && g == stream2
}
