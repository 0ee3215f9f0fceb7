package driver

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// instantLog replicates at once, and says that every slot has changes.
type instantLog struct{ Log }

func (instantLog) Withhold(uint16)                               {}
func (instantLog) Withheld(uint16) []byte                        { return []byte{0} }
func (instantLog) Discard(uint16)                                {}
func (instantLog) Append(uint16, txn.Entry)                      {}
func (instantLog) LastIndex(uint16) uint64                       { return 0 }
func (instantLog) ReplicatedIndex(uint16) uint64                 { return 0 }
func (instantLog) LookupReply(uint16, writeid.ID) ([]byte, bool) { return nil, false }
func (instantLog) DiskFailed() bool                              { return false }
func (instantLog) DiskFull() bool                                { return false }
func (instantLog) MustThrottle([]uint16) bool                    { return false }

// groupNode is a driver that has all slots, and whose rounds the test runs.
type groupNode struct {
	*Driver
	loop   Loop
	time   int64 // that the coordinator picks for a group; the primary's is store.ctx.Now
	lastID uint64
}

func (n *groupNode) Now() int64               { return n.time }
func (*groupNode) ExpiryHorizon(uint16) int64 { return 0 }

func newGroupNode(tb testing.TB) *groupNode {
	self, table := ring.NodeID(strings.Repeat("1", 40)), all.NewTable(nil)
	m, err := ring.NewMap().Apply(
		ring.AddNode{Node: ring.Node{ID: self, Addr: "127.0.0.1:7000", Incarnation: 1}},
		ring.SetSlots{Slots: []ring.SlotRange{{End: ring.Slots - 1}}, Primary: self},
	)
	if err != nil {
		tb.Fatal(err)
	}
	ks := store.New(store.Options{Hash: func(key []byte) uint64 { return uint64(crc32.ChecksumIEEE(key)) }})
	n := &groupNode{time: 1000, Driver: New(Options{
		Self: self, NodeTimeout: 8 * time.Hour, Keyspace: ks, Table: table, Stats: stats.NewStatsGroup(table).NewLoop(),
		Log: instantLog{}, Level: func() int { return feature.Batches }, Hold: func() time.Duration { return 40 * time.Hour },
		MustAwaitEviction: func(int) bool { return false },
	})}
	n.m, n.own, n.loop.willPoll = m, *ring.EverySlot(), true
	n.store.ctx.Now, n.store.ctx.Waiters = n.time, command.NewWaiters(ks, command.DefaultWaitLimits)
	n.store.groupCtx = command.NewCtx(n.store.ctx.Env)
	n.txn = txn.New(txn.Options{
		Self: self, Origin: 1, NodeTimeout: time.Hour, Store: &n.store, Clock: n, OneRound: func() bool { return true },
		Idle: func(uint16) (uint64, bool) { return 0, true },
	})
	n.txn.SetMap(m)
	n.txn.Enable()
	n.AddLoop(&n.loop, LoopOptions{WriteGuard: func() command.WriteGuard { return nil }})
	return n
}

// stepWork has one step with the given command.
type stepWork struct {
	wholeWork
	command []byte
}

func (w *stepWork) Next(results [][]byte) []txn.Step {
	steps := w.wholeWork.Next(results)
	w.step[0].Command = w.command
	return steps
}

// submit queues a batch at a time. A command that starts with "!" gets the step of a cross-node member.
func (n *groupNode) submit(now time.Duration, lines ...string) *pendingRequest {
	n.lastID++
	r := &request.Request{Caller: command.Caller{Proto: 2}}
	r.ID.ID = writeid.ID{Origin: 2, Number: n.lastID}
	members, works := make([]command.BatchMember, len(lines)), make([]txn.Work, len(lines))
	for i, line := range lines {
		m := &members[i]
		m.Args = bytes.Fields([]byte(strings.TrimPrefix(line, "!")))
		m.Row, m.Raw, m.Slots = n.opt.Table.Lookup(m.Args), resp.AppendCommand(nil, m.Args), []uint16{ring.SlotOf(m.Args[1])}
		if r.Slots = append(r.Slots, m.Slots...); line[0] == '!' {
			var q command.Queue
			q.AddArgs(m.Row.Flags, m.Args, 0, 2, false)
			works[i] = &stepWork{n.newWholeWork(m.Slots, true), q.Request()}
		}
	}
	n.loop.JoinBatch(r, members, works)
	p := n.queue.mu.requests[0]
	n.queue.mu.requests = nil
	n.start(p, now)
	n.startGroups(now)
	return p
}

// await runs rounds until no step is deferred, and returns the reply of p.
func (n *groupNode) await(p *pendingRequest) string {
	for n.txn.HasDeferred() {
		n.store.wholeTime = 0
		n.txn.RunDeferred()
	}
	n.loop.out, n.store.ended, n.store.small = nil, nil, nil
	return strings.ReplaceAll(string(p.reply), "\r\n", "|")
}

func (n *groupNode) want(t *testing.T, want string, lines ...string) {
	t.Helper()
	if got := n.await(n.submit(1, lines...)); got != want {
		t.Errorf("%q: got %.100q, want %q", lines, got, want)
	}
}

