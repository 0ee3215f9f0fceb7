package replication

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// discardKeyspace is a keyspace that keeps nothing.
type discardKeyspace struct{ applied int }

func (*discardKeyspace) Lock(uint16)                      {}
func (*discardKeyspace) Unlock(uint16)                    {}
func (*discardKeyspace) Clear(uint16)                     {}
func (*discardKeyspace) PrefetchKeys([]Key)               {}
func (*discardKeyspace) BeginScan(uint16) int             { return 0 }
func (*discardKeyspace) Reserve(uint16, int)              {}
func (*discardKeyspace) NewValueBuffer(n int) ValueBuffer { return &testBuffer{bytes: make([]byte, n)} }

func (*discardKeyspace) Load(uint16, int, bool, []byte) error { return nil }

func (*discardKeyspace) Check(uint16, [][]byte) error { return nil }
func (*discardKeyspace) FinishSync(uint16) error      { return nil }
func (*discardKeyspace) Diverged(uint16, error)       {}

func (*discardKeyspace) Retain(p []byte) []byte { return append([]byte{}, p...) }

func (k *discardKeyspace) ApplyLate(slot uint16, db int, args [][]byte) error {
	return k.Apply(slot, db, args, false)
}

func (k *discardKeyspace) Apply(uint16, int, [][]byte, bool) error {
	k.applied++
	return nil
}

func (*discardKeyspace) Scan(_ uint16, _ uint64, dst []byte, _ int) ([]byte, uint64, bool) {
	return dst, 0, true
}

// wire is a connected sender and receiver with no-op keyspaces and reused buffers.
type wire struct {
	s              *Sender
	r              *Receiver
	ks             *discardKeyspace
	pos            *Positions
	term           uint64
	down, up, rest []byte
	now            time.Duration
}

func newWire(t testing.TB) *wire {
	m := fuzzMap(t)
	w := &wire{ks: new(discardKeyspace), pos: new(Positions), term: m.Slots[3].Epoch}
	w.s = NewSender(SenderOptions{
		Self: nodeID(0), Peer: nodeID(1), Incarnation: 1, Buffer: 256 << 20, NodeTimeout: testTimeout, Source: w.ks, Positions: w.pos,
	})
	recv := new(Inbound)
	w.r = NewReceiver(ReceiverOptions{
		Self: nodeID(1), Peer: nodeID(0), Incarnation: 1, Target: w.ks, Positions: new(Positions), Dedup: new(DedupTable), Inbound: recv,
	})
	recv.SetMap(m, nodeID(1))
	w.s.SetMap(m)
	w.s.Open(0)
	for range 5 {
		w.roundTrip(t)
		w.s.Sync(0, 1<<20)
	}
	if w.s.State().Live != 10 {
		t.Fatalf("state %+v", w.s.State())
	}
	return w
}

// roundTrip delivers the pending bytes and the response.
func (w *wire) roundTrip(t testing.TB) {
	var err error
	w.down = w.s.Take(append(w.down[:0], w.rest...), 64<<10)
	rest, up, err := w.r.Receive(w.down, w.up[:0], w.now)
	if err != nil {
		t.Fatal(err)
	}
	w.up = up
	w.rest = append(w.rest[:0], rest...)
	if _, err = w.s.Receive(w.up, w.now); err != nil {
		t.Fatal(err)
	}
}

// In the steady state, neither effects nor dedup records allocate.
func TestNoAllocations(t *testing.T) {
	w := newWire(t)
	args, reply := words("SET", "key:000000000042", "a value of thirty-two bytes, yes"), []byte("+OK\r\n")
	var effect []byte
	n := uint64(0)
	got := testing.AllocsPerRun(200, func() {
		for range 100 {
			n++
			effect = AppendEffect(effect[:0], 3, 0, args, writeid.ID{Origin: 9, Number: n, Low: max(n, 50) - 49}, reply)
			w.pos.Next(3, w.term)
			w.s.Append(3, effect)
		}
		w.roundTrip(t)
	})
	if got > 0 {
		t.Errorf("%v allocations in 100 effects", got)
	}
	if w.s.Acked() != w.s.End() || w.ks.applied < 20000 {
		t.Errorf("%d effects were applied; acknowledged up to %d of %d", w.ks.applied, w.s.Acked(), w.s.End())
	}
}

// BenchmarkEffect measures an effect from encoding to acknowledgement.
func BenchmarkEffect(b *testing.B) {
	for _, batch := range []int{1, 16, 256} {
		b.Run(fmt.Sprint("batch=", batch), func(b *testing.B) {
			w := newWire(b)
			args := words("SET", "key:000000000042", "a value of thirty-two bytes, yes")
			var effect []byte
			start := w.s.End()
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				effect = AppendEffect(effect[:0], 3, 0, args, writeid.ID{}, nil)
				w.pos.Next(3, w.term)
				w.s.Append(3, effect)
				if i%batch == batch-1 {
					w.roundTrip(b)
				}
			}
			b.ReportMetric(float64(w.s.End()-start)/float64(b.N), "bytes/effect")
		})
	}
}

// BenchmarkAppend measures the primary's cost per effect and replica.
func BenchmarkAppend(b *testing.B) {
	w := newWire(b)
	effect := AppendEffect(nil, 3, 0, words("SET", "key:000000000042", "a value of thirty-two bytes, yes"), writeid.ID{}, nil)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		w.pos.Next(3, w.term)
		w.s.Append(3, effect)
		if i%1024 == 1023 {
			b.StopTimer()
			w.roundTrip(b)
			w.roundTrip(b)
			b.StartTimer()
		}
	}
}

