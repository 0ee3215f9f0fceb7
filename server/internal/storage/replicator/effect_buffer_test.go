package replicator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// replicatedKeyspace is a primary and a replica whose stream the test delivers frame by frame.
type replicatedKeyspace struct {
	tb     testing.TB
	ctx    command.Ctx
	repl   *Replicator
	sender *replication.Sender

	receiver *replication.Receiver
	opt      replication.ReceiverOptions
	replica  *store.Keyspace
	rest     []byte
	taken    []byte // taken from the sender but not delivered
	number   uint64
}

// newReplicatedKeyspace returns a pair with a replica buffer of the given size in bytes.
func newReplicatedKeyspace(tb testing.TB, buffer int) *replicatedKeyspace {
	tb.Helper()
	m := ring.NewMap()
	m.Epoch, m.HashKey = 1, ring.HashKey{1, 2}
	for i := range 2 {
		m.Nodes = append(m.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040x", i+1)), Incarnation: 1, Weight: 1})
	}
	for i := range m.Slots {
		m.Slots[i] = ring.Slot{Primary: 0, Epoch: 1, Replicas: [ring.MaxReplicas]ring.Index{1}, ReplicaCount: 1, InSync: 1}
	}
	table, hash := all.NewTable(admin.Rows()), m.HashKey.Func()
	k := &replicatedKeyspace{tb: tb, repl: New(Options{Self: m.Nodes[0].ID, Incarnation: 1}), replica: store.New(store.Options{Hash: hash})}
	ks := store.New(store.Options{Hash: hash, Sink: k.repl})
	k.repl.Attach(Host{Keyspace: ks, Table: table})
	k.ctx = command.Ctx{
		Env: command.Env{
			KS: ks, SlotOf: ring.SlotOf, Table: table, Owned: func(uint16) bool { return true }, Dedup: k.repl.NewDedup(nil),
			Waiters: command.NewWaiters(ks, command.DefaultWaitLimits), DeliverWaiter: func(*command.Waiter) {},
		},
		Call: command.Call{Now: 1_750_000_000_000},
	}
	src := &source{ks: ks, touched: map[touchedKey]keyChange{}}
	k.sender = replication.NewSender(replication.SenderOptions{
		Self: m.Nodes[0].ID, Peer: m.Nodes[1].ID, Incarnation: 1, Buffer: buffer, NodeTimeout: time.Hour,
		Source: src, Positions: &k.repl.positions, Dedup: &k.repl.dedup, Transactions: k.repl.supportsTransactions,
	})
	at := New(Options{})
	at.Attach(Host{Keyspace: k.replica, Table: table, OnFullSync: func(int64) {}})
	target := newTarget(at)
	target.ctx.Now = k.ctx.Now // stream consumers' seen times use the replica's clock
	k.opt = replication.ReceiverOptions{
		Self: m.Nodes[1].ID, Peer: m.Nodes[0].ID, Incarnation: 1, Target: target,
		Positions: new(replication.Positions), Dedup: new(replication.DedupTable), Inbound: new(replication.Inbound),
	}
	k.opt.Inbound.SetMap(m, k.opt.Self)
	f := &outStream{rep: k.repl, id: m.Nodes[1].ID, sender: k.sender, source: src}
	o := &routes{m: m, all: []*outStream{f}, distinct: []route{{}, {1, []*outStream{f}}}}
	for i := range o.routeAt {
		o.routeAt[i] = 1
	}
	k.repl.out.Store(o)
	k.sender.SetPeer(1)
	k.sender.SetMap(m)
	k.connect()
	return k
}

// connect reconnects and attaches all slots.
func (k *replicatedKeyspace) connect() {
	k.sender.Closed(0, false)
	k.rest, k.taken, k.receiver = nil, nil, replication.NewReceiver(k.opt)
	k.sender.Open(0)
	for k.deliver(nil); k.sender.NeedsSync(); k.deliver(nil) {
		k.sender.Sync(0, 1<<20)
	}
}

// deliver passes all pending frames to the replica, and calls after for each.
func (k *replicatedKeyspace) deliver(after func(frame int)) {
	k.tb.Helper()
	for frame := 0; k.pending() > 0; {
		p := k.taken
		for k.taken = nil; len(p) > 0; frame++ {
			n := replication.FrameSize(p)
			rest, out, err := k.receiver.Receive(append(k.rest, p[:n]...), nil, 0)
			if err != nil {
				k.tb.Fatal(err)
			}
			k.rest, p = rest, p[n:]
			if _, err := k.sender.Receive(k.receiver.ReportMap(out), 0); err != nil {
				k.tb.Fatal(err)
			}
			if after != nil {
				after(frame)
			}
		}
	}
}

// pending returns the number of undelivered frames.
func (k *replicatedKeyspace) pending() (frames int) {
	k.taken = k.sender.Take(k.taken, 1<<30)
	for p := k.taken; len(p) > 0; frames++ {
		p = p[replication.FrameSize(p):]
	}
	return frames
}

type keyLocation struct {
	slot uint16
	db   int
	key  string
}

var encodingTable = all.NewTable(nil)

func contentsOf(ks *store.Keyspace) map[keyLocation]string {
	all := map[keyLocation]string{}
	whole := command.KeyEncoder{Table: encodingTable}
	for slot := ks.NextNonEmpty(0); slot < store.Slots; slot = ks.NextNonEmpty(slot + 1) {
		ks.LockSlot(uint16(slot))
		for db := range store.Databases {
			ks.Walk(uint16(slot), db, 0, 1<<30, 0, func(it store.Item) {
				whole.Emit(it, func(args [][]byte) {
					all[keyLocation{uint16(slot), db, string(it.Key())}] += fmt.Sprintf("%q", unordered(args))
				})
			})
		}
		ks.UnlockSlot(uint16(slot))
	}
	return all
}

// unordered sorts the bytes of a RESTORE payload whose element order depends on a hash table's history.
func unordered(args [][]byte) [][]byte {
	const hashTables = "\x02\x04\x18" // a set, a hash, a hash with expiries
	if string(args[0]) != "RESTORE" || !strings.Contains(hashTables, string(args[3][:1])) {
		return args
	}
	args = slices.Clone(args)
	args[3] = slices.Clone(args[3][:len(args[3])-8]) // without the checksum
	slices.Sort(args[3])
	return args
}

// differing returns the slots in which two keyspaces differ.
func differing(a, b map[keyLocation]string) map[uint16]bool {
	slots := map[uint16]bool{}
	for _, all := range []map[keyLocation]string{a, b} {
		for at := range all {
			if a[at] != b[at] {
				slots[at.slot] = true
			}
		}
	}
	return slots
}

// do runs a command, and returns false if it is invalid.
func (k *replicatedKeyspace) do(id command.RequestID, args ...string) bool {
	c := &k.ctx
	c.Args = nil
	for _, a := range args {
		c.Args = append(c.Args, []byte(a))
	}
	row := c.Table.Lookup(c.Args)
	if row == nil || c.Table.CheckError(c.Args) != "" {
		return false
	}
	if pos, err := row.KeyPositions(c.Args, nil); err == nil && len(pos) > 0 {
		c.Slot = ring.SlotOf(c.Args[pos[0]])
	}
	c.Out, c.Request = resp.Writer{Proto: 2}, id
	c.Execute(row)
	c.Request = command.RequestID{}
	return true
}

// run runs a local or forwarded command, checks that it replicates atomically, and returns its effect count.
func (k *replicatedKeyspace) run(proxied bool, args ...string) (effects int) {
	k.tb.Helper()
	id := command.RequestID{}
	if k.number++; proxied {
		id = command.RequestID{ID: writeid.ID{Origin: 7, Number: k.number, Low: 1}}
	}
	if !k.do(id, args...) {
		return 0
	}
	c := &k.ctx
	c.TakeWaiter()
	effects = k.checkAtomic(args)
	for ready := c.Ready; len(ready) > 0; ready = append(ready[1:], c.Ready...) {
		c.Ready = nil
		c.Serve(ready[0])
		effects += k.checkAtomic(append([]string{"served by"}, args...))
	}
	c.Ready = nil
	return effects
}

// checkAtomic delivers a command's effects, and checks the replica after each. It only samples single effects.
func (k *replicatedKeyspace) checkAtomic(args []string) (frames int) {
	k.tb.Helper()
	if frames = k.pending(); frames <= 1 && k.number%16 > 0 {
		k.deliver(nil)
		return frames
	}
	before, after := contentsOf(k.replica), contentsOf(k.ctx.KS)
	k.deliver(func(frame int) {
		has := contentsOf(k.replica)
		begun, undone := differing(has, before), differing(has, after)
		for slot := range begun {
			if undone[slot] {
				k.tb.Fatalf("cut behind effect %d of %.300q a replica has a part of what it did in slot %d:\n%.1000v\nbefore\n%.1000v\nafter\n%.1000v",
					frame, args, slot, has, before, after)
			}
		}
	})
	if has := contentsOf(k.replica); !maps.Equal(has, after) {
		k.tb.Fatalf("after %.300q the replica has\n%.1000v\nnot\n%.1000v", args, has, after)
	}
	return frames
}

// Wherever the stream ends, a replica has all of a command's effects in a slot or none.
func TestEffectGroupsAreAtomic(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	for _, proxied := range []bool{false, true} {
		k := newReplicatedKeyspace(t, 1<<30)
		several := func(line string) {
			t.Helper()
			if n := k.run(proxied, strings.Fields(line)...); n < 2 {
				t.Errorf("%s had %d effects: it tests nothing", line, n)
			}
		}
		do := func(line string) { k.run(proxied, strings.Fields(line)...) }
		do("RPUSH {a}l 1 2 3 4 5 6 7 8")
		several("LMOVE {a}l {a}m LEFT RIGHT")
		several("RPOPLPUSH {a}l {a}m")
		do("SADD {a}s 1 2 3 x")
		several("SMOVE {a}s {a}t x")
		several("MSET {a}1 1 {a}2 2 {a}3 3")
		several("MSETNX {a}4 1 {a}5 2")
		several("RENAME {a}1 {a}6")
		several("DEL {a}2 {a}3")
		do("SETRANGE {a}7 0 5")
		several("COPY {a}7 {a}8")
		several("INCRBYFLOAT {a}6 1")
		do("BLMOVE {a}none {a}m LEFT RIGHT 0")
		several("RPUSH {a}none x")
		do("XGROUP CREATE {a}x g 0 MKSTREAM")
		for i := range 1500 {
			k.do(command.RequestID{}, "XADD", "{a}x", fmt.Sprint(i+1, "-1"), "f", "v")
		}
		k.deliver(nil)
		several("XREADGROUP GROUP g c STREAMS {a}x >")
		several("XAUTOCLAIM {a}x g d 0 0 COUNT 1400")
	}
}

// Like TestEffectGroupsAreAtomic, with random commands on one or more slots.
func TestRandomEffectGroupsAreAtomic(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	seed := testenv.Seed(t)
	gen := oracle.NewGen(seed, oracle.Options{Families: []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.HashTTL, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.HLLs, oracle.Bits, oracle.Geo,
		oracle.Streams, oracle.Sort,
	}})
	k := newReplicatedKeyspace(t, 1<<30)
	several := 0
	for i := range 2000 {
		var args []string
		for _, a := range gen.Next() {
			args = append(args, string(a))
		}
		if k.run(i%2 == 0, args...) > 1 {
			several++
		}
	}
	if several < 20 {
		t.Errorf("only %d commands had several effects", several)
	}
}