func TestWholeMemberUsesPrimaryClock(t *testing.T) {
	n := newGroupNode(t)
	n.time = 1900
	n.want(t, "*2|+OK|:1500|", "SET a 1 PX 500", "PEXPIRETIME a")
	n.want(t, "*1|$1|1|", "GET a")

	// The key is alive at the group's time, so a member that uses that time must not find it deleted.
	n.time, n.store.ctx.Now = 1000, 1900
	n.want(t, "*2|$-1|*1|$-1|", "GET a", "!GET b", "!GET a")
}

func TestBatchIsCutBeforeLongCommand(t *testing.T) {
	n := newGroupNode(t)
	n.want(t, "*1|:5000000|", "SETRANGE long 4999999 x")
	n.want(t, "*2|:5000000|:1|", "STRLEN long", "INCR a", "BITCOUNT long", "INCR a")
	n.want(t, "*1|:2|", "INCR a", "GET long", "INCR a") // its reply is too long, so the group is rolled back
	size := fmt.Sprint(command.OffloadThreshold)
	for range command.OffloadThreshold/1024 + 1 {
		n.await(n.submit(1, "RPUSH list"+strings.Repeat(" x", 1024)))
	}
	n.want(t, "*1|:3|", "INCR a", "LPOP list "+size, "INCR a")
}

// A round that has used up its time defers whole members. Here that holds a group up.
func TestGroupIsWithdrawnWithoutProgress(t *testing.T) {
	for _, tc := range []struct{ progressUntil, withdrawnAt int }{{1, 3}, {10, 12}, {100, 21}} {
		n := newGroupNode(t) // a group is stalled after an hour, and has 20 in all
		n.store.wholeTime = time.Hour
		running, waiting := n.submit(1, "INCR a", "INCR b"), n.submit(1, "INCR b", "INCR c")
		g := n.groups.bySlot.Get(running.slots[0])
		for hour := 1; hour <= tc.withdrawnAt; hour++ {
			if running.done || waiting.done {
				t.Fatalf("%+v: a batch was declined before hour %d", tc, hour)
			}
			if hour <= tc.progressUntil {
				g.progress = -1
			}
			n.expireGroups(time.Duration(hour) * time.Hour)
		}
		if got := n.await(running) + n.await(waiting); got != "*0|*0|" {
			t.Errorf("%+v: got %q", tc, got)
		}
		n.want(t, "*1|:1|", "INCR b")
	}
}

func TestGroupLimits(t *testing.T) {
	for _, tc := range []struct{ level, slots, works, want int }{
		{feature.Batches, 0, 1, maxGroupMembers},
		{feature.Batches, 0, 256, maxGroupWorks / 256},
		{feature.Batches, 100, 1, txn.MaxGroupSlots / 100},
		{feature.Batches - 1, 10, 1, legacyGroupSlots / 10},
	} {
		q := new(groupQueue)
		for i := range 300 {
			m := &pendingRequest{slots: []uint16{0}, batch: &batch{works: make([]txn.Work, tc.works)}}
			for k := range tc.slots {
				m.slots = append(m.slots, uint16(1+i%100*tc.slots+k))
			}
			q.waiting = append(q.waiting, m)
		}
		if made := q.form(MaxGroupSlots(tc.level)); len(made) != 1 || len(made[0].members) != tc.want {
			t.Errorf("%+v: %d groups, and %d requests wait", tc, len(made), len(q.waiting))
		}
	}
}

func TestWholeStepKeepsCaller(t *testing.T) {
	r := &request.Request{Caller: command.Caller{User: command.NamedUser([]byte("ann")), DB: 15, Proto: 3}}
	r.NoTouch, r.ExtendedInfo, r.Importer = true, true, true
	m := &command.BatchMember{Row: all.NewTable(nil).Lookup([][]byte{[]byte("FCALL")}), Raw: []byte("request")}
	got, raw, ok := cutWholeStep(appendWholeStep(nil, r, m))
	if !ok || string(raw) != "request" || got.User.Name() != "ann" {
		t.Fatalf("got %+v, %q, %v", got, raw, ok)
	}
	if got.User = r.User; got != r.Caller {
		t.Errorf("got %+v, want %+v", got, r.Caller)
	}
}

func FuzzWholeStep(f *testing.F) {
	m := &command.BatchMember{Row: all.NewTable(nil).Lookup([][]byte{[]byte("EVAL")}), Raw: []byte("request")}
	for _, caller := range []command.Caller{{}, {DB: 16}, {User: command.NamedUser([]byte("ann"))}} {
		step := appendWholeStep(nil, &request.Request{Caller: caller}, m)
		f.Add(step)
		f.Add(step[:len(step)/3])
	}
	f.Fuzz(func(t *testing.T, step []byte) {
		if caller, raw, ok := cutWholeStep(step); ok && (caller.DB >= store.Databases || !bytes.HasSuffix(step, raw)) {
			t.Errorf("got %+v, %q", caller, raw)
		}
	})
}

// failedLog has a failed disk, and lists the slots that prepare nevertheless.
type failedLog struct {
	instantLog
	prepared ring.SlotSet
}

func (*failedLog) DiskFailed() bool                  { return true }
func (l *failedLog) Append(slot uint16, _ txn.Entry) { l.prepared.Add(slot) }

func TestRefusedMemberDoesNotPrepareOnFailedDisk(t *testing.T) {
	n, log := newGroupNode(t), new(failedLog)
	n.opt.Log = log
	if n.want(t, "*0|", "INCR a", "INCR b"); log.prepared.Has(ring.SlotOf([]byte("b"))) {
		t.Error("the slot of a refused member has a prepare record")
	}
}
