package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Deciding the outcome.
//
// A transaction is committed if each of its slots has its prepare record on the primary and all in-sync replicas. No
// failover can then remove a record, so all slots reach the same outcome. Normally, participants report Prepared to the
// coordinator's slot, which announces the commit. After a failover, or if the coordinator is silent, each slot in doubt
// queries all others.
//
// A slot without the record answers Aborted. It cannot prepare later, because only the primary that locked the slot
// can, and that primary has released the lock.
//
// A slot that has since lost its primary and all replicas counts as prepared, because its data is gone either way. But
// an earlier Aborted from that slot may still be in flight. So a vote counts only if its sender's map had every term of
// the transaction's slots known to this node or to any voter. All surviving voters then know of the loss, and ignore
// the stale vote.

// query is a request whose response waits for an outcome or for replication.
type ask struct {
	from ring.NodeID
	id   ID
	txn  *Txn // nil for MsgValidate
	by   uint16
	said answer // the status that the querying slot knows

	back  MessageKind
	stand Stand  // status to respond with; Unknown until it is determined
	at    uint64 // log index that must be replicated before the response
}

// retained is an outcome that other slots may still query.
type kept struct {
	txn    *Txn
	exists bool
	at     uint64 // log index of the outcome
	votes  *votes
	next   time.Duration
}

func (k *kept) stand() Stand {
	if k.exists {
		return DoesSo
	}
	return DoesNot
}

func (s *slot) hasWork() bool { return len(s.parts)+len(s.asks)+len(s.due)+len(s.queue) > 0 }

// processSlot makes all possible progress in a slot: it votes, decides, answers queries and grants the lock.
func (n *StateMachine) look(s *slot) {
	for len(s.parts) > 0 {
		p, left := s.parts[0], len(s.parts)
		if !p.said && p.at <= n.opt.Store.Safe(s.number) {
			p.said = true
			n.tell(s, p.txn, 0, Answer, HasPart)
		}
		if n.resolve(s, p); len(s.parts) == left {
			break
		}
	}
	for _, p := range s.parts {
		if p.asking = p.asking || n.now >= p.next; p.asking && n.now >= p.next {
			p.next = n.now + n.again()
			n.askAll(s, p.votes)
		}
	}
	n.answerAsks(s)
	s.due = slices.DeleteFunc(s.due, func(k *kept) bool { return s.kept.get(k.txn.ID) != k || n.close(s, k) })
	n.grantNext(s)
}

// sendStatus sends a MsgQuery or MsgStatus on behalf of s to the slot at an index of t.Locks.
func (n *StateMachine) tell(s *slot, t *Txn, place int, kind MessageKind, stand Stand) {
	m := Message{Kind: kind, Slot: t.Places[place].Slot, By: Place{Slot: s.number, Term: s.term}, ID: t.ID, Stand: stand}
	if kind == Ask && stand != Everyone { // only these need the descriptor, which may be long
		m.Txn = t
	}
	n.send(m)
}

// resolve commits or aborts p if the votes suffice.
func (n *StateMachine) resolve(s *slot, p *part) {
	if !p.votes.decisive() {
		return
	}
	first := p == s.parts[0] // records must commit in log order
	c := p.votes.count(n.m)
	have, not := c.without(p.votes.answers[p.own])
	switch {
	case c.exists:
		if first {
			n.exists(s)
		}
	case not > 0:
		n.never(s, s.find(p.id))
	case first && have == len(p.votes.answers)-1 && c.need <= n.m.Epoch && p.at <= n.opt.Store.Safe(s.number):
		n.exists(s)
	}
}

// commit commits the slot's oldest prepare record.
func (n *StateMachine) exists(s *slot) {
	p := s.parts[0]
	s.parts = slices.Delete(s.parts, 0, 1)
	if s.by == p {
		s.by = nil
	}
	if !p.said && p.own > 0 { // the coordinator's slot may still wait for this vote
		n.tell(s, p.txn, 0, Answer, DoesSo)
	}
	n.opt.Store.Done(s.number, p.mark, p.txn)
	n.keep(s, p.txn, true, n.log(s, Entry{Kind: Exists, Txn: p.txn}))
}

// abort rolls back the prepare record at an index, and everything after it in the slot.
func (n *StateMachine) never(s *slot, at int) {
	dropped := slices.Clone(s.parts[at:])
	s.parts = s.parts[:at]
	n.opt.Store.Undo(s.number, dropped[0].mark)
	end := n.log(s, Entry{Kind: Never, Txn: dropped[0].txn, Undo: true})
	for _, p := range dropped {
		if s.by == p {
			s.by = nil
		}
		n.keep(s, p.txn, false, end)
	}
}