// Even after a stream reset, a live replica has the dedup record of a forwarded write that changed nothing.
func TestNoOpWriteSurvivesReset(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for _, line := range []string{"DEL {a}none", "SETNX {a}there v", "PERSIST {a}there", "EXPIRE {a}dies 10 NX", "SMOVE {a}none {a}other x"} {
		k := newReplicatedKeyspace(t, 1<<20)
		k.run(false, "SET", "{a}there", "1")
		k.run(false, "SET", "{a}dies", "1", "PX", "100000")
		k.run(false, "SET", "{b}", "1")
		before := contentsOf(k.replica)
		slot := ring.SlotOf([]byte("{a}"))
		k.do(command.RequestID{ID: writeid.ID{Origin: 7, Number: 1000, Low: 1}}, strings.Fields(line)...)
		reply := string(k.ctx.Out.B)
		for k.sender.Broken() == nil { // overflow the buffer
			k.do(command.RequestID{}, "SET", "{c}", strings.Repeat("v", 50<<10))
		}
		k.connect()
		if !k.sender.Live(ring.SlotOf([]byte("{b}"))) {
			t.Fatal("the replica is not equal in a slot in which nothing was done")
		}
		got, known := k.opt.Dedup.Lookup(writeid.ID{Origin: 7, Number: 1000, Low: 1}, slot)
		if k.sender.Live(slot) && (known != replication.Applied || string(got) != reply) {
			t.Errorf("%s: the replica counts as equal, and knows nothing of it", line)
		}
		if now := contentsOf(k.replica); !maps.Equal(now, before) {
			t.Errorf("%s: the replica has %v, not %v", line, now, before)
		}
	}
}

