package replicator

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/replication"
)

// Ahead is a long argument that goes to the replicas of a slot ahead of the effect that has it: see replication/parcel.go.
type Ahead struct {
	parcels []parcelTo
	left    atomic.Int32 // replicas that have not got all of it, and 1 while there may be more of them
	then    func()
}

type parcelTo struct {
	f *feed
	p *replication.Parcel
}

// SendAhead sends an argument ahead, of which so many bytes are there. Nobody may change them until then has been called. That is when the effect may follow, at once if no replica needs the argument, and otherwise by another
// goroutine, perhaps one that holds up others. [Ahead.End] must come after the effect, or if there will be none.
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

// one notes that a replica needs nothing more, or no more parcels come.
func (a *Ahead) one() {
	if a.left.Add(-1) == 0 {
		a.then()
	}
}

// More says that so many bytes of the argument are there now. They leave at the end of the batch.
func (a *Ahead) More(have int) {
	for _, p := range a.parcels {
		p.f.sender.More(p.p, have)
	}
}

// End has the replicas forget the argument.
func (a *Ahead) End() {
	for _, p := range a.parcels {
		p.f.sender.Arrived(p.p)
	}
}

// tellCarried goes on with what has waited for parcels.
func (f *feed) tellCarried() {
	for _, then := range f.sender.Carried() {
		then()
	}
}

// Place implements replication.Target.
func (t *target) Place(bytes int) replication.Place {
	d := t.ctx.KS.NewDraft(bytes)
	d.Came(0)
	return d
}
