package replicator

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// syncPair is a primary and a replica of a single slot, without connections or loops. The test steps its full sync.
type syncPair struct {
	t        testing.TB
	slot     uint16
	now      time.Duration
	ctx      command.Ctx
	from, to *Replicator
	stream   *outStream
	target   *target
	receiver *replication.Receiver
	rest     []byte
	clock    func() int64 // the replica's, in Unix ms
}

// fixedLevelCluster is a Cluster that only reports a protocol level.
type fixedLevelCluster struct {
	Cluster
	level int
}

func (l fixedLevelCluster) Level() int { return l.level }

func newSyncPair(t testing.TB) *syncPair { return syncPairFrom(t, nil, 0) }

// promoted promotes the replica, and pairs it with a new replica.
func (w *syncPair) promoted() *syncPair { return syncPairFrom(w.t, w, w.from.opt.largeFrom) }

// syncPairFrom returns a pair whose primary is the replica of before, if that is not nil.
func syncPairFrom(t testing.TB, before *syncPair, largeFrom int) *syncPair {
	const slot = 7
	w := &syncPair{t: t, slot: slot, now: time.Hour, clock: func() int64 { return time.Now().UnixMilli() }}
	m := ring.NewMap()
	m.Epoch, m.HashKey = 1, ring.HashKey{1, 2}
	if before != nil {
		old, _ := before.from.Map()
		m.HashKey = old.HashKey
	}
	for i := range 2 {
		m.Nodes = append(m.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040x", i+1)), Weight: 1, Incarnation: 1})
	}
	s := &m.Slots[slot]
	s.Primary, s.Epoch, s.Replicas, s.ReplicaCount = 0, 1, [ring.MaxReplicas]ring.Index{1}, 1
	table := all.NewTable(admin.Rows())
	one := func([]byte) uint16 { return slot }
	serve := func(id ring.NodeID) *Replicator {
		c := New(Options{Self: id, Incarnation: 1, NodeTimeout: time.Hour, Buffer: 64 << 20, largeFrom: largeFrom})
		ks := store.New(store.Options{Hash: m.HashKey.Func(), Sink: c, Random: rand.New(rand.NewPCG(1, 2))})
		c.Attach(Host{Context: context.Background(), Keyspace: ks, Table: table, Cluster: fixedLevelCluster{level: 2}, Logger: slog.New(slog.DiscardHandler), OnFullSync: func(int64) {}})
		c.AddLoop(new(Loop), nil, nil, nil)
		return c
	}
	w.from, w.to = serve(m.Nodes[0].ID), serve(m.Nodes[1].ID)
	if before != nil {
		w.from = before.to
		m.Epoch, s.Epoch, m.Nodes[0].ID, m.Nodes[1].ID = 2, 2, w.from.opt.Self, w.from.opt.Self[:39]+"3"
		w.to = serve(m.Nodes[1].ID)
	}
	m.Epoch++
	w.stream = newOutStream(w.from, m.Nodes[1].ID)
	w.stream.posted.Store(true) // there is no loop to wake
	o := &routes{m: m, all: []*outStream{w.stream}, distinct: []route{{}, {s.Epoch, []*outStream{w.stream}}}}
	o.routeAt[slot] = 1
	w.from.out.Store(o)
	w.ctx = command.Ctx{Env: command.Env{KS: w.from.host.Keyspace, SlotOf: one, Table: table, Owned: func(s uint16) bool { return s == slot }}, Call: command.Call{Slot: slot}}

	w.target = newTarget(w.to)
	w.target.ctx.SlotOf = one
	to := w.to
	to.inbound.SetMap(m, to.opt.Self)
	w.receiver = replication.NewReceiver(replication.ReceiverOptions{
		Self: to.opt.Self, Peer: w.from.opt.Self, Incarnation: 1, Target: w.target, Positions: &to.positions, Dedup: &to.dedup, Inbound: &to.inbound,
	})
	w.stream.sender.SetPeer(1)
	w.stream.sender.SetMap(&ring.Map{Epoch: s.Epoch}) // the replica is added later, so it is not attached ahead
	w.stream.sender.SetMap(m)
	w.stream.sender.Open(w.now)
	return w
}

// do runs a command on the primary, and returns its reply.
func (w *syncPair) do(args ...[]byte) []byte {
	w.ctx.Out = resp.Writer{Proto: 2}
	w.ctx.Args, w.ctx.Now = args, time.Now().UnixMilli()
	if w.ctx.Table.CheckError(args) != "" {
		return nil
	}
	row := w.ctx.Table.Lookup(args)
	if row.Route == command.AllPrimaries {
		w.ctx.Execute(row)
	} else if row.Keyed() {
		w.ctx.Execute(row)
	}
	return w.ctx.Out.B
}

// exchange runs one sync step, and delivers all frames in both directions.
func (w *syncPair) exchange() {
	w.t.Helper()
	w.now += time.Millisecond
	sender := w.stream.sender
	if sender.NeedsSync() {
		sender.Sync(w.now, 1)
	}
	for sender.Pending() > 0 {
		w.target.ctx.Now = w.clock()
		rest, out, err := w.receiver.Receive(append(w.rest, sender.Take(nil, 1<<20)...), nil, w.now)
		if err != nil {
			w.t.Fatal(err)
		}
		w.rest = slices.Clone(rest)
		if left, err := sender.Receive(w.receiver.ReportMap(out), w.now); err != nil || len(left) > 0 {
			w.t.Fatalf("%d bytes are left of an answer: %v", len(left), err)
		}
	}
}

// finish runs until the slot is live.
func (w *syncPair) finish() {
	w.t.Helper()
	for range 100_000 {
		if w.exchange(); w.stream.sender.Live(w.slot) {
			return
		}
		w.stream.sender.Tick(w.now)
	}
	w.t.Fatalf("the sync does not end: %+v; lost: %v", w.stream.sender.State(), w.target.diverged)
}

// joinBulks concatenates strings, each with its length. For large collections it is much faster than quoting them.
func joinBulks(all []string) string {
	var w resp.Writer
	for _, s := range all {
		w.BulkString(s)
	}
	return string(w.B)
}

// bulks parses an array of bulk strings.
func bulks(reply string) (all []string) {
	_, reply, _ = strings.Cut(reply, "\r\n")
	for reply != "" {
		header, rest, _ := strings.Cut(reply, "\r\n")
		n, err := strconv.Atoi(strings.TrimPrefix(header, "$"))
		if err != nil {
			panic(err)
		}
		all, reply = append(all, rest[:n]), rest[n+2:]
	}
	return all
}

// contents dumps a keyspace by running read commands.
func (w *syncPair) contents(at *Replicator) map[string]string {
	c := command.Ctx{Env: command.Env{KS: at.host.Keyspace, SlotOf: w.ctx.SlotOf, Table: w.ctx.Table}, Call: command.Call{Slot: w.slot}}
	run := func(words ...string) string {
		c.Out = resp.Writer{Proto: 2}
		c.Args = nil
		for _, word := range words {
			c.Args = append(c.Args, []byte(word))
		}
		c.Execute(c.Table.Lookup(c.Args))
		return string(c.Out.B)
	}
	all := map[string]string{}
	for db := range store.Databases {
		var names []string
		at.host.Keyspace.LockSlot(w.slot)
		at.host.Keyspace.Walk(w.slot, db, 0, 1<<30, 0, func(it store.Item) { names = append(names, string(it.Key())) })
		at.host.Keyspace.UnlockSlot(w.slot)
		for _, key := range names {
			c.DB = db
			text := run("TYPE", key) + run("PEXPIRETIME", key)
			switch kind := run("TYPE", key); kind {
			case "+string\r\n":
				text += run("GET", key)
			case "+list\r\n":
				text += run("LRANGE", key, "0", "-1")
			case "+set\r\n":
				members := bulks(run("SMEMBERS", key))
				slices.Sort(members)
				text += joinBulks(members)
			case "+zset\r\n":
				text += run("ZRANGE", key, "0", "-1", "WITHSCORES")
			case "+hash\r\n":
				fields := slices.Collect(slices.Chunk(bulks(run("HGETALL", key)), 2))
				slices.SortFunc(fields, slices.Compare)
				text += joinBulks(slices.Concat(fields...))
				var times strings.Builder
				for _, f := range fields {
					times.WriteString(run("HPEXPIRETIME", key, "FIELDS", "1", f[0]))
				}
				text += times.String()
			case "+stream\r\n":
				text += run("XRANGE", key, "-", "+") + run("XINFO", "GROUPS", key)
			case "+MBbloom--\r\n":
				text += run("DUMP", key)
			default:
				w.t.Fatalf("a key of type %q", kind)
			}
			all[fmt.Sprint(db, " ", key)] = text
		}
	}
	return all
}

// A full sync finishes with identical data, whatever commands run meanwhile.
func TestWritesDuringScan(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	t.Run("whole", func(t *testing.T) { testWritesDuringScan(t, 0) })
	t.Run("in chunks", func(t *testing.T) { testWritesDuringScan(t, 100) })
}

func testWritesDuringScan(t *testing.T, largeFrom int) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	w := syncPairFrom(t, nil, largeFrom)
	gen := oracle.NewGen(seed, oracle.Options{CrossSlot: true, Families: []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.HashTTL, oracle.Lists, oracle.Sets, oracle.Pops, oracle.Zsets, oracle.Geo, oracle.Bits, oracle.HLLs,
		oracle.Streams, oracle.Sort,
	}})
	for i := range 300 {
		w.do([]byte("SET"), fmt.Append(nil, "fill", i), bytes.Repeat([]byte("v"), i))
	}
	for round := range testenv.Iterations(60, 15) {
		w.finish()
		if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
			t.Fatalf("seed %d, round %d: the replica differs (-primary +replica):\n%s", seed, round, diff)
		}
		// Force a full sync, and run commands during it.
		w.to.host.Keyspace.LockSlot(w.slot)
		w.to.inbound.Unfollow(w.to.positions.Invalidate(w.slot), w.slot)
		w.to.host.Keyspace.UnlockSlot(w.slot)
		if _, err := w.stream.sender.Receive(w.receiver.ReportUnfollowed(nil), w.now); err != nil {
			t.Fatal(err)
		}
		w.now += time.Hour // resets the backoff
		w.stream.sender.Tick(w.now)
		synced, _ := w.stream.sender.Syncs()
		for range 100 {
			for range rnd.IntN(10) {
				w.do(gen.Next()...)
			}
			w.exchange()
		}
		if now, _ := w.stream.sender.Syncs(); now-synced > 2 {
			t.Errorf("seed %d, round %d: %d syncs were begun; lost: %v", seed, round, now-synced, w.target.diverged)
		}
	}
	if len(w.target.diverged) > 0 {
		t.Errorf("seed %d: replicas were lost: %v", seed, w.target.diverged)
	}
}

