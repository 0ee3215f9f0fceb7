package command

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/resp"
)

// memberOf encodes a command, or a transaction if each of its commands ends with a semicolon.
func memberOf(line string) []byte {
	if !strings.HasSuffix(line, ";") {
		return resp.AppendCommand(nil, bytes.Fields([]byte(line)))
	}
	var q Queue
	for line := range strings.SplitSeq(strings.TrimSuffix(line, ";"), ";") {
		if args := bytes.Fields([]byte(line)); string(args[0]) == "WATCH" {
			q.Watch(args[1], Mark{}, 0)
		} else {
			q.Add(testTable.Lookup(args), memberOf(line), len(args), 0, 2)
		}
	}
	return q.Request()
}

var batchMembership = map[string]bool{
	"GET a": true, "LPUSH a x": true, "LMOVE a b LEFT LEFT": true, "DEL a {a}b": true, "OBJECT ENCODING a": true,
	"EVAL s 1 a": true, "EVALSHA_RO s 2 a b": true, "FCALL f 1 a x": true, "INCR a;DEL a b;": true, "GET a;": true,
	"RENAME a {a}b": true, "ZUNIONSTORE a 1 {a}b": true, "SORT a": true, "SORT {a} BY {a}* STORE {a}b": true,

	"NOSUCH a": false, "GET": false, "PING": false, "FLUSHALL": false, "DEL a b": false, "BLPOP a 0": false,
	"SORT a BY w*": false, "SORT a STORE b": false, "RENAME a b": false, "RENAME a {a}b;": false,
	"SUNIONSTORE a b": false, "LCS a b": false, "PUBLISH a m": false, "LMPOP 9 a LEFT": false,
	"EVAL s 0": false, "EVAL s 2 a": false, "EVAL s -1": false, "WATCH a": false, "WATCH a;GET a;": false,
	"EVAL s 1 a;": false, "PUBLISH a m;": false, "LMPOP 9 a LEFT;": false, "GET a;DBSIZE;": false,
	"exec-batch 0 1 a x": false, "exec-convoy a x": false, "exec-image a": false, "track-key a x": false,
	"exec-result GET a \x00\x02": false,
}

func TestBatchMembership(t *testing.T) {
	for line, want := range batchMembership {
		args := new(BatchParser).splitArgs(memberOf(line))
		if got := testTable.CanJoinBatch(testTable.LookupInternal(args), args); got != want {
			t.Errorf("%q: got %v", line, got)
		}
	}
}

func TestEverySlotHasStandInKey(t *testing.T) {
	for slot, key := range standInKeys() {
		if got := ring.SlotOf(key[:]); int(got) != slot {
			t.Fatalf("the key of slot %d is in slot %d", slot, got)
		}
	}
}

func TestBatchRoundTrip(t *testing.T) {
	a, b := ring.SlotOf([]byte("a")), ring.SlotOf([]byte("b"))
	lines, slots := []string{"GET a", "INCR a;DEL a b;", "EVAL s 1 b"}, [][]uint16{{a}, {a, a, b}, {b}}
	builder := BatchBuilder{Epoch: 7}
	for i, line := range lines {
		builder.Add(memberOf(line), slots[i])
	}
	args := new(BatchParser).splitArgs(builder.Append(nil, b))
	if pos, _ := testTable.LookupInternal(args).KeyPositions(args, nil); len(pos) != 2 || ring.SlotOf(args[pos[0]]) != b {
		t.Errorf("%q does not declare two slots, the coordinator's first", args)
	}
	if epoch := BatchEpoch(args); epoch != builder.Epoch {
		t.Errorf("the epoch is %d", epoch)
	}
	members, err := new(BatchParser).Parse(testTable, args)
	if len(members) != len(lines) {
		t.Fatalf("got %d members, and the error %v", len(members), err)
	}
	for i, m := range members {
		if !bytes.Equal(m.Raw, memberOf(lines[i])) || !slices.Equal(m.Slots, slots[i]) {
			t.Errorf("member %d is %q in the slots %v", i, m.Raw, m.Slots)
		}
	}
}

