package command

import (
	"bytes"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// tightNode is a node whose process may take only free more bytes.
type tightNode struct {
	limitNode
	ks   *store.Keyspace
	free int64
}

func (n *tightNode) MaxFootprint() int64 { return n.ks.Footprint() + n.free }

const oomReply = "-" + resp.ErrOOM + "\r\n"

// newTightCluster returns a node with keys of about 2 MB: a string, a set and a geospatial index.
func newTightCluster(t *testing.T) (*cluster, *tightNode) {
	t.Helper()
	cl := newCluster(1)
	wantReply(t, cl, "SETRANGE string 2097151 x", ":2097152")
	for i := range 500 {
		member := fmt.Sprintf("%04000d", i)
		cl.runArgs("SADD", "set", member)
		cl.runArgs("GEOADD", "zset", "1", "1", member)
	}
	cl.runArgs("GEOADD", "zset", "1", "1", "centre")
	node := &tightNode{ks: cl.nodes[0].KS}
	cl.nodes[0].Node = node
	return cl, node
}

// growingCalls allocate over 1 MB with a short request. PAYLOAD stands for a compressed string.
var growingCalls = []string{
	"APPEND string x", "SETRANGE new 2000000 x", "SETBIT new 16000000 1", "BITFIELD new GET u8 0 INCRBY u8 16000000 1",
	"BITOP NOT new string", "COPY string new", "COPY set new", "RENAME string new", "RENAMENX string new", "RESTORE new 0 PAYLOAD",
	"RESTORE-ASKING new 0 PAYLOAD",
	"SINTERSTORE new set set", "SUNIONSTORE new none set", "SDIFFSTORE new set none", "SORT set ALPHA STORE new",
	"ZINTERSTORE new 2 zset zset", "ZUNIONSTORE new 2 none zset", "ZDIFFSTORE new 2 zset none", "ZRANGESTORE new zset 0 -1",
	"GEOSEARCHSTORE new zset FROMLONLAT 1 1 BYRADIUS 1 km", "GEORADIUS zset 1 1 1 km STORE new",
	"GEORADIUSBYMEMBER zset centre 1 km STORE new",
}

// compressedZeros returns a payload of 24 KB, for a string of 2 MB.
func compressedZeros() string {
	const runs, runBytes = 8000, 264
	lzf := append([]byte{0, 0}, strings.Repeat("\xe0\xff\x00", runs)...) // one literal, and references to it
	p := append(rdb.AppendType(nil, rdb.TypeString), 0xc3)
	p = rdb.AppendLength(rdb.AppendLength(p, uint64(len(lzf))), 1+runs*runBytes)
	return string(rdb.AppendFooter(append(p, lzf...), 0))
}

// TestGrowthIsChecked runs each command that can amplify its request, without and with the memory for its result.
func TestGrowthIsChecked(t *testing.T) {
	tested := map[string]bool{}
	for _, line := range growingCalls {
		args := strings.Fields(line)
		if tested[strings.ToLower(args[0])] = true; args[len(args)-1] == "PAYLOAD" {
			args[len(args)-1] = compressedZeros()
		}
		cl, node := newTightCluster(t)
		node.free = 1 << 20
		used, effects := node.ks.MemoryUsed(), len(cl.sinks[0].effects)
		if got := cl.runArgs(args...); got != oomReply {
			t.Errorf("%s: %.80q", line, got)
		}
		if got := cl.execOf(t, args); got != "*1\r\n"+oomReply {
			t.Errorf("%s in a transaction: %.80q", line, got)
		}
		if node.ks.MemoryUsed() != used || len(cl.sinks[0].effects) != effects {
			t.Errorf("%s was refused, but has changed something", line)
		}
		node.free = 5 << 20
		if got := cl.runArgs(args...); got[0] == '-' {
			t.Errorf("%s with enough memory: %q", line, got)
		}
		node.ks.Close()
	}
	for _, row := range testTable.Rows() {
		amplifies := row.Flags&(Amplifies|StoresResult) != 0 || row.Grows != nil
		hasOwnTests := row.valueType != nil // JSON and Bloom filters
		if amplifies && !hasOwnTests && !tested[row.Name] {
			t.Errorf("%s lacks a line in growingCalls", row.Name)
		}
	}
}

// TestWhatFitsIsNotRefused: large keys alone are no reason to refuse a call, and other errors come first.
func TestWhatFitsIsNotRefused(t *testing.T) {
	cl, node := newTightCluster(t)
	node.free = 5 << 20
	wantReply(t, cl, "APPEND string x", ":2097153")
	node.free = 0
	for line, want := range map[string]string{
		"APPEND string y":                     ":",
		"SETBIT string 16000000 1":            ":0",
		"BITFIELD none GET u8 72000000":       "*1",
		"SINTERSTORE new set none":            ":0",
		"ZRANGESTORE new2 zset 0 1":           ":2",
		"SORT set ALPHA LIMIT 0 1 STORE new3": ":1",
		"SETRANGE set 9000000 x":              "-WRONGTYPE",
		"SETRANGE none 536870912 x":           "-" + resp.ErrStringTooLong,
		"SETBIT none 4294967296 1":            "-ERR bit offset",
		"ZUNIONSTORE none 9 zset":             "-ERR",
	} {
		if got := cl.text(line); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q", line, got)
		}
	}
}

