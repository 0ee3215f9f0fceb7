package command

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// streamQueries together show a stream's entire state.
var streamQueries = []string{"XINFO STREAM %s FULL COUNT 0", "XINFO STREAM %s", "XINFO GROUPS %s", "XRANGE %s - +", "XREVRANGE %s + -"}

// withoutLag strips lag and active-time from an XINFO reply. DUMP carries neither, and Redis 7.0 computes lag
// differently.
func withoutLag(reply []byte) []byte { return withoutActivity(lagOf.ReplaceAll(reply, nil)) }

func withoutActivity(reply []byte) []byte { return activityOf.ReplaceAll(reply, nil) }

var activityOf = regexp.MustCompile(`\$11\r\nactive-time\r\n:-?\d+\r\n`)

var nodeCounts = regexp.MustCompile(`radix-tree-\w+\r\n:\d+`)

func hasEmptyNode(cl *cluster, key string) bool {
	ks := cl.nodes[0].KS
	s := asStream(ks.Lookup(ks.Ref(testSlot([]byte(key)), 0, []byte(key)), cl.now, 0))
	for i := range s.Nodes() {
		if s.NodeLive(i) == 0 {
			return true
		}
	}
	return false
}

// sameAfterDump compares replies about key and its restored DUMP, which lacks the empty nodes.
func sameAfterDump(cl *cluster, key string, want, got []byte) bool {
	return bytes.Equal(want, got) || hasEmptyNode(cl, key) && bytes.Equal(nodeCounts.ReplaceAll(want, nil), nodeCounts.ReplaceAll(got, nil))
}

// Builds random streams with groups here and on Redis, and restores each on the other side.
func TestStreamDumpAsRedis(t *testing.T) {
	rounds := testenv.Iterations(12, 3)
	for round := range rounds {
		redis, cl := startRedis(t, "--stream-node-max-entries", "4"), newCluster(1)
		limits := *cl.nodes[0].KS.Thresholds()
		limits.StreamLength = 4
		cl.nodes[0].KS.SetThresholds(limits)
		seed := testenv.Seed(t) + uint64(round)
		g := redisoracle.NewGen(seed, redisoracle.Options{Families: []redisoracle.Family{redisoracle.Streams}, CrossSlot: true})
		for step := range 1500 {
			line := g.Next()
			redis.run(line...)
			cl.now = testNow
			cl.do(line...)
			if step%100 != 99 {
				continue
			}
			for _, key := range []string{"{a}s", "{b}s"} {
				if cl.text("TYPE "+key) != "+stream\r\n" {
					continue
				}
				ours, theirs := bulk(t, cl.do(args("DUMP", key)...)), bulk(t, redis.run(args("DUMP", key)...))
				for _, reply := range [][]byte{
					redis.run(args("RESTORE", "theirs", 0, ours, "REPLACE")...), cl.do(args("RESTORE", "ours", 0, theirs, "REPLACE")...),
				} {
					if string(reply) != "+OK\r\n" {
						t.Fatalf("seed %d: %s after %d commands: %q", seed, key, step, reply)
					}
				}
				for _, look := range streamQueries {
					ask := func(key string) [][]byte { return words(fmt.Sprintf(look, key)) }
					if want, got := withoutLag(cl.do(ask(key)...)), withoutLag(redis.run(ask("theirs")...)); !sameAfterDump(cl, key, want, got) {
						t.Fatalf("seed %d: %s there\n got %q\nwant %q", seed, look, got, want)
					}
					if want, got := withoutLag(redis.run(ask(key)...)), withoutLag(cl.do(ask("ours")...)); !bytes.Equal(want, got) {
						t.Fatalf("seed %d: %s here\n got %q\nwant %q", seed, look, got, want)
					}
				}
				cl.text("DEL ours")
				redis.run(words("DEL theirs")...)
			}
		}
	}
}

// encodeStreamAs returns a stream's payload in the given RDB format.
func encodeStreamAs(code rdb.Type, s *store.Stream) []byte {
	dst := rdb.AppendLength(rdb.AppendType(nil, code), uint64(s.Nodes()))
	for i := range s.Nodes() {
		id, node := s.Node(i)
		dst = rdb.AppendString(appendRawID(rdb.AppendLength(dst, 16), id), node)
	}
	dst = appendIDLengths(rdb.AppendLength(dst, uint64(s.Len())), s.LastID())
	if code != rdb.TypeStreamListpacks {
		dst = rdb.AppendLength(appendIDLengths(appendIDLengths(dst, s.FirstID()), s.MaxDeletedID()), s.Added())
	}
	dst = rdb.AppendLength(dst, uint64(len(s.Groups())))
	for _, g := range s.Groups() {
		dst = appendIDLengths(rdb.AppendString(dst, []byte(g.Name)), g.Last)
		if code != rdb.TypeStreamListpacks {
			dst = rdb.AppendLength(dst, uint64(g.Read))
		}
		dst = rdb.AppendLength(dst, uint64(g.Pending()))
		for p, found := g.NextPending(store.StreamID{}, nil); found; p, found = pendingAfter(g, p.ID, nil) {
			dst = rdb.AppendLength(rdb.AppendInt64(appendRawID(dst, p.ID), p.Time), uint64(p.Count))
		}
		dst = rdb.AppendLength(dst, uint64(len(g.Consumers())))
		for _, c := range g.Consumers() {
			dst = rdb.AppendInt64(rdb.AppendString(dst, []byte(c.Name)), c.Seen)
			if code == rdb.TypeStreamListpacks3 {
				dst = rdb.AppendInt64(dst, c.Active)
			}
			dst = rdb.AppendLength(dst, uint64(c.Pending()))
			for p, found := g.NextPending(store.StreamID{}, c); found; p, found = pendingAfter(g, p.ID, c) {
				dst = appendRawID(dst, p.ID)
			}
		}
	}
	return rdb.AppendFooter(dst, 0)
}

