package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// How it is decided whether a transaction exists.
//
// It does if each of its slots has its part, at the primary and at all replicas that are in sync. Then no death can take a
// part away, and every slot comes to the same answer. As a rule, the owners tell the slot of the home that their parts are
// safe, and it tells them that the transaction exists. If a slot has got another primary, or the home is silent, each slot
// with an undecided part asks all others.
//
// A slot without the part answers that it does not have it. It can't get it later, because only the primary that has
// reserved the slot can make the part, and it has given the slot back. So the transaction never exists.
//
// A slot that has lost all its copies since can't tell. It counts as having its part: what it had is gone in any case. But
// before it was lost, it may have told somebody that it has no part, and that word may still be on its way. So an answer
// counts only if it was given by a map that has every change of the transaction's slots that the asker, or anybody who
// answered, knows of. Then everybody who answers for a slot that lives knows that the other one is lost, and takes no old word
// of it.

// ask is a question that waits for an answer, or the answer for replicas.
type ask struct {
	from ring.NodeID
	id   ID
	txn  *Txn   // nil: it is a Check
	by   uint16 // the slot that asks
	said answer // what that slot knows

	back  MessageKind // of the answer
	stand Stand       // of an Answer; Unknown: that is not clear yet
	at    uint64      // end of the log that has to be safe first
}

// kept is an outcome that somebody may still ask for.
type kept struct {
	txn    *Txn
	exists bool
	at     uint64 // end of the log that has it
	votes  *votes
	next   time.Duration
}

func (k *kept) stand() Stand {
	if k.exists {
		return DoesSo
	}
	return DoesNot
}

// hasWork reports whether there may be anything for look to do.
func (s *slot) hasWork() bool { return len(s.parts)+len(s.asks)+len(s.due)+len(s.queue) > 0 }

// look does what can be done in a slot now.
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

// tell sends the slot at a place of a transaction a question or an answer of the slot s.
func (n *StateMachine) tell(s *slot, t *Txn, place int, kind MessageKind, stand Stand) {
	m := Message{Kind: kind, Slot: t.Places[place].Slot, By: Place{Slot: s.number, Term: s.term}, ID: t.ID, Stand: stand}
	if kind == Ask && stand != Everyone { // the others mean nothing to a slot that does not know the transaction, which may be long
		m.Txn = t
	}
	n.send(m)
}

// resolve decides about a part, if that is possible.
func (n *StateMachine) resolve(s *slot, p *part) {
	if !p.votes.decisive() {
		return
	}
	first := p == s.parts[0] // what comes before it in the slot exists as well, and has to be first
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

// exists ends the first part of a slot, whose transaction exists.
func (n *StateMachine) exists(s *slot) {
	p := s.parts[0]
	s.parts = slices.Delete(s.parts, 0, 1)
	if s.by == p {
		s.by = nil
	}
	if !p.said && p.own > 0 { // the slot of the home may still wait for this one
		n.tell(s, p.txn, 0, Answer, DoesSo)
	}
	n.opt.Store.Done(s.number, p.mark, p.txn)
	n.keep(s, p.txn, true, n.log(s, Entry{Kind: Exists, Txn: p.txn}))
}

// never undoes a part and all that followed it in the slot.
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

// keep remembers an outcome. The slot of the home tells all others of it, and every slot tells them that there is nothing.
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

// close tells the other slots of an outcome, and forgets it when all of them know it. It answers false if it has to be called again when the replicas have more.
func (n *StateMachine) close(s *slot, k *kept) (done bool) {
	if n.now >= k.next {
		k.next = n.now + n.linger() // nobody is in a hurry to forget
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

// ask takes a question.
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

// answerAsks answers what can be answered now.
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

// stand answers how a transaction stands here, and the end of the log that says so. Unknown: that is not clear yet.
func (n *StateMachine) stand(s *slot, a *ask) (Stand, uint64) {
	t, news := a.txn, a.said.stand != Unknown
	if s.by != nil && s.by.id == t.ID && s.by.txn == nil {
		n.drop(s, t.ID) // from now on the slot can't get a part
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
		return HasPart, n.opt.Store.End(s.number) // it is lost, and its log says so
	}
	k = n.keep(s, t, false, n.log(s, Entry{Kind: Never, Txn: t}))
	return DoesNot, k.at
}

// answered takes an answer.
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
	if k := s.kept.get(m.ID); k != nil && place >= 0 && m.By.Slot != s.number && (n.now < k.next || n.now < k.votes.tellNext) { // else all are told in a moment
		n.tell(s, k.txn, place, Ask, k.stand())
	}
	n.touch(s.number)
}