func TestGrowthBeyondMaxMemory(t *testing.T) {
	cl, node := newTightCluster(t)
	node.limit, node.free = 16<<20, 1<<40
	wantReply(t, cl, "SETBIT visitors 4000000000 1", "-"+resp.ErrOOM)
	if got := cl.evalUntimed(t, "return redis.pcall('SETBIT', KEYS[1], 4000000000, 1)", "1", "visitors"); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("in a script: %q", got)
	}
}

// TestSmallGrowthInTransaction: nothing is evicted between the commands of a transaction, so small values add up.
func TestSmallGrowthInTransaction(t *testing.T) {
	cl, node := newTightCluster(t)
	node.free = -1 << 20 // earlier commands have taken the reserve
	if got := cl.execOf(t, []string{"SETRANGE", "new", "100000", "x"}); got != "*1\r\n"+oomReply {
		t.Errorf("in a transaction: %q", got)
	}
	wantReply(t, cl, "SETRANGE new 100000 x", ":100001")
}

func TestBytesToEvict(t *testing.T) {
	cl, node := newTightCluster(t)
	node.limit, node.free = 40<<20, 3<<20
	for length, want := range map[int]int{2 << 20: 0, 8 << 20: 8 << 20, 11 << 20: 0} {
		args := [][]byte{[]byte("SETBIT"), []byte("new"), []byte(strconv.Itoa(8*length - 1)), []byte("1")}
		if got := cl.nodes[0].BytesToEvict(testTable.Lookup(args), args, 0); got != want {
			t.Errorf("%d bytes are evicted for a string of %d, want %d", got, length, want)
		}
		var q Queue
		q.Watch(args[1], Mark{}, 0)
		q.AddArgs(Write|DenyOOM, args, 0, 2, false)
		exec := parseRequest(t, q.Request())
		if got := cl.nodes[0].BytesToEvict(testTable.LookupInternal(exec), exec, 0); got != want {
			t.Errorf("%d bytes are evicted for a string of %d in a transaction, want %d", got, length, want)
		}
	}
}

func parseRequest(t *testing.T, raw []byte) [][]byte {
	t.Helper()
	var rd resp.Reader
	rd.Feed(raw)
	cmd, ok, err := rd.Next()
	if !ok {
		t.Fatalf("%q does not parse: %v", raw, err)
	}
	return cmd.Args
}

// TestOperationIsJudgedByItsResult has sources of 2 MB each, which overlap entirely or not at all.
func TestOperationIsJudgedByItsResult(t *testing.T) {
	cl, node := newTightCluster(t)
	for i := range 500 {
		cl.runArgs("SADD", "other", fmt.Sprintf("x%04000d", i))
	}
	wantReply(t, cl, "SADD other centre", ":1")
	for _, tc := range []struct {
		free        int64
		line, reply string
	}{
		{0, "SINTERSTORE new set other", ":0"},
		{0, "SDIFFSTORE new set set", ":0"},
		{0, "ZINTERSTORE new 2 zset other", ":1"},
		{0, "ZDIFFSTORE new 2 zset set", ":1"},
		{0, "ZUNIONSTORE new 2 zset string", "-" + resp.ErrWrongType},
		{0, "COPY string set DB 0", ":0"},
		{3 << 20, "SUNIONSTORE new set set set", ":500"},
		{3 << 20, "ZUNIONSTORE new 2 set zset", ":501"},
		{3 << 20, "SUNIONSTORE new set other", "-" + resp.ErrOOM},
	} {
		node.free = tc.free
		wantReply(t, cl, tc.line, tc.reply)
		if got := cl.execOf(t, strings.Fields(tc.line)); got != "*1\r\n"+tc.reply+"\r\n" {
			t.Errorf("%s in a transaction: %.80q", tc.line, got)
		}
	}
}