// someStream makes a stream with a group, pending entries and deleted ones.
func someStream(cl *cluster, key string) *store.Stream {
	for i := range 12 {
		cl.text(fmt.Sprintf("XADD %s %d-1 field value%d", key, i+1, i))
	}
	cl.text("XADD " + key + " 13-1 other " + strings.Repeat("long", 50) + " 17 -5")
	for _, line := range []string{
		"XDEL KEY 5-1", "XGROUP CREATE KEY g 2-1", "XREADGROUP GROUP g alice COUNT 3 STREAMS KEY >", "XREADGROUP GROUP g bob COUNT 2 STREAMS KEY >",
		"XGROUP CREATECONSUMER KEY g idle", "XGROUP CREATE KEY h $", "XACK KEY g 4-1", "XDEL KEY 6-1",
	} {
		cl.text(strings.ReplaceAll(line, "KEY", key))
	}
	c := cl.nodes[0]
	return asStream(c.KS.Lookup(c.KS.Ref(testSlot([]byte(key)), 0, []byte(key)), cl.now, 0))
}

// All three RDB stream formats must restore, the older ones exactly as on Redis.
func TestStreamVersions(t *testing.T) {
	redis, cl := startRedis(t), newCluster(1)
	s := someStream(cl, "k")
	want := queryStream(cl, "k")
	for _, code := range []rdb.Type{rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3} {
		line := args("RESTORE", "l", 0, encodeStreamAs(code, s), "REPLACE")
		if got := string(cl.do(line...)); got != "+OK\r\n" {
			t.Fatalf("code %d: %q", code, got)
		}
		got := queryStream(cl, "l")
		if code != rdb.TypeStreamListpacks3 {
			redis.run(line...)
			want = ""
			for _, look := range streamQueries {
				want += string(redis.run(words(fmt.Sprintf(look, "l"))...))
			}
		}
		if code != rdb.TypeStreamListpacks3 { // older formats lack the active time
			got, want = string(withoutActivity([]byte(got))), string(withoutActivity([]byte(want)))
		}
		if got != want {
			t.Errorf("code %d\n got %q\nwant %q", code, got, want)
		}
		want = queryStream(cl, "k")
	}
}

func queryStream(cl *cluster, key string) (all string) {
	for _, look := range streamQueries {
		all += cl.text(fmt.Sprintf(look, key))
	}
	return all
}

// COPY, RENAME and MOVE must preserve a stream, within and across slots, and on replicas.
func TestStreamMoves(t *testing.T) {
	cl := newCluster(1)
	someStream(cl, "k")
	want := queryStream(cl, "k")
	for _, line := range []string{"COPY k l", "RENAME l {k}m", "RENAME {k}m {k}n", "RENAME {k}n o", "COPY o o DB 1", "DEL o"} {
		if got := cl.text(line); got[0] == '-' || got == ":0\r\n" {
			t.Fatalf("%s: %q", line, got)
		}
	}
	cl.db = 1
	if got := cl.text("MOVE o 2"); got != ":1\r\n" {
		t.Fatal(got)
	}
	cl.db = 2
	if got := queryStream(cl, "o"); got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
	if a, b := dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects); fmt.Sprint(a) != fmt.Sprint(b) {
		t.Errorf("the replica has %v, the primary %v", b, a)
	}
}

