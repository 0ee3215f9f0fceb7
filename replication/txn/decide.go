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
type query struct {
	from     ring.NodeID
	id       ID
	txn      *Txn // may be nil if vote has an outcome
	fromSlot uint16
	vote     vote // the status that the querying slot knows

	responseKind MessageKind
	status       Status // status to respond with; Unknown until it is determined
	index        uint64 // log index that must be replicated before the response
}

// retained is an outcome that other slots may still query.
type retained struct {
	txn       *Txn
	committed bool
	index     uint64 // log index of the outcome
	votes     *votes
	next      time.Duration
}

func (r *retained) status() Status {
	if r.committed {
		return Committed
	}
	return Aborted
}

func (s *slot) hasWork() bool { return s.inDoubt != nil || len(s.queries)+len(s.due)+len(s.queue) > 0 }

// processSlot makes all possible progress in a slot: it votes, decides, answers queries and grants the lock.
func (sm *StateMachine) processSlot(s *slot) {
	if p := s.inDoubt; p != nil {
		if !p.replicated && p.index <= sm.opt.Store.ReplicatedIndex(s.number) {
			p.replicated = true
			sm.sendVote(s, p, Prepared)
		}
		sm.resolve(s)
	}
	if p := s.inDoubt; p != nil && sm.now >= p.next {
		p.querying, p.next = true, sm.now+sm.resendInterval()
		sm.queryAll(s, p.votes)
	}
	sm.answerQueries(s)
	s.due = slices.DeleteFunc(s.due, func(k *retained) bool { return s.retained.get(k.txn.ID) != k || sm.propagate(s, k) })
	sm.grantNext(s)
}

// sendStatus sends a MsgQuery or MsgStatus on behalf of s to the slot at an index of t.Locks.
func (sm *StateMachine) sendStatus(s *slot, t *Txn, index int, kind MessageKind, status Status) {
	m := Message{Kind: kind, Slot: t.Locks[index].Slot, Source: SlotLock{Slot: s.number, Term: s.term}, ID: t.ID, Status: status}
	if kind == MsgQuery && sm.queryNeedsTxn(status) {
		m.Txn = t
	}
	sm.send(m)
}

// queryNeedsTxn reports whether a MsgQuery with that status must carry the Txn, which may be long.
func (sm *StateMachine) queryNeedsTxn(status Status) bool {
	return status != AllSettled && (status != Committed || !sm.oneRound())
}

// sendVote reports a status to the coordinator's slot, which needs no vote from itself.
func (sm *StateMachine) sendVote(s *slot, p *branch, status Status) {
	if p.lockIndex > 0 {
		sm.sendStatus(s, p.txn, 0, MsgStatus, status)
	}
}

// resolve commits or aborts the slot's prepare record if the votes suffice.
func (sm *StateMachine) resolve(s *slot) {
	p := s.inDoubt
	if p == nil || !p.votes.decisive() {
		return
	}
	others := *p.votes.count(sm.m)
	others.add(p.votes.answers[p.lockIndex], -1)
	othersPrepared := others.prepared == len(p.votes.answers)-1 && others.minEpoch <= sm.m.Epoch
	switch {
	case others.committed:
		sm.commit(s, p)
	case others.aborted > 0:
		sm.abort(s, p)
	case othersPrepared && (p.replicated || p.index <= sm.opt.Store.ReplicatedIndex(s.number)):
		sm.commit(s, p)
	}
}

func (sm *StateMachine) commit(s *slot, p *branch) {
	s.inDoubt, s.lockedBy = nil, nil
	if !p.replicated { // the coordinator's slot may still wait for this vote
		sm.sendVote(s, p, Committed)
	}
	s.commandsTurn = sm.opt.Store.Commit(s.number, p.txn)
	sm.retain(s, p.txn, true, sm.opt.Store.Append(s.number, Entry{Kind: EntryCommit, Txn: p.txn}))
}

func (sm *StateMachine) abort(s *slot, p *branch) {
	s.inDoubt, s.lockedBy = nil, nil
	sm.opt.Store.Rollback(s.number)
	sm.retain(s, p.txn, false, sm.opt.Store.Append(s.number, Entry{Kind: EntryAbort, Txn: p.txn, Undo: true}))
}

// retain stores an outcome. The coordinator's slot announces a commit at once, and every slot announces an abort.
func (sm *StateMachine) retain(s *slot, t *Txn, committed bool, at uint64) *retained {
	v := sm.votesOf(t, s.number)
	k := &v.inline.retained
	if k.txn != nil {
		k = new(retained)
	}
	*k = retained{txn: t, committed: committed, index: at, votes: v, next: sm.now}
	isCoordinator := t.coordLock().Slot == s.number
	if committed && !isCoordinator {
		k.next += sm.linger()
	}
	s.retained.put(t.ID, k)
	s.due = append(s.due, k)
	sm.markDirty(s.number)
	if isCoordinator {
		sm.onDecided(t, committed)
	}
	return k
}