// For XGROUP CREATE, the key is recorded as touched, and not the subcommand.
func TestXGroupDuringScan(t *testing.T) {
	w := newSyncPair(t)
	for i := range 300 {
		w.do([]byte("SET"), fmt.Append(nil, "fill", i), bytes.Repeat([]byte("v"), 100))
	}
	for range 3 {
		w.exchange()
	}
	if !w.stream.sender.Syncing(w.slot) {
		t.Fatal("the slot is not scanned")
	}
	w.do([]byte("XGROUP"), []byte("CREATE"), []byte("s"), []byte("g"), []byte("$"), []byte("MKSTREAM"))
	if _, noted := w.stream.source.touched[touchedKey{0, "s"}]; !noted || len(w.stream.source.touched) != 1 {
		t.Errorf("noted were %v", w.stream.source.touched)
	}
	w.do([]byte("RENAME"), []byte("fill1"), []byte("fill2"))
	w.do([]byte("APPEND"), []byte("fill2"), []byte("x"))
	w.finish()
	if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
		t.Errorf("the replica differs (-primary +replica):\n%s", diff)
	}
}

// A list that is emptied between SyncBegin and the first scan step also disappears on the replica.
func TestWritesBeforeScan(t *testing.T) {
	w := newSyncPair(t)
	w.do([]byte("RPUSH"), []byte("l"), []byte("a"))
	for range 3 { // attach, diverge, begin the sync
		if !w.stream.sender.Syncing(w.slot) {
			w.exchange()
		}
	}
	if !w.stream.sender.Syncing(w.slot) {
		t.Fatal("the sync has not begun")
	}
	for _, line := range []string{"RPUSH l b", "LTRIM l 0 0", "LREM l 0 a"} {
		if reply := w.do(bytes.Fields([]byte(line))...); resp.IsError(reply) {
			t.Fatalf("%s: %q", line, reply)
		}
	}
	w.finish()
	if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
		t.Errorf("the replica differs (-primary +replica):\n%s", diff)
	}

	// A late effect on an abandoned slot does not disturb the next slot's scan.
	other := w.slot + 1
	w.from.host.Keyspace.LockSlot(other)
	w.stream.source.BeginScan(other)
	w.from.host.Keyspace.UnlockSlot(other)
	w.stream.touch(w.slot, 0, [][]byte{[]byte("DEL"), []byte("l")})
	if n := len(w.stream.source.touched); n > 0 {
		t.Errorf("%d keys of another slot are noted", n)
	}
}

