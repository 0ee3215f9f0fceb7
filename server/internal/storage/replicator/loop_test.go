package replicator

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// member is a minimal node: a replicator and event loops with real connections.
type member struct {
	*Replicator
	warnings lineCount
	ks       *store.Keyspace
	m        atomic.Pointer[ring.Map]
	ctx      context.Context
	next     atomic.Uint32 // the loop that takes the next connection
	idle     atomic.Bool   // stops the loops from calling Send and Tick
}

func (n *member) Map() *ring.Map            { return n.m.Load() }
func (n *member) LeaseUntil() time.Duration { return 1 << 62 }
func (n *member) View() *control.View       { return &control.View{} }
func (n *member) Kick()                     {}

// startPair starts the primary and the in-sync replica of slot 0. dial, if set, wraps the primary's dialer.
func startPair(t *testing.T, loops int, dial func(next bus.Dialer) bus.Dialer) (primary, replica *member) {
	t.Helper()
	m := ring.NewMap()
	m.Epoch, m.HashKey = 1, ring.HashKey{1, 2}
	var listeners [2]net.Listener
	for i := range listeners {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		listeners[i] = ln
		m.Nodes = append(m.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040x", i+1)), Bus: ln.Addr().String(), Weight: 1})
	}
	var both [2]*member
	for i, ln := range listeners {
		n := new(member)
		both[i] = n
		var next bus.Dialer = func(ctx context.Context, addr string, _ ring.NodeID) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
		if dial != nil && i == 0 {
			next = dial(next)
		}
		n.Replicator = New(Options{Self: m.Nodes[i].ID, NodeTimeout: 2 * testTimeout, Buffer: 64 << 20, Dial: next})
		n.ks = store.New(store.Options{Hash: m.HashKey.Func(), Sink: n.Replicator})
		n.ctx = t.Context()
		var wg sync.WaitGroup
		n.Attach(Host{
			Keyspace: n.ks, Table: all.NewTable(admin.Rows()), Cluster: n, Logger: slog.New(slog.NewTextHandler(&n.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
			Context: n.ctx, Go: wg.Go, Barrier: func() { n.onLoops(t, func(*Loop) {}) }, OnFullSync: func(int64) {},
		})
		n.m.Store(m)
		counts := stats.NewTotals(n.host.Table)
		group, err := netloop.New(netloop.Options{
			Loops: loops, Origin: clock.Start(),
			Init: func(ev *netloop.Loop) {
				l := new(Loop)
				u := new(stats.Counters)
				counts.Register(u)
				n.AddLoop(l, ev, u, func() {})
				l.SetMap(m)
				ev.User = l
			},
			BatchStart: func(ev *netloop.Loop) {
				if l := ev.User.(*Loop); l.m != n.Map() {
					l.SetMap(n.Map())
				}
			},
			BatchEnd: func(ev *netloop.Loop) {
				if !n.idle.Load() {
					ev.User.(*Loop).Send()
				}
			},
			Tick: func(ev *netloop.Loop) {
				if !n.idle.Load() {
					ev.User.(*Loop).Tick()
				}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			for {
				nc, err := ln.Accept()
				if err != nil {
					return
				}
				n.loops[int(n.next.Add(1))%loops].Accept(nc, m.Nodes[1-i].ID)
			}
		})
		t.Cleanup(func() { ln.Close(); group.Close(); wg.Wait() })
	}
	changeMap(t, both[:], func(m *ring.Map) {
		m.Slots[0] = ring.Slot{Primary: 0, Next: ring.None, Epoch: m.Epoch, Replicas: [ring.MaxReplicas]ring.Index{1}, ReplicaCount: 1, InSync: 1}
	})
	primary, replica = both[0], both[1]
	waitFor(t, "the replica to be equal", func() bool { return primary.to(replica).sender.Live(0) })
	return primary, replica
}

// changeMap edits the map, and makes each member adopt it.
func changeMap(t *testing.T, members []*member, edit func(*ring.Map)) {
	t.Helper()
	m := *members[0].Map()
	m.Epoch++
	edit(&m)
	for _, n := range members {
		n.m.Store(&m)
	}
	for _, n := range members {
		n.SetMap(&m)
		n.onLoops(t, (*Loop).Resume)
	}
}

// onLoops runs fn on every loop, one after the other.
func (n *member) onLoops(t *testing.T, fn func(*Loop)) {
	t.Helper()
	for _, l := range n.loops {
		done := make(chan struct{})
		l.ev.PostWait(n.ctx, func() { fn(l); close(done) })
		select {
		case <-done:
		case <-n.ctx.Done():
		case <-time.After(testTimeout):
			t.Error("the loop is stuck")
		}
	}
}

func (n *member) to(other *member) *outStream { return n.streamTo(other.opt.Self) }

// effect emits an effect in slot 0.
func (n *member) effect(args ...string) {
	words := make([][]byte, len(args))
	for i, a := range args {
		words[i] = []byte(a)
	}
	n.ks.LockSlot(0)
	defer n.ks.UnlockSlot(0)
	n.ks.Effect(0, 0, words)
}

var keyInSlot0 = func() string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); ring.SlotOf([]byte(key)) == 0 {
			return key
		}
	}
}()

// A stream redials if the event loop cannot adopt its connection, for example for lack of file descriptors.
func TestLostStreamDial(t *testing.T) {
	testenv.CheckOnly(t, "it waits for seconds in real time")
	var dials atomic.Int32
	startPair(t, 1, func(next bus.Dialer) bus.Dialer {
		return func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if dials.Add(1) == 1 {
				a, b := net.Pipe()
				b.Close()
				return a, nil
			}
			return next(ctx, addr, id)
		}
	})
	if n := dials.Load(); n < 2 {
		t.Errorf("%d dials", n)
	}
}