func TestBatchBuilderLimits(t *testing.T) {
	var b BatchBuilder
	for _, c := range []struct{ bytes, slots, want int }{
		{1, 1, MaxBatchMembers}, {MaxBatchBytes / 4, 1, 4}, {1, MaxBatchSlots/2 - 1, 2}, {1, MaxBatchSlots + 1, 0},
	} {
		b.Reset()
		for added := true; added; {
			slots := make([]uint16, c.slots)
			for i := range slots {
				slots[i] = uint16(b.Len()*c.slots + i)
			}
			added = b.Add(make([]byte, c.bytes), slots)
		}
		if b.Len() != c.want || len(b.Slots()) != c.want*c.slots {
			t.Errorf("%+v: got %d members in %d slots", c, b.Len(), len(b.Slots()))
		}
	}
}

func TestMalformedBatches(t *testing.T) {
	get, long := string(memberOf("GET a")), string(memberOf("SET a "+strings.Repeat("x", MaxBatchBytes/2)))
	wide := []string{strconv.Itoa(MaxBatchSlots + 1), "a"}
	for _, key := range standInKeys()[:MaxBatchSlots] {
		wide = append(wide, string(key[:]))
	}
	for name, rest := range map[string][]string{
		"no slot":          {"0", get, get},
		"no member":        {"2", "a", "b"},
		"repeated slot":    {"2", "a", "{a}b", get},
		"undeclared slot":  {"1", "b", get},
		"empty member":     {"1", "a", ""},
		"truncated member": {"1", "a", get[:len(get)-1]},
		"two in one":       {"1", "a", get + get},
		"too many members": append([]string{"1", "a"}, slices.Repeat([]string{get}, MaxBatchMembers+1)...),
		"too many bytes":   {"1", "a", long, long},
		"too many slots":   append(wide, get),
	} {
		args := [][]byte{[]byte(batchName), []byte("0")}
		for _, arg := range rest {
			args = append(args, []byte(arg))
		}
		if _, err := new(BatchParser).Parse(testTable, args); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// FuzzBatchParser parses what another node might send as a batch.
func FuzzBatchParser(f *testing.F) {
	for line := range batchMembership {
		f.Add([]byte("2"), []byte("b"), memberOf(line))
	}
	f.Add([]byte("1"), memberOf("GET a"), []byte("*9\r\n$4\r\nEVAL\r\n"))
	var parser BatchParser
	f.Fuzz(func(t *testing.T, count, keyOrMember, member []byte) {
		args := [][]byte{[]byte(batchName), count, count, []byte("a"), keyOrMember, member}
		scripts := 0
		testTable.BatchScripts(args, func(*Row, [][]byte) { scripts++ })
		members, err := parser.Parse(testTable, args)
		for _, m := range members {
			if pos, err := m.Row.KeyPositions(m.Args, nil); err != nil || len(pos) == 0 || len(pos) != len(m.Slots) {
				t.Errorf("%q has the slots %v, and the error %v", m.Args, m.Slots, err)
			}
			if m.Row.RunsScript() {
				scripts--
			}
		}
		if err == nil && (len(members) == 0 || scripts != 0) {
			t.Errorf("got %d members, and %d unmatched scripts", len(members), scripts)
		}
	})
}

// FuzzSplitBatchReply splits what another node might reply to a batch of two members.
func FuzzSplitBatchReply(f *testing.F) {
	for _, seed := range []string{"*0|", "*2|-ERR|*1|:1|", "*3|:1|:2|:3|", "*2|:1|", "*-1|", "-ERR|", ""} {
		f.Add([]byte(strings.ReplaceAll(seed, "|", "\r\n")))
	}
	f.Fuzz(func(t *testing.T, reply []byte) {
		replies, ok := SplitBatchReply(nil, reply, 2)
		if !ok && len(replies) > 0 || len(replies) > 2 {
			t.Errorf("got %q, %v", replies, ok)
		}
		for _, r := range replies {
			if n, complete, _ := resp.ReplyLen(r); !complete || n != len(r) {
				t.Errorf("%q is not one reply", r)
			}
		}
	})
}
