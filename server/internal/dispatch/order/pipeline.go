package order

import (
	"math/bits"
	"slices"
)

// maxTxns limits a client's unanswered distributed transactions, because they are searched linearly.
const maxTxns = 64

// Before reports whether reply position a precedes b. Positions wrap around.
func Before(a, b uint32) bool { return int32(a-b) < 0 }

// Pipeline has the footprints of requests in flight, by their reply positions. Transactions are kept one by one. Of the
// other kinds, only the newest conflicting request matters, so the cost does not grow with the depth.
type Pipeline struct {
	Epoch uint64 // of the cluster map that routed the requests

	txns    []txn
	oldest  uint32  // all requests before this position are answered
	present kindSet // kinds for which slot and newest are valid
	spread  kindSet // kinds for which other is valid

	slot   [kinds]uint16 // first slot of the newest request
	newest [kinds]uint32 // its position
	other  [kinds]uint32 // position of the newest request that has another first slot, or none
}

type txn struct {
	pos   uint32
	slots []uint16
}

// Reset forgets all requests. Further ones have positions from next on.
func (p *Pipeline) Reset(epoch uint64, next uint32) {
	p.Epoch, p.oldest, p.present, p.spread, p.txns = epoch, next, 0, 0, p.txns[:0]
}

// Add records a request that was dispatched. Positions must ascend.
func (p *Pipeline) Add(pos uint32, f Footprint) {
	k := f.Kind
	switch {
	case k == Txn:
		n := len(p.txns)
		p.txns = slices.Grow(p.txns, 1)[:n+1] // Reset leaves lists of slots to reuse
		p.txns[n] = txn{pos, append(p.txns[n].slots[:0], f.Slots[:min(len(f.Slots), maxCompared+1)]...)}
	case len(f.Slots) == 0:
		p.other[k], p.spread = pos, p.spread|1<<k
	case p.present.has(k) && p.slot[k] != f.Slots[0]:
		p.other[k], p.spread, p.slot[k] = p.newest[k], p.spread|1<<k, f.Slots[0]
	default:
		p.slot[k] = f.Slots[0]
	}
	p.newest[k] = pos
	p.present |= 1 << k
}

// Forget drops the requests before the oldest unanswered one. The pending replies have the positions [head, tail), and
// unanswered reports whether one of them belongs to this pipeline, now or later, and has not arrived.
func (p *Pipeline) Forget(head, tail uint32, unanswered func(pos uint32) bool) {
	// Unlike Before, a test of the range is safe for positions of any age.
	if p.oldest-head > tail-head {
		p.oldest = head
	}
	for p.oldest != tail && !unanswered(p.oldest) {
		p.oldest++
	}
	for set := p.present &^ (1 << Txn); set != 0; set &= set - 1 {
		k := set.first()
		if p.newest[k]-p.oldest >= tail-p.oldest {
			p.present &^= 1 << k
		}
		if !p.present.has(k) || p.other[k]-p.oldest >= tail-p.oldest {
			p.spread &^= 1 << k
		}
	}
}

func (s kindSet) first() Kind { return Kind(bits.TrailingZeros16(uint16(s))) }

// EndTxn removes a transaction that was answered.
func (p *Pipeline) EndTxn(pos uint32) {
	if p.txns = slices.DeleteFunc(p.txns, func(t txn) bool { return t.pos == pos }); len(p.txns) == 0 {
		p.present &^= 1 << Txn
	}
}

// Empty reports whether all requests are forgotten.
func (p *Pipeline) Empty() bool { return p.present == 0 }

// Has reports whether a request of kind k is not forgotten yet.
func (p *Pipeline) Has(k Kind) bool { return p.present.has(k) }

// Oldest returns the position before which Forget has found all requests answered.
func (p *Pipeline) Oldest() uint32 { return p.oldest }

// AnsweredBefore reports whether Forget has found all requests before pos answered.
func (p *Pipeline) AnsweredBefore(pos uint32) bool { return !Before(p.oldest, pos) }

// MayDelay reports whether Delays is true for any footprint of kind k. If not, the caller need not hash its keys.
func (p *Pipeline) MayDelay(k Kind, epoch uint64) bool {
	rule := &table[k]
	return p.present&(rule.always|rule.ifShared|rule.unlessBehind) != 0 || epoch != p.Epoch
}

// Delays reports whether the next request, routed by the map of that epoch, must wait. A new map may change any path.
func (p *Pipeline) Delays(f Footprint, epoch uint64) bool {
	return epoch != p.Epoch && f.Kind != Local || p.conflictsEnd(f) != p.oldest
}

// conflictsEnd returns the position after the newest request that f conflicts with, or p.oldest if there is none.
func (p *Pipeline) conflictsEnd(f Footprint) uint32 {
	var n uint32 // counted from p.oldest
	for set := p.present &^ (1 << Txn); set != 0; set &= set - 1 {
		switch k := set.first(); {
		case Conflict(Footprint{k, p.slot[k : k+1]}, f):
			n = max(n, p.newest[k]+1-p.oldest)
		case p.spread.has(k) && Conflict(Footprint{Kind: k}, f):
			n = max(n, p.other[k]+1-p.oldest)
		}
	}
	for _, t := range slices.Backward(p.txns) {
		if Conflict(Footprint{Txn, t.slots}, f) {
			return p.oldest + max(n, t.pos+1-p.oldest)
		}
	}
	return p.oldest + n
}

// TxnsDelay reports whether the transaction at pos, which may be a retry, must wait for earlier transactions.
func (p *Pipeline) TxnsDelay(pos uint32, slots []uint16) bool {
	for _, t := range p.txns {
		if !Before(t.pos, pos) {
			return false // the later ones were checked against it
		}
		if Conflict(Footprint{Txn, t.slots}, Footprint{Txn, slots}) {
			return true
		}
	}
	return len(p.txns) >= maxTxns
}