// RESTORE must either fail without changes, or create a usable stream that survives a round trip.
func FuzzRestoreStream(f *testing.F) {
	seeds := newCluster(1)
	s := someStream(seeds, "k")
	for _, code := range []rdb.Type{rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3} {
		p := encodeStreamAs(code, s)
		f.Add(p[:len(p)-10])
	}
	for _, line := range []string{"XADD k IDMP p i * f v", "XADD k IDMPAUTO p * f v", "XNACK k g FAIL IDS 2 8-1 7-1"} {
		seeds.text(line)
		it := seeds.nodes[0].KS.Lookup(seeds.nodes[0].KS.Ref(testSlot([]byte("k")), 0, []byte("k")), seeds.now, 0)
		f.Add(testTable.appendValue(nil, it))
		f.Add(testTable.appendExact(nil, it))
	}
	f.Add([]byte("\x13\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"))
	cl := newCluster(1)
	f.Fuzz(func(t *testing.T, payload []byte) {
		cl.text("FLUSHALL")
		cl.text("SET k old")
		cl.sinks[0].effects = nil
		if reply := cl.do(args("RESTORE", "k", 0, body(string(payload)), "REPLACE")...); resp.IsError(reply) {
			if got := cl.text("GET k"); got != "$3\r\nold\r\n" || len(cl.sinks[0].effects) != 0 {
				t.Fatalf("%q, and the key is %q", reply, got)
			}
			return
		}
		if cl.text("TYPE k") != "+stream\r\n" {
			return
		}
		want := string(withoutActivity([]byte(queryStream(cl, "k"))))
		carried := bulk(t, cl.do(args("DUMP", "k")...))
		if got := string(cl.do(args("RESTORE", "l", 0, carried)...)); got != "+OK\r\n" {
			t.Fatalf("%q cannot be restored: %q", carried, got)
		}
		if got := string(withoutActivity([]byte(queryStream(cl, "l")))); !sameAfterDump(cl, "k", []byte(want), []byte(got)) {
			t.Fatalf("%q became %q", want, got)
		}
		if again := bulk(t, cl.do(args("DUMP", "l")...)); !bytes.Equal(again, carried) {
			t.Fatalf("%q became %q", carried, again)
		}
		for _, line := range []string{
			"XREADGROUP GROUP g bob COUNT 1 CLAIM 5 STREAMS k >", "XNACK k g SILENT IDS 1 3-1", "XADD k IDMP p j ACKED MAXLEN 9 * f v",
			"XDEL k 5-1 3-1", "XADD k * field value", "XADD k * other value", "XTRIM k MAXLEN 4", "XAUTOCLAIM k g carol 0 - COUNT 3",
			"XREADGROUP GROUP g bob STREAMS k >", "XREADGROUP GROUP g bob STREAMS k 0", "XPENDING k g - + 100", "XPENDING k g",
			"XCLAIM k g dave 0 7-1 8-1", "XACK k g 7-1 1-1", "XGROUP DELCONSUMER k g alice", "XTRIM k MINID 9", "XGROUP DESTROY k g",
		} {
			cl.text(line)
		}
		queryStream(cl, "k")
	})
}

// After XSETID lowers the last ID, a deleted entry may precede entries with smaller IDs in its node.
func TestStreamDumpAfterGoingBack(t *testing.T) {
	redis, cl := startRedis(t), newCluster(1)
	for _, line := range []string{
		"XADD s 10-1 f v", "XADD s 30-1 f v", "XADD s 40-1 f v", "XDEL s 30-1 40-1", "XSETID s 20-1", "XADD s 25-1 f v", "XADD s 35-1 f v",
	} {
		if want, got := redis.run(words(line)...), cl.do(words(line)...); !bytes.Equal(want, got) {
			t.Fatalf("%s: got %q, want %q", line, got, want)
		}
	}
	ours, theirs := bulk(t, cl.do(args("DUMP", "s")...)), bulk(t, redis.run(args("DUMP", "s")...))
	for _, payload := range [][]byte{ours, theirs} {
		redis.run(args("RESTORE", "copy", 0, payload, "REPLACE")...)
		if reply := cl.do(args("RESTORE", "copy", 0, payload, "REPLACE")...); string(reply) != "+OK\r\n" {
			t.Fatalf("RESTORE: %q", reply)
		}
		for _, look := range []string{"XRANGE copy - +", "XREVRANGE copy + -", "XINFO STREAM copy FULL"} {
			if want, got := redis.run(words(look)...), cl.do(words(look)...); !bytes.Equal(want, got) {
				t.Errorf("%s: got %q, want %q", look, got, want)
			}
		}
	}
}

// Replicas must trim the same nodes as the primary, including nodes with only deleted entries.
func TestTrimOfEmptyNodes(t *testing.T) {
	for _, lines := range [][]string{
		{"XADD s 50-0 f v", "XADD s 50-9 f v", "XDEL s 50-9", "XTRIM s MINID = 50-5", "XTRIM s MINID ~ 60-0"},
		{"XADD s 50-0 f v", "XADD s 50-9 f v", "XDEL s 50-9", "XTRIM s MINID = 50-5", "XADD s MINID ~ 60-0 61-0 f v"},
		{
			"XADD s 50-0 f v", "XADD s 50-9 f v", "XDEL s 50-9", "XSETID s 50-0", "XADD s 50-3 f v",
			"XTRIM s MINID ~ 50-10", "XADD s 70-0 f v", "XTRIM s MAXLEN ~ 0",
		},
	} {
		cl := newCluster(1)
		for _, line := range lines {
			cl.text(line)
		}
		if want, got := dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects); fmt.Sprint(want) != fmt.Sprint(got) {
			t.Errorf("after %q the replica holds\n%v\nwant\n%v", lines, got, want)
		}
	}
}

func appendRawID(dst []byte, id store.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Ms), id.Seq)
}

func appendIDLengths(dst []byte, id store.StreamID) []byte {
	return rdb.AppendLength(rdb.AppendLength(dst, id.Ms), id.Seq)
}