// SWAPDB, in any letter case, is replicated correctly during a scan.
func TestSwapDuringScan(t *testing.T) {
	for _, name := range []string{"SWAPDB", "swapdb"} {
		w := newSyncPair(t)
		for i := range 600 {
			w.ctx.DB = i % 2
			w.do([]byte("SET"), fmt.Append(nil, "fill", i), bytes.Repeat([]byte("v"), 100))
		}
		for range 4 {
			w.exchange()
		}
		if !w.stream.sender.Syncing(w.slot) {
			t.Fatal("the slot is not scanned")
		}
		w.do([]byte(name), []byte("0"), []byte("1"))
		w.finish()
		if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
			t.Errorf("%s: the replica differs (-primary +replica):\n%.1000s", name, diff)
		}
	}
}

// A replica reports an effect that fails, and gets a full sync.
func TestFailedEffectForcesSync(t *testing.T) {
	w := newSyncPair(t)
	w.do([]byte("RPUSH"), []byte("l"), []byte("a"))
	w.finish()
	w.from.host.Keyspace.LockSlot(w.slot)
	// as if it had ten elements
	w.from.host.Keyspace.Effect(w.slot, 0, [][]byte{[]byte("LSET"), []byte("l"), []byte("9"), []byte("b")})
	w.from.host.Keyspace.UnlockSlot(w.slot)
	w.exchange()
	if len(w.target.diverged) != 1 || w.stream.sender.Live(w.slot) {
		t.Fatalf("lost: %v; the replica is live: %v", w.target.diverged, w.stream.sender.Live(w.slot))
	}
	w.finish()
	if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
		t.Errorf("the replica differs (-primary +replica):\n%s", diff)
	}

	// During a full sync, a failure on an already scanned key is reported at the end.
	w.target.diverged = nil
	g := &w.to.gaps
	args := [][]byte{[]byte("LSET"), []byte("l"), []byte("9"), []byte("b")}
	w.to.host.Keyspace.LockSlot(w.slot)
	defer w.to.host.Keyspace.UnlockSlot(w.slot)
	if err := w.target.Apply(w.slot, 0, args, true); err != nil || g.n.Load() != 1 {
		t.Fatalf("%v; %d keys are noted", err, g.n.Load())
	}
	if err := w.target.FinishSync(w.slot); err == nil || g.n.Load() != 0 {
		t.Errorf("%v; %d keys are noted", err, g.n.Load())
	}
	if err := w.target.Apply(w.slot, 0, args, true); err != nil {
		t.Fatal(err)
	}
	if err := w.target.Apply(w.slot, 0, [][]byte{[]byte("DEL"), []byte("l")}, true); err != nil || w.target.FinishSync(w.slot) != nil {
		t.Error("a key that is gone passes for one that the replica lacks")
	}
}

