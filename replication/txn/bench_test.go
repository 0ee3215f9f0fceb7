package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// BenchmarkTransaction measures the protocol for two slots on one or two nodes, with instant replication.
func BenchmarkTransaction(b *testing.B) {
	for _, test := range []struct {
		name string
		at   []int
	}{{"owners=1", []int{0, 0}}, {"owners=2", []int{0, 1}}} {
		b.Run(test.name, func(b *testing.B) {
			m := ring.NewMap()
			var nodes [2]*StateMachine
			for i := range nodes {
				m, _ = m.Apply(ring.AddNode{Node: ring.Node{ID: nodeID(i), Addr: "127.0.0.1:7000", Incarnation: 1}})
			}
			for slot, i := range test.at {
				m, _ = m.Apply(ring.SetSlots{Slots: one(uint16(slot)), Primary: nodeID(i)})
			}
			store := &benchStore{}
			for i := range nodes {
				nodes[i] = New(Options{Self: nodeID(i), Origin: uint64(i) + 1, NodeTimeout: time.Second, Store: store})
				nodes[i].SetMap(m)
				nodes[i].Enable()
			}
			for slot, i := range test.at {
				nodes[i].Gain(uint16(slot), SlotState{}, false)
			}
			for b.Loop() {
				store.number++
				request := writeid.ID{Origin: 9, Number: store.number}
				nodes[0].Begin(request, &benchWork{})
				for len(store.net) > 0 {
					m := store.net[0]
					store.net = store.net[1:]
					nodes[m.To[len(m.To)-1]-'1'].Receive(&m)
				}
			}
			if store.replies != store.number {
				b.Fatalf("%d replies to %d requests", store.replies, store.number)
			}
		})
	}
}

// benchStore is a keyspace without keys.
type benchStore struct {
	ends            [2]uint64
	number, replies uint64
	net             []Message
}

func (s *benchStore) Savepoint(uint16)                              {}
func (s *benchStore) Rollback(uint16)                               {}
func (s *benchStore) Commit(uint16, *Txn) bool                      { return false }
func (s *benchStore) Run([]uint16, []byte) ([]byte, RunStatus)      { return nil, Succeeded }
func (s *benchStore) Effects(uint16) []byte                         { return nil }
func (s *benchStore) Apply(uint16, []byte)                          {}
func (s *benchStore) Append(slot uint16, _ Entry) uint64            { s.ends[slot]++; return s.ends[slot] }
func (s *benchStore) LastIndex(slot uint16) uint64                  { return s.ends[slot] }
func (s *benchStore) ReplicatedIndex(slot uint16) uint64            { return s.ends[slot] }
func (s *benchStore) LookupReply(uint16, writeid.ID) ([]byte, bool) { return nil, false }
func (s *benchStore) Reply(writeid.ID, []byte, bool)                { s.replies++ }
func (s *benchStore) GiveTurn(uint16) bool                          { return true }
func (s *benchStore) Flush()                                        {}
func (s *benchStore) Send(m Message)                                { s.net = append(s.net, m) }

type benchWork struct{ ran bool }

func (w *benchWork) Slots() []uint16 { return []uint16{0, 1} }
func (w *benchWork) Begin()          { w.ran = false }
func (w *benchWork) Next([][]byte) []Step {
	if w.ran {
		return nil
	}
	w.ran = true
	return []Step{{Slots: []uint16{0}}, {Slots: []uint16{1}}}
}
func (w *benchWork) Reply() ([]byte, bool) { return nil, false }

// newHalves returns two nodes that have half of all slots each, and a node timeout of a second.
func newHalves(store Store) (nodes [2]*StateMachine) {
	m := ring.NewMap()
	for i := range nodes {
		half := ring.SlotRange{Start: uint16(i * ring.Slots / 2), End: uint16((i+1)*ring.Slots/2 - 1)}
		m, _ = m.Apply(ring.AddNode{Node: ring.Node{ID: nodeID(i), Addr: "127.0.0.1:7000", Incarnation: 1}}, ring.SetSlots{Slots: []ring.SlotRange{half}, Primary: nodeID(i)})
	}
	for i := range nodes {
		opt := Options{Self: nodeID(i), Origin: uint64(i) + 1, NodeTimeout: time.Second, Store: store}
		opt.Idle = func(slot uint16) (uint64, bool) { return 0, int(m.Slots[slot].Primary) == i }
		nodes[i] = New(opt)
		nodes[i].SetMap(m)
		nodes[i].Enable()
	}
	return nodes
}

// BenchmarkAllSlots measures holding the locks of all slots on two nodes for one node timeout.
func BenchmarkAllSlots(b *testing.B) {
	store, work := &benchStore{}, &waitingWork{}
	nodes := newHalves(store)
	deliver := func() (messages int) {
		for ; messages < len(store.net); messages++ {
			m := store.net[messages]
			nodes[m.To[len(m.To)-1]-'1'].Receive(&m)
		}
		store.net = store.net[:0]
		return messages
	}
	nodes[0].Begin(writeid.ID{Origin: 9, Number: 1}, work)
	deliver()
	const ticks = 16
	messages, now := 0, time.Duration(0)
	for b.Loop() {
		for range ticks {
			now += time.Second / ticks
			nodes[0].Tick(now)
			nodes[1].Tick(now)
			messages += deliver()
		}
	}
	if !nodes[1].HoldsLock(ID{1, 1}, ring.Slots-1) {
		b.Fatal("the first attempt has lost a slot")
	}
	b.ReportMetric(float64(messages)/float64(b.N), "messages/op")
}

// waitingWork locks all slots, and always returns Later.
type waitingWork struct{ benchWork }

func (*waitingWork) Slots() []uint16      { return slices.Collect(ring.EverySlot().All()) }
func (*waitingWork) Next([][]byte) []Step { return Later }