// BenchmarkReceive measures the replica's overhead per effect, in batches of 256.
func BenchmarkReceive(b *testing.B) {
	w := newWire(b)
	effect := AppendEffect(nil, 3, 0, words("SET", "key:000000000042", "a value of thirty-two bytes, yes"), writeid.ID{}, nil)
	const batch = 256
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%batch > 0 {
			continue
		}
		b.StopTimer()
		for range batch {
			w.pos.Next(3, w.term)
			w.s.Append(3, effect)
		}
		w.down = w.s.Take(w.down[:0], 64<<10)
		before := w.ks.applied
		b.StartTimer()
		_, up, err := w.r.Receive(w.down, w.up[:0], w.now)
		b.StopTimer()
		if err != nil || w.ks.applied != before+batch {
			b.Fatalf("%d of %d effects were applied: %v", w.ks.applied-before, batch, err)
		}
		w.up = up
		if _, err := w.s.Receive(w.up, w.now); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}

// BenchmarkSetMap measures a map change that moves 256 slots into or out of the in-sync set.
func BenchmarkSetMap(b *testing.B) {
	w := newWire(b)
	m, err := fuzzMap(b).Apply(ring.SetSlots{
		Slots: []ring.SlotRange{{Start: 10, End: ring.Slots - 1}}, Primary: nodeID(0), Add: []ring.NodeID{nodeID(1)},
	})
	if err != nil {
		b.Fatal(err)
	}
	w.s.SetMap(m)
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		c := ring.SetSlots{Slots: []ring.SlotRange{{Start: 100, End: 355}}, From: nodeID(0), InSync: []ring.NodeID{nodeID(1)}}
		if i%2 == 1 {
			c.InSync, c.OutOfSync = nil, c.InSync
		}
		if m, err = m.Apply(c); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		w.s.SetMap(m)
	}
}

// BenchmarkAttach measures attaching all slots after a stream reset.
func BenchmarkAttach(b *testing.B) {
	w := newWire(b)
	m, err := fuzzMap(b).Apply(ring.SetSlots{
		Slots: []ring.SlotRange{{Start: 10, End: ring.Slots - 1}}, Primary: nodeID(0), Add: []ring.NodeID{nodeID(1)},
	})
	if err != nil {
		b.Fatal(err)
	}
	w.r.SetMap(m)
	w.s.SetMap(m)
	for b.Loop() {
		w.s.mu.Lock()
		w.s.reset()
		w.s.mu.control = appendFrame(w.s.mu.control, frameStart, 0, 0, w.s.mu.stream, w.s.mu.sent)
		w.s.mu.Unlock()
		w.r.started = false
		for w.s.State().Live < ring.Slots {
			w.s.Sync(0, 1<<16)
			w.roundTrip(b)
		}
	}
}

// For the race detector: appends, connection I/O, map changes and reports all run concurrently.
func TestConcurrentManyLoops(t *testing.T) {
	c, p, r, l := pair(t, 1, 2, 3, 4)
	const writes = 2000
	var loops, rest sync.WaitGroup
	done := make(chan struct{})
	for slot := range uint16(4) {
		loops.Add(1)
		go func() {
			defer loops.Done()
			for i := range writes {
				p.ks.Lock(slot + 1)
				s := p.ks.held(slot + 1)
				e := []string{"RPUSH", fmt.Sprint("k", i%10), fmt.Sprint(i)}
				if err := s.apply(0, e); err != nil {
					t.Error(err)
				}
				p.pos.Next(slot+1, p.m.Slots[slot+1].Epoch)
				l.s.Append(slot+1, AppendEffect(nil, slot+1, 0, words(e...), writeid.ID{Origin: uint64(slot) + 1, Number: uint64(i), Low: uint64(i)}, []byte("+OK")))
				p.ks.Unlock(slot + 1)
				if l.s.Waits(slot+1) && l.s.Last(slot+1) > l.s.End() {
					t.Error("an offset beyond the end")
				}
			}
		}()
	}
	rest.Add(1)
	go func() {
		defer rest.Done()
		m := p.m
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			next, err := m.Apply(ring.SetDraining{ID: r.id, Draining: i%2 == 0})
			if err != nil {
				t.Error(err)
				return
			}
			m = next
			l.s.SetMap(m)
			r.recv.SetMap(m, r.id)
			_, _, number := l.s.Report()
			l.s.ReportAcked(number)
			l.s.State()
		}
	}()
	go func() {
		loops.Wait()
		close(done)
	}()
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		if rnd.IntN(200) == 0 {
			c.disconnect(l, false)
		}
		c.dial(p, l)
		l.s.Sync(c.now, 1<<12)
		c.take(l, 1+rnd.IntN(1<<16))
		c.deliver(l, rnd.IntN(1<<16))
		c.deliverBack(l, rnd.IntN(1000))
	}
	rest.Wait()
	c.settle()
	for slot := range uint16(4) {
		c.equal(slot+1, p, r)
	}
	if l.s.Acked() != l.s.End() {
		t.Errorf("seed %d: acknowledged up to %d of %d", seed, l.s.Acked(), l.s.End())
	}
}
