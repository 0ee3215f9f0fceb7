package replicator

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/replication"
)

// PreSend is a long argument that is being sent to all replicas of a slot ahead of its effect.
type PreSend struct {
	transfers []transfer
	left      atomic.Int32 // unfinished transfers, plus 1 while they are being started
	onDone    func()
}

type transfer struct {
	f *outStream
	p *replication.PreSent
}

// PreSend starts sending arg, of which have bytes are available. onDone is called when the effect may follow, possibly
// at once or on an event loop, so it must not block. arg must not change until then. The caller must call [PreSend.End]
// after the effect, or if there will be none.
func (rep *Replicator) PreSend(slot uint16, arg []byte, have int, onDone func()) *PreSend {
	return rep.preSend(slot, onDone, func(s *replication.Sender, done func()) *replication.PreSent {
		return s.PreSend(slot, arg, have, done)
	})
}

// PreSendRetained is PreSend for a prepare record or the payload of a RESTORE. It sends nothing if p is too short or
// too long, or the cluster has older nodes.
func (rep *Replicator) PreSendRetained(slot uint16, p []byte, onDone func()) *PreSend {
	if len(p) < replication.PreSendMin || len(p) > replication.MaxEffect || !rep.supportsRetained() {
		onDone()
		return &PreSend{}
	}
	return rep.preSend(slot, onDone, func(s *replication.Sender, done func()) *replication.PreSent {
		return s.PreSendRetained(slot, p, done)
	})
}

// retainedLevel is the protocol level, feature.OneRound, from which replicas accept retained values.
const retainedLevel = 14

func (rep *Replicator) supportsRetained() bool {
	return supportsLevel(rep.host.Cluster, retainedLevel)
}

func (rep *Replicator) preSend(slot uint16, onDone func(), start func(*replication.Sender, func()) *replication.PreSent) *PreSend {
	a := &PreSend{onDone: onDone}
	a.left.Store(1)
	o := rep.out.Load()
	for _, f := range o.streamsOf(slot) {
		a.left.Add(1)
		if p := start(f.sender, a.finishOne); p != nil {
			a.transfers = append(a.transfers, transfer{f, p})
		} else {
			a.left.Add(-1)
		}
	}
	a.finishOne()
	return a
}

func (ps *PreSend) finishOne() {
	if ps.left.Add(-1) == 0 {
		ps.onDone()
	}
}

// Extend records that have bytes of the argument are available. They are sent at the end of the loop's batch.
func (ps *PreSend) Extend(have int) {
	for _, p := range ps.transfers {
		p.f.sender.ExtendPreSent(p.p, have)
	}
}

// End tells the replicas to discard the argument. ps may be nil.
func (ps *PreSend) End() {
	if ps == nil {
		return
	}
	for _, p := range ps.transfers {
		p.f.sender.EndPreSent(p.p)
	}
}

func (s *outStream) runPreSendCallbacks() {
	for _, onDone := range s.sender.PreSendCallbacks() {
		onDone()
	}
}

func (t *target) NewValueBuffer(bytes int) replication.ValueBuffer {
	d := t.ctx.KS.NewStagedValue(bytes)
	d.SetWritten(0)
	return d
}
