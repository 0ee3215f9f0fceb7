package driver

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// echoStore returns a step's command as its result, and drops all messages.
type echoStore struct{ txn.Store }

func (echoStore) Savepoint(uint16)                                 {}
func (echoStore) Rollback(uint16)                                  {}
func (echoStore) LookupReply(uint16, writeid.ID) ([]byte, bool)    { return nil, false }
func (echoStore) Run(_ []uint16, p []byte) ([]byte, txn.RunStatus) { return p, txn.Succeeded }
func (echoStore) Send(txn.Message)                                 {}

// stalledWork has a local step of the given size, and one that is never answered.
type stalledWork struct{ size int }

func (stalledWork) Slots() []uint16       { return []uint16{0, 1} }
func (stalledWork) Begin()                {}
func (stalledWork) Reply() ([]byte, bool) { return nil, false }
func (w stalledWork) Next([][]byte) []txn.Step {
	return []txn.Step{{Slots: []uint16{0}, Command: make([]byte, w.size)}, {Slots: []uint16{1}}}
}

type stalledScript struct{ stalledWork }

func (stalledScript) Heavy() bool { return true }

func newEchoDriver(t *testing.T) *Driver {
	self := ring.NodeID(strings.Repeat("1", 40))
	m, err := ring.NewMap().Apply(
		ring.AddNode{Node: ring.Node{ID: self, Addr: "127.0.0.1:7000", Incarnation: 1}},
		ring.SetSlots{Slots: []ring.SlotRange{{}}, Primary: self},
	)
	if err != nil {
		t.Fatal(err)
	}
	d := &Driver{}
	d.txn = txn.New(txn.Options{
		Self: self, Origin: 1, NodeTimeout: time.Second, Store: echoStore{},
		Idle: func(slot uint16) (uint64, bool) { return 0, slot == 0 },
	})
	d.txn.SetMap(m)
	d.txn.Enable()
	return d
}

// A short result may be the last one that a long computation waits for.
func TestHeavyWorkAvoidsEventLoops(t *testing.T) {
	for work, long := range map[txn.Work]bool{stalledWork{100}: false, stalledWork{2 << 20}: true, stalledScript{}: true} {
		d, id := newEchoDriver(t), writeid.ID{Origin: 9, Number: 1}
		d.runner.armed = true
		if d.txn.Begin(id, work); d.needsGoroutine(&round{}) != long {
			t.Errorf("%#v: needs the goroutine: %v", work, !long)
		}
		if d.txn.Withdraw(id); d.needsGoroutine(&round{}) {
			t.Errorf("%#v: rounds stay on the goroutine afterwards", work)
		}
	}
}

// An idle driver's clock is stale. A transaction begun before the next tick would be resent at once.
func TestIdleDriverTicksFirst(t *testing.T) {
	if !newEchoDriver(t).needsGoroutine(&round{}) {
		t.Error("an event loop runs the first round")
	}
}