// A forwarded write that changes nothing still replicates its dedup record at once.
func TestNoOpWriteIsRecorded(t *testing.T) {
	k := newReplicatedKeyspace(t, 1<<20)
	k.run(false, "MSET", "{a}there", "1", "b", "2", "c", "3")
	for _, line := range []string{"DEL {a}none", "SETNX {a}there v", "MSETNX x 1 b 2 {a}y 3 c 4", "LPUSH c 1"} {
		if n := k.run(true, strings.Fields(line)...); n == 0 {
			t.Errorf("%s: nothing is sent", line)
		}
		for _, i := range map[bool][]int{true: {1, 3, 5, 7}, false: {1}}[strings.HasPrefix(line, "MSET")] {
			slot := ring.SlotOf([]byte(strings.Fields(line)[i]))
			if got, known := k.opt.Dedup.Lookup(writeid.ID{Origin: 7, Number: k.number, Low: k.number}, slot); known != replication.Applied ||
				string(got) != string(k.ctx.Out.B) {
				t.Errorf("%s: the replica knows %q (%v)", line, got, known)
			}
		}
	}
}

func TestManyEffectsSortStably(t *testing.T) {
	var list []bufferedEffect
	for i := range 3 * maxKeptEffects {
		list = append(list, bufferedEffect{slot: uint16(store.Slots - 1 - i%700*23), begin: i})
	}
	want := slices.Clone(list)
	slices.SortStableFunc(want, func(a, b bufferedEffect) int { return int(a.slot) - int(b.slot) })
	if !slices.EqualFunc(sortedBySlot(list), want, func(a, b bufferedEffect) bool { return a.begin == b.begin }) {
		t.Error("the order differs from that of a stable sort")
	}
}