// propagate announces an outcome, and forgets it once all slots are settled. It returns false if it must be called
// again after the next acknowledgement from the replicas.
func (sm *StateMachine) propagate(s *slot, k *retained) (done bool) {
	if sm.now >= k.next {
		k.next = sm.now + sm.linger() // cleanup is not urgent
		sm.announce(s, k.votes, k.status())
	}
	if k.votes.unsettled > 0 {
		return true
	}
	if k.index > sm.opt.Store.ReplicatedIndex(s.number) {
		return false
	}
	if k.txn.coordLock().Slot == s.number {
		for i, p := range k.txn.Locks {
			if p.Slot != s.number {
				sm.sendStatus(s, k.txn, i, MsgQuery, AllSettled)
			}
		}
	}
	sm.forget(s, k)
	return true
}

func (sm *StateMachine) forget(s *slot, k *retained) {
	s.retained.delete(k.txn.ID)
	sm.releaseVotes(k.votes, s.number)
	sm.opt.Store.Append(s.number, Entry{Kind: EntryForget, Txn: k.txn})
}

func (sm *StateMachine) handleQuery(s *slot, m *Message) {
	if m.Status == AllSettled {
		if k := s.retained.get(m.ID); k != nil {
			sm.forget(s, k)
			sm.markDirty(s.number)
		}
		return
	}
	s.queries = slices.DeleteFunc(s.queries, func(a query) bool { return a.responseKind == MsgStatus && a.id == m.ID && a.fromSlot == m.Source.Slot })
	s.queries = append(s.queries, query{from: m.From, id: m.ID, txn: m.Txn, fromSlot: m.Source.Slot, vote: vote{m.Status, m.Epoch, m.Source.Term}, responseKind: MsgStatus})
	sm.markDirty(s.number)
}

// answerQueries responds to the queries whose status is known and replicated.
func (sm *StateMachine) answerQueries(s *slot) {
	left := s.queries[:0]
	for _, a := range s.queries {
		if a.responseKind == MsgStatus && a.status == Unknown {
			a.status, a.index = sm.status(s, &a)
		}
		switch {
		case a.responseKind == MsgStatus && a.status == Unknown, a.index > sm.opt.Store.ReplicatedIndex(s.number):
			left = append(left, a)
		case a.responseKind != MsgStatus:
			sm.send(Message{Kind: a.responseKind, To: a.from, ID: a.id, Slot: s.number})
		default:
			sm.send(Message{Kind: a.responseKind, To: a.from, ID: a.id, Slot: a.fromSlot, Source: SlotLock{Slot: s.number, Term: s.term}, Status: a.status})
		}
	}
	clear(s.queries[len(left):])
	s.queries = left
}

// status returns the slot's response to a query, or Unknown if it must wait, and the log index that backs it.
func (sm *StateMachine) status(s *slot, a *query) (Status, uint64) {
	t, hasOutcome := a.txn, a.vote.status != Unknown
	if s.lockedBy != nil && s.lockedBy.id == a.id && s.lockedBy.txn == nil {
		sm.unlock(s, a.id) // ensures that the slot can never prepare
	}
	if s.isInDoubt(a.id) {
		p := s.inDoubt
		if !hasOutcome {
			return Prepared, p.index
		}
		sm.recordVote(p.votes, p.votes.txn.index(a.fromSlot), a.vote)
		if sm.resolve(s); s.inDoubt != nil {
			return Unknown, 0
		}
	}
	k := s.retained.get(a.id)
	switch {
	case hasOutcome && k != nil:
		return Settled, k.index
	case hasOutcome:
		return Settled, sm.opt.Store.LastIndex(s.number)
	case k != nil:
		return k.status(), k.index
	case s.resetTerm > t.Locks[t.index(s.number)].Term:
		return Prepared, sm.opt.Store.LastIndex(s.number) // the slot's data was lost, which counts as prepared
	}
	k = sm.retain(s, t, false, sm.opt.Store.Append(s.number, Entry{Kind: EntryAbort, Txn: t}))
	return Aborted, k.index
}

func (sm *StateMachine) handleStatus(s *slot, m *Message) {
	v := sm.votes[m.ID]
	if v == nil {
		if r := sm.coordinators[m.ID]; r != nil {
			r.shortcuts.keepVote(m)
		}
		return
	}
	index := v.txn.index(m.Source.Slot)
	if m.Status == Settled {
		sm.settle(v, index)
		return
	}
	sm.recordVote(v, index, vote{m.Status, m.Epoch, m.Source.Term})
	fromOtherSlot := index >= 0 && m.Source.Slot != s.number
	// Send the outcome to the voter, unless a broadcast is due anyway.
	if k := s.retained.get(m.ID); k != nil && fromOtherSlot && !sm.broadcastDue(k) {
		sm.sendStatus(s, k.txn, index, MsgQuery, k.status())
	}
	sm.markDirty(s.number)
}

func (sm *StateMachine) broadcastDue(k *retained) bool {
	return sm.now >= k.next && sm.now >= k.votes.nextAnnounce
}