// TestTransactionMayUseReserve: a transaction cannot wait for eviction, and a refusal would leave it partly applied.
func TestTransactionMayUseReserve(t *testing.T) {
	cl, node := newTightCluster(t)
	node.free = 3 << 19
	wantReply(t, cl, "SETRANGE new 1999999 x", "-"+resp.ErrOOM)
	got := cl.execOf(t, []string{"INCR", "n"}, []string{"COPY", "string", "copy"}, []string{"SETRANGE", "new", "1999999", "x"})
	if want := "*3\r\n:1\r\n" + oomReply + ":2000000\r\n"; got != want { // replication would copy the copy
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestImageMustFit: a cross-node command fetches a key, or the result that a node computes from its keys.
func TestImageMustFit(t *testing.T) {
	cl, node := newTightCluster(t)
	bitop := [][]byte{[]byte("BITOP"), []byte("NOT"), []byte("new"), []byte("string")}
	for _, request := range [][][]byte{ImageRequest([]byte("string"), nil), ResultRequest(bitop)} {
		for free, fits := range map[int64]bool{1 << 20: false, 5 << 20: false, 7 << 20: true} {
			node.free = free
			reply := cl.on(0, request, func(c *Ctx) {
				c.KS.Lock(allLatches)
				defer c.KS.Unlock(allLatches)
				c.eff.generated = true
				c.runQueued(testTable.LookupInternal(request))
			})
			if refused := string(reply) == oomReply; refused == fits || node.ks.Keys() != 3 {
				t.Errorf("%q with %d free bytes: %.40q, and %d keys", request, free, reply, node.ks.Keys())
			}
		}
	}
}

// newRoomyCluster returns an empty node whose process has far more memory than its maxmemory.
func newRoomyCluster(t *testing.T, maxMemory int64) *cluster {
	t.Helper()
	cl := newCluster(1)
	node := &tightNode{ks: cl.nodes[0].KS, free: 1 << 40}
	node.limit, cl.nodes[0].Node = maxMemory, node
	t.Cleanup(func() { node.ks.Close() })
	return cl
}

// TestMaxMemoryDoesNotSplitTransactions: while the process has the memory, maxmemory refuses only what can fail as a
// whole.
func TestMaxMemoryDoesNotSplitTransactions(t *testing.T) {
	reply := newRoomyCluster(t, 1<<20).execOf(t, []string{"INCR", "n"}, []string{"SETBIT", "a", "16000000", "1"})
	if reply != "*2\r\n:1\r\n:0\r\n" {
		t.Errorf("in a transaction: %q", reply)
	}
	restore := []string{"RESTORE", "b", "0", compressedZeros()}
	if got := newRoomyCluster(t, 1<<20).execOf(t, restore); got != "*1\r\n+OK\r\n" {
		t.Errorf("RESTORE in a transaction: %q", got)
	}
	const setbit = "return redis.call('SETBIT', KEYS[1], 16000000, 1)"
	for _, script := range []string{
		"redis.call('SET', KEYS[1], '') " + setbit,
		"#!lua flags=allow-oom\n" + setbit,
	} {
		if got := newRoomyCluster(t, 1<<20).evalUntimed(t, script, "1", "k"); got != ":0\r\n" {
			t.Errorf("%q: %q", script, got)
		}
	}
}

// TestCarriedBytesMayExceedMaxMemory: SET can store a string beyond maxmemory, and so can APPEND.
func TestCarriedBytesMayExceedMaxMemory(t *testing.T) {
	cl := newRoomyCluster(t, 3<<20)
	wantReply(t, cl, "SETRANGE string 2097151 x", ":2097152")
	if got := cl.runArgs("APPEND", "string", strings.Repeat("x", 2<<20)); got != ":4194304\r\n" {
		t.Errorf("APPEND: %q", got)
	}
}

// TestTakenDestinationNeedsNoMemory: a call that copies nothing is not refused, and evicts nothing.
func TestTakenDestinationNeedsNoMemory(t *testing.T) {
	cl, node := newTightCluster(t)
	node.limit = 40 << 20
	for _, line := range []string{"COPY string set", "RENAMENX string set"} {
		wantReply(t, cl, line, ":0")
		args := bytes.Fields([]byte(line))
		if n := cl.nodes[0].BytesToEvict(testTable.Lookup(args), args, 0); n != 0 {
			t.Errorf("%s evicts %d bytes", line, n)
		}
	}
	for _, line := range []string{"COPY string set REPLACE", "COPY string set DB 1", "RENAME string set"} {
		wantReply(t, cl, line, "-"+resp.ErrOOM)
	}
}

func TestSortChecksTheValuesThatPatternsName(t *testing.T) {
	for _, line := range []string{"SORT {k} BY {k}* ALPHA", "SORT_RO {k} BY {k}* ALPHA", "SORT {k} GET {k}* STORE {k}new"} {
		cl, node := newTightCluster(t)
		for i := range 400 {
			cl.runArgs("RPUSH", "{k}", strconv.Itoa(i))
			cl.runArgs("SET", "{k}"+strconv.Itoa(i), strings.Repeat("v", 50_000))
		}
		var before, after runtime.MemStats
		node.free = 2 << 20
		runtime.ReadMemStats(&before)
		got := cl.runArgs(strings.Fields(line)...)
		if runtime.ReadMemStats(&after); got != oomReply || after.TotalAlloc-before.TotalAlloc > 4<<20 {
			t.Errorf("%s allocates %d bytes, and replies %.80q", line, after.TotalAlloc-before.TotalAlloc, got)
		}
		node.free = 50 << 20
		if got := cl.runArgs(strings.Fields(line)...); got[0] == '-' {
			t.Errorf("%s with enough memory: %q", line, got)
		}
		node.ks.Close()
	}
}
