package order

import "slices"

// maxTxns limits a client's unanswered distributed transactions, because they are searched linearly.
const maxTxns = 64

// Pipeline has the footprints of a client's unanswered requests. Transactions are kept one by one. Other requests are
// merged into one footprint per kind, and count until the next Reset, so the cost does not grow with the depth.
type Pipeline struct {
	Epoch uint64 // of the cluster map that routed the requests

	txns    []txn
	present kindSet
	spread  kindSet       // kinds whose requests have no common first slot
	first   [kinds]uint16 // the common first slot of the other kinds
}

type txn struct {
	tag   uint32
	slots []uint16
}

// Reset starts a new pipeline, after all requests have been answered.
func (p *Pipeline) Reset(epoch uint64) { p.Epoch, p.present, p.spread = epoch, 0, 0 }

// Add records a request that was dispatched.
func (p *Pipeline) Add(tag uint32, f Footprint) {
	switch {
	case f.Kind == Txn:
		p.txns = append(p.txns, txn{tag, slices.Clone(f.Slots[:min(len(f.Slots), maxCompared+1)])})
	case len(f.Slots) == 0 || p.present.has(f.Kind) && p.first[f.Kind] != f.Slots[0]:
		p.spread |= 1 << f.Kind
	default:
		p.first[f.Kind] = f.Slots[0]
	}
	p.present |= 1 << f.Kind
}

// EndTxn removes a transaction that was answered.
func (p *Pipeline) EndTxn(tag uint32) {
	if p.txns = slices.DeleteFunc(p.txns, func(t txn) bool { return t.tag == tag }); len(p.txns) == 0 {
		p.present &^= 1 << Txn
	}
}

// MayDelay reports whether Delays is true for any footprint of kind k. If not, the caller need not hash its keys.
func (p *Pipeline) MayDelay(k Kind, epoch uint64) bool {
	rule := &table[k]
	return p.present&(rule.always|rule.ifShared|rule.unlessBehind) != 0 || epoch != p.Epoch
}

// Delays reports whether the next request, routed by the map of that epoch, must wait. A new map may change any path.
func (p *Pipeline) Delays(f Footprint, epoch uint64) bool {
	if epoch != p.Epoch && f.Kind != Local {
		return true
	}
	for k := range kinds {
		if k == Txn || !p.present.has(k) {
			continue
		}
		earlier := Footprint{Kind: k}
		if !p.spread.has(k) {
			earlier.Slots = p.first[k : k+1]
		}
		if Conflict(earlier, f) {
			return true
		}
	}
	return slices.ContainsFunc(p.txns, func(t txn) bool { return Conflict(Footprint{Txn, t.slots}, f) })
}

// TxnsDelay reports whether the transaction with that tag, which may be a retry, must wait for other transactions.
func (p *Pipeline) TxnsDelay(tag uint32, slots []uint16) bool {
	for _, t := range p.txns {
		if t.tag == tag {
			return false // the later ones were checked against it
		}
		if Conflict(Footprint{Txn, t.slots}, Footprint{Txn, slots}) {
			return true
		}
	}
	return len(p.txns) >= maxTxns
}
