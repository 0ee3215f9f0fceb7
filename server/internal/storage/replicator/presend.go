package replicator

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/replication"
)

// PreSend is a long argument that is being sent to all replicas of a slot ahead of its effect.
type Ahead struct {
	parcels []parcelTo
	left    atomic.Int32 // unfinished transfers, plus 1 while they are being started
	then    func()
}

type parcelTo struct {
	f *feed
	p *replication.Parcel
}

// PreSend starts sending arg, of which have bytes are available. onDone is called when the effect may follow, possibly
// at once or on an event loop, so it must not block. arg must not change until then. The caller must call [PreSend.End]
// after the effect, or if there will be none.
func (c *Replicator) SendAhead(slot uint16, arg []byte, have int, then func()) *Ahead {
	a := &Ahead{then: then}
	a.left.Store(1)
	o := c.out.Load()
	for _, f := range o.sets[o.of[slot]] {
		a.left.Add(1)
		if p := f.sender.Carry(slot, arg, have, a.one); p != nil {
			a.parcels = append(a.parcels, parcelTo{f, p})
		} else {
			a.left.Add(-1)
		}
	}
	a.one()
	return a
}

func (a *Ahead) one() {
	if a.left.Add(-1) == 0 {
		a.then()
	}
}

// Extend records that have bytes of the argument are available. They are sent at the end of the loop's batch.
func (a *Ahead) More(have int) {
	for _, p := range a.parcels {
		p.f.sender.More(p.p, have)
	}
}

// End tells the replicas to discard the argument.
func (a *Ahead) End() {
	for _, p := range a.parcels {
		p.f.sender.Arrived(p.p)
	}
}

func (f *feed) tellCarried() {
	for _, then := range f.sender.Carried() {
		then()
	}
}

func (t *target) Place(bytes int) replication.Place {
	d := t.ctx.KS.NewStagedValue(bytes)
	d.SetWritten(0)
	return d
}