// Large collections are sent in chunks, and the sync ends with identical data even if they keep changing.
func TestLargeCollectionsInChunks(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const largeFrom = 64 << 10
	w := syncPairFrom(t, nil, largeFrom)
	const n = 3000
	fill := func(name, key string, words func(i int) []string) {
		for i := range n {
			args := [][]byte{[]byte(name), []byte(key)}
			for _, word := range words(i) {
				args = append(args, []byte(word))
			}
			if reply := w.do(args...); resp.IsError(reply) {
				t.Fatalf("%s: %q", name, reply)
			}
		}
	}
	long := strings.Repeat("v", 100)
	fill("RPUSH", "list", func(i int) []string { return []string{fmt.Sprint(long, i)} })
	fill("SADD", "set", func(i int) []string { return []string{fmt.Sprint(long, i)} })
	fill("ZADD", "zset", func(i int) []string { return []string{fmt.Sprint(float64(i) / 7), fmt.Sprint(long, i)} })
	fill("HSET", "hash", func(i int) []string { return []string{fmt.Sprint("f", i), long} })
	fill("HSET", "ttl", func(i int) []string { return []string{fmt.Sprint("f", i), long} })
	fill("XADD", "stream", func(i int) []string { return []string{fmt.Sprintf("%d-1", i+1), "f", long} })
	w.do([]byte("XDEL"), []byte("stream"), []byte("7-1"))
	w.do([]byte("XGROUP"), []byte("CREATE"), []byte("stream"), []byte("g"), []byte("0"))
	w.do([]byte("XREADGROUP"), []byte("GROUP"), []byte("g"), []byte("c"), []byte("COUNT"), []byte("9"), []byte("STREAMS"), []byte("stream"), []byte(">"))
	w.do([]byte("HEXPIRE"), []byte("ttl"), []byte("1000"), []byte("FIELDS"), []byte("2"), []byte("f7"), []byte("f8"))
	w.do([]byte("PEXPIRE"), []byte("set"), []byte("1000000"))
	w.do([]byte("ZADD"), []byte("zset"), []byte("inf"), []byte("last"), []byte("-inf"), []byte("first"))
	steps, most := 0, uint64(0)
	for sender := w.stream.sender; !sender.Live(w.slot); steps++ {
		if steps > 100_000 {
			t.Fatalf("the sync does not end: %+v", sender.State())
		}
		before := sender.End()
		w.exchange()
		most = max(most, sender.End()-before)
		if steps < 500 { // change collections that may be in transfer
			w.do([]byte("RPUSH"), []byte("list"), fmt.Append(nil, "more", steps))
			w.do([]byte("HINCRBY"), []byte("ttl"), []byte("count"), []byte("1"))
		}
	}
	if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
		t.Errorf("the replica differs (-primary +replica):\n%.2000s", diff)
	}
	if steps < 100 || most > 2*n*uint64(len(long)+50) {
		t.Errorf("%d steps, of which one sent %d bytes", steps, most)
	}
	// Approximate trimming depends on a stream's internal nodes, and must give the same result on the replica.
	w.do([]byte("XTRIM"), []byte("stream"), []byte("MAXLEN"), []byte("~"), []byte("1000"))
	w.do([]byte("XADD"), []byte("stream"), []byte("*"), []byte("f"), []byte("v"))
	w.exchange()
	if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
		t.Errorf("the replica differs after changes (-primary +replica):\n%.2000s", diff)
	}
	w.do([]byte("HPERSIST"), []byte("ttl"), []byte("FIELDS"), []byte("1"), []byte("f7"))
	w.exchange()
	if reply := w.do([]byte("HTTL"), []byte("ttl"), []byte("FIELDS"), []byte("1"), []byte("f8")); !bytes.Contains(reply, []byte(":")) || bytes.Contains(reply, []byte("-")) {
		t.Errorf("a field's expiry is gone: %q", reply)
	}
}
