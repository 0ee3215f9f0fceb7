package replication

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// simTxn is one slot's share of a simulated transaction. Its outcome is random but the same for all nodes, and it
// commits only once its prepare record is replicated.

type simTxn struct {
	at       *testNode
	life     uint64
	term     uint64
	w        *simWrite // nil if inherited from a former primary
	token    string
	txn      *txn.Txn
	effects  []byte
	prepared bool
	waits    map[*testLink]awaitedAck
	before   [16]map[string][]string
}

func (p *Positions) isHeld(slot uint16) bool {
	return p.slots[slot].txnState != nil && p.slots[slot].txnState.withholding
}

func copyOf(dbs [16]map[string][]string) (out [16]map[string][]string) {
	for db, d := range dbs {
		out[db] = maps.Clone(d)
		for key, v := range out[db] {
			out[db][key] = slices.Clone(v)
		}
	}
	return out
}

// begin runs a write as a transaction.
func (s *sim) begin(n *testNode, w *simWrite, token string) {
	s.begun++
	t := &txn.Txn{ID: txn.ID{Origin: 1, Number: s.begun}, Request: w.id, Reply: []byte(token)}
	t.Locks = []txn.SlotLock{{Slot: w.slot}, {Slot: w.slot ^ 1}}
	p := &simTxn{at: n, life: n.incarnation, term: s.m.Slots[w.slot].Epoch, w: w, token: token, txn: t, before: copyOf(n.ks.at(w.slot).dbs)}
	s.txns[w.slot] = p
	s.write(n, w, token, p)
}

// inherit makes a new primary take over the in-doubt record in its tail.
func (s *sim) inherit(n *testNode, slot uint16, state txn.SlotState) {
	if len(state.Tail) == 0 {
		return
	}
	p := &simTxn{at: n, life: n.incarnation, term: n.m.Slots[slot].Epoch, txn: state.Tail[0].Txn, prepared: true, before: copyOf(n.ks.at(slot).dbs)}
	p.token = string(p.txn.Reply)
	s.inherited++
	for _, e := range state.Tail {
		err := EachEffect(e.Data, func(db int, args [][]byte, _ writeid.ID, _ []byte) error { return n.ks.Apply(slot, db, args, false) })
		if err != nil {
			s.t.Fatal(err)
		}
	}
	s.txns[slot] = p
	if s.r.IntN(2) == 0 { // a server locks such a slot
		n.pos.Withhold(slot)
	}
}

// stepTxn advances the slot's transaction.
func (s *sim) stepTxn(slot uint16) {
	p := s.txns[slot]
	switch {
	case p == nil || s.r.IntN(4) > 0:
	case !s.leads(slot, p):
		// The node was deposed. Its successor has either the whole prepare record or nothing.
	case p.prepared:
		switch k := s.r.IntN(8); {
		case k < 2:
			s.resolveTxn(slot, p)
		case k == 2 && !s.healing:
			s.failOver(slot)
		}
	case s.r.IntN(3) == 0:
		s.undo(slot, p)
		p.at.ks.Lock(slot)
		p.at.pos.Release(slot)
		p.at.ks.Unlock(slot)
		s.free(slot, p)
	default:
		p.prepared, p.waits = true, p.at.appendEntry(slot, txn.Entry{Kind: txn.EntryPrepare, Txn: p.txn, Data: p.effects})
	}
}

// failOver gives a slot to a replica that is in sync, while the old primary has no lease.
func (s *sim) failOver(slot uint16) {
	at := &s.m.Slots[slot]
	for _, i := range at.Copies() {
		if at.IsInSync(i) {
			p := s.m.ID(at.Primary)
			s.commit(ring.SetSlots{Slots: one(slot), From: p, Primary: s.m.ID(i), Add: []ring.NodeID{p}})
			s.started[p] = s.m.Epoch
			return
		}
	}
}

// leads reports whether the transaction's node is still the slot's primary.
func (s *sim) leads(slot uint16, p *simTxn) bool {
	return s.serves(p.at, slot) && p.life == p.at.incarnation && p.term == s.m.Slots[slot].Epoch
}

// resolveTxn applies a transaction's outcome, choosing one if it has none yet.
func (s *sim) resolveTxn(slot uint16, p *simTxn) {
	committed, known := s.decided[p.txn.ID]
	if !known {
		committed = s.r.IntN(4) > 0
		if p.waits == nil {
			p.waits = p.at.waits(slot)
		}
		if committed && !released(p.waits) {
			return
		}
		s.decided[p.txn.ID] = committed
	}
	kind := txn.EntryCommit
	if committed {
		p.at.req.Record(p.txn.Request, slot, p.txn.Reply)
		s.acked[slot][p.token] = true
		delete(s.writes, p.txn.Request.Number)
	} else {
		kind = txn.EntryAbort
		s.undo(slot, p)
	}
	p.at.appendEntry(slot, txn.Entry{Kind: kind, Txn: p.txn, Undo: !committed})
	s.free(slot, p)
	if s.r.IntN(2) == 0 {
		p.at.appendEntry(slot, txn.Entry{Kind: txn.EntryForget, Txn: p.txn})
	}
}

func (s *sim) undo(slot uint16, p *simTxn) { p.at.ks.at(slot).dbs = p.before }

func (s *sim) free(slot uint16, p *simTxn) {
	delete(s.txns, slot)
	for _, l := range p.at.out {
		l.s.ResumeSync(slot)
	}
}

// tail returns the tokens of committed transactions that a replica still buffers.
func (s *sim) tail(n *testNode, slot uint16) (tokens []string) {
	if t := n.pos.slots[slot].txnState; t != nil && !t.primary {
		for _, e := range t.Tail {
			if e.Kind == txn.EntryPrepare && s.decided[e.Txn.ID] {
				tokens = append(tokens, string(e.Txn.Reply))
			}
		}
	}
	return tokens
}

// finish tries to end the slot's transaction, and returns 1 if it remained, and otherwise 0.
func (s *sim) finish(slot uint16) int {
	for range 50 {
		s.stepTxn(slot)
	}
	p := s.txns[slot]
	if p == nil {
		return 0
	}
	if !s.leads(slot, p) { // the transaction was lost with its node
		delete(s.txns, slot)
	}
	return 1
}