// A loop must not block on another loop's full queue.
func TestFullLoopDoesNotBlockOthers(t *testing.T) {
	primary, replica := startPair(t, 2, nil)
	f := primary.to(replica)
	entered, unblock := make(chan struct{}), make(chan struct{})
	open := sync.OnceFunc(func() { close(unblock) })
	t.Cleanup(open)
	f.l.ev.Post(func() { close(entered); <-unblock })
	<-entered
	for f.l.ev.Post(noop) {
	}
	primary.effect("SET", keyInSlot0, "v")
	for _, l := range primary.loops {
		for range 2 {
			if l == f.l {
				continue
			}
			sent := make(chan struct{})
			l.ev.Post(func() { l.Send(); close(sent) })
			select {
			case <-sent:
			case <-time.After(testTimeout):
				t.Fatal("the loop is stuck")
			}
		}
	}
	open()
	waitFor(t, "the effect to be acknowledged", func() bool { return f.sender.Acked() >= f.sender.Last(0) })
}

// While one loop of a replica applies a long effect, the primary's reconnects must not block the other loops.
func TestLongEffectStopsOneLoop(t *testing.T) {
	primary, replica := startPair(t, 2, nil)
	replica.ks.LockSlot(0) // blocks the effect
	unlock := sync.OnceFunc(func() { replica.ks.UnlockSlot(0) })
	t.Cleanup(unlock)
	primary.effect("SET", keyInSlot0, "v")
	f := primary.to(replica)
	f.l.ev.Post(noop)
	waitFor(t, "the effect to be sent", func() bool { return f.sender.Last(0) > 0 && f.sender.Pending() == 0 })
	for range 4 { // the replica's loops take connections in turn
		var was, now atomic.Pointer[netloop.Conn]
		f.l.ev.Post(func() { was.Store(f.conn); f.conn.Close(errStreamEnded) })
		waitFor(t, "another connection", func() bool {
			f.l.ev.Post(func() {
				if f.conn != nil {
					now.Store(f.conn)
				}
			})
			return was.Load() != nil && now.Load() != nil && now.Load() != was.Load()
		})
	}
	for range 3 { // repeat, because the first probe may run before the hello
		goesOn := make(chan struct{}, len(replica.loops))
		for _, l := range replica.loops {
			l.ev.Post(func() { goesOn <- struct{}{} })
		}
		select {
		case <-goesOn:
		case <-time.After(testTimeout):
			t.Fatal("no loop goes on")
		}
	}
	unlock()
	waitFor(t, "the effect to be acknowledged", func() bool { return f.sender.Acked() >= f.sender.Last(0) })
	waitFor(t, "the replica to be equal again", func() bool { return f.sender.Live(0) })
	if replica.ks.SlotKeys(0) != 1 {
		t.Error("the replica lacks the key")
	}
}

// Each chunk of a long effect is sent as soon as the previous one is written.
func TestLongEffectWaitsForNoTick(t *testing.T) {
	primary, replica := startPair(t, 1, nil)
	f := primary.to(replica)
	primary.idle.Store(true)
	primary.onLoops(t, func(*Loop) {}) // wait for the current batch to end
	primary.effect("SET", keyInSlot0, strings.Repeat("v", 32<<20))
	f.l.ev.Post(f.pump)
	waitFor(t, "the effect to be acknowledged", func() bool { return f.sender.Acked() >= f.sender.Last(0) })
}

// Slots are attached even when the rebalance rate limit is exhausted, because clients wait for that.
func TestRateLimitDoesNotBlockClients(t *testing.T) {
	primary, replica := startPair(t, 1, nil)
	both := []*member{primary, replica}
	changeMap(t, both, func(m *ring.Map) { m.Rebalance = &ring.Rebalance{State: ring.RebalanceRunning, Rate: 1} })
	primary.throttle.spend(1 << 40)
	changeMap(t, both, func(m *ring.Map) { m.Slots[2] = m.Slots[0]; m.Slots[2].Epoch = m.Epoch })
	waitFor(t, "the replica to be equal", func() bool { return primary.to(replica).sender.Live(2) })
}