// retain stores an outcome. The coordinator's slot announces a commit at once, and every slot announces an abort.
func (n *StateMachine) keep(s *slot, t *Txn, exists bool, at uint64) *kept {
	v := n.votesOf(t, s.number)
	k := &v.room.kept
	if k.txn != nil {
		k = new(kept)
	}
	*k = kept{txn: t, exists: exists, at: at, votes: v, next: n.now}
	home := t.home().Slot == s.number
	if exists && !home {
		k.next += n.linger()
	}
	s.kept.put(t.ID, k)
	s.due = append(s.due, k)
	n.touch(s.number)
	if home {
		n.ended(t, exists)
	}
	return k
}

// propagate announces an outcome, and forgets it once all slots are settled. It returns false if it must be called
// again after the next acknowledgement from the replicas.
func (n *StateMachine) close(s *slot, k *kept) (done bool) {
	if n.now >= k.next {
		k.next = n.now + n.linger() // cleanup is not urgent
		n.tellAll(s, k.votes, k.stand())
	}
	if k.votes.open > 0 {
		return true
	}
	if k.at > n.opt.Store.Safe(s.number) {
		return false
	}
	if k.txn.home().Slot == s.number {
		for i, p := range k.txn.Places {
			if p.Slot != s.number {
				n.tell(s, k.txn, i, Ask, Everyone)
			}
		}
	}
	n.forget(s, k)
	return true
}

func (n *StateMachine) forget(s *slot, k *kept) {
	s.kept.delete(k.txn.ID)
	n.letGo(k.votes, s.number)
	n.opt.Store.Append(s.number, Entry{Kind: Forget, Txn: k.txn})
}

func (n *StateMachine) ask(s *slot, m *Message) {
	if m.Stand == Everyone {
		if k := s.kept.get(m.ID); k != nil {
			n.forget(s, k)
			n.touch(s.number)
		}
		return
	}
	s.asks = slices.DeleteFunc(s.asks, func(a ask) bool { return a.txn != nil && a.id == m.Txn.ID && a.by == m.By.Slot })
	s.asks = append(s.asks, ask{from: m.From, id: m.Txn.ID, txn: m.Txn, by: m.By.Slot, said: answer{m.Stand, m.Epoch, m.By.Term}, back: Answer})
	n.touch(s.number)
}

// answerQueries responds to the queries whose status is known and replicated.
func (n *StateMachine) answerAsks(s *slot) {
	left := s.asks[:0]
	for _, a := range s.asks {
		if a.txn != nil && a.stand == Unknown {
			a.stand, a.at = n.stand(s, &a)
		}
		switch {
		case a.txn != nil && a.stand == Unknown, a.at > n.opt.Store.Safe(s.number):
			left = append(left, a)
		case a.txn == nil:
			n.send(Message{Kind: a.back, To: a.from, ID: a.id, Slot: s.number})
		default:
			n.send(Message{Kind: a.back, To: a.from, ID: a.id, Slot: a.by, By: Place{Slot: s.number, Term: s.term}, Stand: a.stand})
		}
	}
	clear(s.asks[len(left):])
	s.asks = left
}

// status returns the slot's response to a query, or Unknown if it must wait, and the log index that backs it.
func (n *StateMachine) stand(s *slot, a *ask) (Stand, uint64) {
	t, news := a.txn, a.said.stand != Unknown
	if s.by != nil && s.by.id == t.ID && s.by.txn == nil {
		n.drop(s, t.ID) // ensures that the slot can never prepare
	}
	if i := s.find(t.ID); i >= 0 {
		p := s.parts[i]
		if news {
			n.hearOf(p.votes, p.votes.txn.index(a.by), a.said)
			if s.find(t.ID) >= 0 {
				n.resolve(s, p)
			}
		} else if i == 0 {
			return HasPart, p.at
		}
		if s.find(t.ID) >= 0 {
			return Unknown, 0
		}
	}
	k := s.kept.get(t.ID)
	switch {
	case news && k != nil:
		return Settled, k.at
	case news:
		return Settled, n.opt.Store.End(s.number)
	case k != nil:
		return k.stand(), k.at
	case s.born > t.Places[t.index(s.number)].Term:
		return HasPart, n.opt.Store.End(s.number) // the slot's data was lost, which counts as prepared
	}
	k = n.keep(s, t, false, n.log(s, Entry{Kind: Never, Txn: t}))
	return DoesNot, k.at
}

func (n *StateMachine) answered(s *slot, m *Message) {
	v := n.votes[m.ID]
	if v == nil {
		return
	}
	place := v.txn.index(m.By.Slot)
	if m.Stand == Settled {
		n.settle(v, place)
		return
	}
	n.hearOf(v, place, answer{m.Stand, m.Epoch, m.By.Term})
	// Send the outcome to the voter, unless a broadcast is due anyway.
	if k := s.kept.get(m.ID); k != nil && place >= 0 && m.By.Slot != s.number && (n.now < k.next || n.now < k.votes.tellNext) {
		n.tell(s, k.txn, place, Ask, k.stand())
	}
	n.touch(s.number)
}