type lineCount struct{ atomic.Int64 }

func (n *lineCount) Write(p []byte) (int, error) {
	n.Add(1)
	return len(p), nil
}

// The replica learns of the primary's removal first, and closes the stream without a warning.
func TestRemovalClosesStreamQuietly(t *testing.T) {
	a, b := startPair(t, 1, nil)
	m := ring.NewMap()
	m.Epoch, m.Nodes = b.Map().Epoch+1, b.Map().Nodes[1:]
	b.inbound.SetMap(m, b.opt.Self)
	b.onLoops(t, func(l *Loop) {
		for in := range l.inStreams {
			in.receive(nil)
		}
	})
	if n := b.warnings.Load(); n > 0 {
		t.Errorf("%d warnings", n)
	}
	changeMap(t, []*member{a}, func(m *ring.Map) {
		m.Nodes = slices.Clone(m.Nodes)
		m.Nodes[0].Draining = true
	})
	if a.drained() {
		t.Error("a node that is still a primary must warn about lost streams")
	}
}

// Effects of some kilobytes are sent in mid-batch, and straddle the replica's reads.
func TestMediumEffectsArriveWhole(t *testing.T) {
	primary, replica := startPair(t, 2, nil)
	f, ks := primary.to(replica), replica.host.Keyspace
	var want strings.Builder
	for i := range 100 {
		value := strings.Repeat(string(rune('a'+i%26)), 1+i*997)
		want.WriteString(value)
		if primary.effect("APPEND", keyInSlot0, value); i%7 == 0 {
			primary.onLoops(t, (*Loop).SendEarly)
		}
	}
	f.postPump()
	waitFor(t, "the effects to be acknowledged", func() bool { return f.sender.Acked() >= f.sender.Last(0) })
	ks.LockSlot(0)
	defer ks.UnlockSlot(0)
	if got := ks.Lookup(ks.Ref(0, 0, []byte(keyInSlot0)), 0, 0).Value(); string(got) != want.String() {
		t.Errorf("the replica has %d bytes, which differ from the %d sent", len(got), want.Len())
	}
}

// fullMemory is the ledger of a node whose keys must be evicted for large input, until it has been asked that often.
type fullMemory struct{ lags int }

func (*fullMemory) MayKeep(int) bool { return true }
func (*fullMemory) Short() bool      { return false }

func (m *fullMemory) Lags() bool {
	m.lags--
	return m.lags >= 0
}

// One read is processed in two parts, and the reason to pause may end between them.
func TestPacedStreamResumes(t *testing.T) {
	primary, replica := startPair(t, 1, nil)
	defer primary.PreSend(0, make([]byte, 4*ZeroCopyMin), 2*ZeroCopyMin, noop).End()
	waitFor(t, "the value to begin", func() bool { return replica.ks.StagedValues() == 1 })
	replica.onLoops(t, func(l *Loop) {
		for in := range l.inStreams {
			l.rep.host.Memory = &fullMemory{lags: 1}
			for range 2 {
				if in.feed(nil); !in.c.Paused() {
					t.Error("the stream does not wait for eviction")
				}
			}
			if l.Tick(); in.c.Paused() {
				t.Error("the stream stays paused")
			}
		}
	})
}

func TestReplicaExpectsWholeFrameUnlessItStalls(t *testing.T) {
	const size, received = 8 << 20, 1 << 20
	_, replica := startPair(t, 1, nil)
	frame := replication.AppendEffect(nil, 0, 0, [][]byte{[]byte("RPUSH"), []byte("k"), make([]byte, size)}, writeid.ID{}, nil)
	replica.onLoops(t, func(l *Loop) {
		for in := range l.inStreams {
			in.feed(frame[:received])
			if l.Tick(); l.rep.IncompleteBytes() != size || l.rep.ArrivingBytes() != 3*size {
				t.Errorf("%d bytes are incomplete, and need %d", l.rep.IncompleteBytes(), l.rep.ArrivingBytes())
			}
			in.readAt -= stallTime
			if l.Tick(); l.rep.IncompleteBytes() != received {
				t.Errorf("%d bytes of a stalled frame count", l.rep.IncompleteBytes())
			}
			in.c.Close(nil)
		}
	})
	waitFor(t, "the frame to be forgotten", func() bool { return replica.ArrivingBytes() == 0 })
}

func TestReplicaExpectsAnnouncedValue(t *testing.T) {
	primary, replica := startPair(t, 1, nil)
	value := primary.PreSend(0, make([]byte, 4*ZeroCopyMin), ZeroCopyMin, noop)
	waitFor(t, "the rest to be expected", func() bool { return replica.ArrivingBytes() == 3*ZeroCopyMin })
	value.End()
	waitFor(t, "the value to be forgotten", func() bool { return replica.ArrivingBytes() == 0 })
}
