package replication

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// change runs a command inside a transaction, and returns its encoded effects.
func (n *testNode) change(slot uint16, db int, w ...string) (effects []byte) {
	n.ks.Lock(slot)
	defer n.ks.Unlock(slot)
	for _, e := range n.ks.effects(slot, db, false, w...) {
		if n.pos.Next(slot, n.m.Slots[slot].Epoch) != Withheld {
			panic("the effects of a transaction are sent")
		}
		effects = AppendEffect(effects, slot, db, words(e...), writeid.ID{}, nil)
	}
	return effects
}

func (n *testNode) hold(slot uint16) {
	n.ks.Lock(slot)
	defer n.ks.Unlock(slot)
	n.pos.Withhold(slot)
}

// appendEntry logs an entry, and returns the acknowledgements that a reply would need.
func (n *testNode) appendEntry(slot uint16, e txn.Entry) map[*testLink]awaitedAck {
	n.ks.Lock(slot)
	defer n.ks.Unlock(slot)
	_, applied := n.pos.Append(slot, n.m.Slots[slot].Epoch, e)
	for _, l := range n.out {
		l.s.AppendEntry(slot, &e, applied)
		l.s.ResumeSync(slot)
	}
	return n.waits(slot)
}

func transaction(number uint64, slots ...uint16) *txn.Txn {
	t := &txn.Txn{ID: txn.ID{Origin: 5, Number: number}, Request: writeid.ID{Origin: 9, Number: number, Low: 1}, Reply: fmt.Appendf(nil, "+%d", number)}
	for _, slot := range slots {
		t.Locks = append(t.Locks, txn.SlotLock{Slot: slot, Term: 1, Grant: number})
	}
	return t
}

// prepareMove prepares a transaction that moves an element from slot 7 to slot 8.
func prepareMove(p *testNode, number uint64) (t *txn.Txn, waits map[*testLink]awaitedAck) {
	t = transaction(number, 7, 8)
	p.hold(7)
	p.hold(8)
	from, to := p.change(7, 0, "LREM", "src", "x"), p.change(8, 0, "RPUSH", "dst", "x")
	p.appendEntry(7, txn.Entry{Kind: txn.EntryPrepare, Txn: t, Data: from})
	return t, p.appendEntry(8, txn.Entry{Kind: txn.EntryPrepare, Txn: t, Data: to})
}

// redo applies what a new primary has found in the tails of its slots.
func redo(t *testing.T, n *testNode, slot uint16, state txn.SlotState) {
	t.Helper()
	for _, e := range state.Tail {
		err := EachEffect(e.Data, func(db int, args [][]byte, _ writeid.ID, _ []byte) error {
			var w []string
			for _, a := range args {
				w = append(w, string(a))
			}
			return n.ks.at(slot).apply(db, w)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Wherever the stream ends when the primary dies, the promoted replica commits all of a transaction or none.
func TestCutWithinTransaction(t *testing.T) {
	outcomes := map[bool]int{}
	for frames := 0; ; frames++ {
		c, p, r, l := pair(t, 7, 8)
		p.run(7, 0, writeid.ID{}, "RPUSH", "src", "x")
		p.run(8, 0, writeid.ID{}, "RPUSH", "dst", "y")
		c.settle()
		tx, _ := prepareMove(p, 1)
		p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
		p.appendEntry(8, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
		c.take(l, 1<<20)
		for range frames {
			c.deliver(l, FrameSize(l.down))
		}
		through := len(l.down) == 0
		if got := r.ks.text(7) + r.ks.text(8); strings.Count(got, "x") > 1 {
			t.Fatalf("after %d frames, the replica has the element twice: %s", frames, got)
		}
		c.stop(p)
		c.commit(
			ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id},
			ring.SetSlots{Slots: one(8), From: p.id, Primary: r.id},
		)
		states := map[uint16]txn.SlotState{}
		c.gained = func(_ *testNode, slot uint16, state txn.SlotState) { states[slot] = state }
		c.adopt(r)
		parts := 0
		for slot, state := range states {
			if state.Outcomes.Get(tx.ID).Committed || len(state.Tail) == 1 && state.Tail[0].Txn.ID == tx.ID {
				parts++
			}
			if !r.pos.Busy(slot) && len(state.Tail) > 0 {
				t.Fatalf("slot %d is served with an in-doubt record", slot)
			}
		}
		committed := parts == 2
		outcomes[committed]++
		for slot, state := range states {
			if len(state.Tail) == 0 {
				continue
			}
			if committed {
				redo(t, r, slot, state)
				r.appendEntry(slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
			} else {
				r.appendEntry(slot, txn.Entry{Kind: txn.EntryAbort, Txn: tx, Undo: true})
			}
			if r.pos.Busy(slot) {
				t.Fatalf("slot %d has something in doubt still", slot)
			}
		}
		want := "0 src=x\n0 dst=y\n"
		if committed {
			want = "0 dst=y,x\n"
		}
		if got := r.ks.text(7) + r.ks.text(8); got != want {
			t.Fatalf("cut after %d frames, committed: %v\n%s", frames, committed, got)
		}
		if through {
			break
		}
	}
	if outcomes[true] < 3 || outcomes[false] < 3 {
		t.Errorf("it was whole %d times, and absent %d times", outcomes[true], outcomes[false])
	}
}

// A replica buffers the effects after an in-doubt prepare record, and serves no reads meanwhile.
func TestTail(t *testing.T) {
	for _, committed := range []bool{true, false} {
		t.Run(fmt.Sprint("exists=", committed), func(t *testing.T) {
			c, p, r, l := pair(t, 7, 8)
			p.run(7, 0, writeid.ID{}, "RPUSH", "src", "x")
			c.settle()
			before := p.ks.text(7)
			tx, waits := prepareMove(p, 1)
			later := writeid.ID{Origin: 3, Number: 1, Low: 1}
			p.run(7, 0, later, "SET", "k", "later")
			c.settle()
			if r.ks.text(7) != before || r.ks.text(8) != "" || !released(waits) {
				t.Fatalf("an in-doubt record is applied, or not acknowledged: %s", r.ks.text(7))
			}
			if r.pos.Following(7) != 0 || r.pos.Get(7) != p.pos.Get(7) {
				t.Fatalf("reads are answered; positions %v and %v", r.pos.Get(7), p.pos.Get(7))
			}
			if _, a := r.req.Lookup(later, 7); a != Unknown {
				t.Fatal("a request is known that may be rolled back")
			}
			// The positions still match after a stream reset.
			l.s.mu.stream++
			c.disconnect(l, false)
			c.settle()
			if !l.s.Live(7) {
				t.Fatal("replicas with the same in-doubt records are not equal")
			}
			if committed {
				p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
			} else {
				p.ks.at(7).dbs[0] = map[string][]string{"src": {"x"}}
				p.appendEntry(7, txn.Entry{Kind: txn.EntryAbort, Txn: tx, Undo: true})
			}
			c.settle()
			c.equal(7, p, r)
			if r.pos.Following(7) == 0 || p.pos.Busy(7) || r.pos.Busy(7) {
				t.Error("the slot does not go on")
			}
			for id, want := range map[writeid.ID]string{later: "+later", tx.Request: "+1"} {
				if reply, a := r.req.Lookup(id, 7); (a == Applied) != committed || committed && string(reply) != want {
					t.Errorf("request %v is answered %q, %v", id, reply, a)
				}
			}
			if got := r.pos.txn.tails.Load(); got <= 0 { // slot 8 is still in doubt
				t.Errorf("%d bytes are in tails", got)
			}
			p.appendEntry(8, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
			p.appendEntry(7, txn.Entry{Kind: txn.EntryForget, Txn: tx})
			p.appendEntry(8, txn.Entry{Kind: txn.EntryForget, Txn: tx})
			c.settle()
			if got := r.pos.txn.tails.Load(); got != 0 || !r.pos.NoTxnState(7) || !r.pos.NoTxnState(8) || !p.pos.NoTxnState(7) {
				t.Errorf("%d bytes are in tails", got)
			}
		})
	}
}

// A primary that is deposed during a transaction has uncommitted changes, and needs a full sync.
func TestDeposedPrimaryInTransaction(t *testing.T) {
	for _, prepared := range []bool{false, true} {
		c, p, r, _ := pair(t, 7, 8)
		p.run(7, 0, writeid.ID{}, "RPUSH", "src", "x")
		c.settle()
		if prepared {
			prepareMove(p, 1)
			c.settle()
		} else {
			p.hold(7)
			p.change(7, 0, "LREM", "src", "x")
		}
		if !p.pos.Get(7).same(r.pos.Get(7)) {
			t.Fatalf("positions %v and %v", p.pos.Get(7), r.pos.Get(7))
		}
		c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id, Add: []ring.NodeID{p.id}})
		c.gained = func(n *testNode, slot uint16, state txn.SlotState) { redo(t, n, slot, state) }
		c.adoptAll()
		if !p.pos.Get(7).Partial() {
			t.Errorf("saved: %v: its replica counts as equal", prepared)
		}
		if prepared {
			r.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: transaction(1, 7, 8)})
		}
		c.settle()
		c.equal(7, r, p)
	}
}

// A full sync, started or not, waits for the slot's transaction, and transfers the retained outcomes.
func TestSyncWaitsForTransaction(t *testing.T) {
	for _, walked := range []bool{false, true} {
		t.Run(fmt.Sprint("walked=", walked), func(t *testing.T) {
			c, p, r, l := pair(t, 7, 8)
			for i := range 60 {
				p.run(7, 0, writeid.ID{}, "RPUSH", fmt.Sprint("k", i), "v")
			}
			p.run(7, 0, writeid.ID{}, "RPUSH", "src", "x")
			never, old := transaction(1, 8, 7), transaction(2, 7, 8)
			p.appendEntry(7, txn.Entry{Kind: txn.EntryAbort, Txn: never})
			p.appendEntry(7, txn.Entry{Kind: txn.EntryPrepare, Txn: old})
			p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: old})
			c.settle()
			if !walked {
				p.hold(7)
				p.change(7, 0, "RPUSH", "k1", "w")
			}
			r.ks.Lock(7)
			r.pos.Set(7, Position{1, 1})
			r.ks.Unlock(7)
			c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
			c.disconnect(l, false)
			l.s.mu.stream++
			c.adoptAll()
			var part []byte
			if walked {
				for c.dial(p, l); !l.s.Syncing(7) || len(r.ks.at(7).dbs[0]) == 0; l.s.Sync(c.now, 1) {
					c.take(l, 1<<20)
					c.deliver(l, 1<<20)
					c.deliverBack(l, 1<<20)
				}
				p.hold(7)
				part = p.change(7, 0, "RPUSH", "k1", "w")
			}
			for range 5 {
				c.advance(testTimeout / 10)
				c.settle()
			}
			if st := l.s.State(); st.Live != 1 || l.s.Syncing(7) != walked || strings.Contains(r.ks.text(7), "w") {
				t.Fatalf("the sync does not wait: %+v", st)
			}
			if walked {
				tx := transaction(3, 7, 8)
				p.appendEntry(7, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: part})
				c.settle()
				if l.s.Live(7) {
					t.Fatal("the sync does not wait for the outcome")
				}
				p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
				p.appendEntry(7, txn.Entry{Kind: txn.EntryForget, Txn: tx})
			} else {
				p.ks.Lock(7)
				p.ks.at(7).dbs[0]["k1"] = []string{"v"}
				p.pos.Release(7)
				if !l.s.ResumeSync(7) {
					t.Error("nobody is told that the sync can begin")
				}
				p.ks.Unlock(7)
			}
			c.settle()
			c.equal(7, p, r)
			outcomes := r.pos.slots[7].txnState.Outcomes
			if outcomes.Len() != 2 || outcomes.Get(never.ID).Committed || !outcomes.Get(old.ID).Committed || len(outcomes.Get(old.ID).Txn.Locks) != 2 {
				t.Errorf("the new replica knows %v", outcomes)
			}
		})
	}
}

// A full sync that waits too long for a transaction is abandoned, so that other slots can sync.
func TestBlockedSyncIsAbandoned(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	for _, slot := range []uint16{7, 8} {
		for i := range 60 {
			p.run(slot, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), "v")
		}
		c.settle()
		r.ks.Lock(slot)
		r.pos.Set(slot, Position{1, 1})
		r.ks.Unlock(slot)
		c.commit(ring.SetSlots{Slots: one(slot), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	}
	c.disconnect(l, false)
	l.s.mu.stream++
	c.adoptAll()
	for c.dial(p, l); !l.s.Syncing(7) && !l.s.Syncing(8); l.s.Sync(c.now, 1) {
		c.take(l, 1<<20)
		c.deliver(l, 1<<20)
		c.deliverBack(l, 1<<20)
	}
	slot, other := uint16(7), uint16(8)
	if l.s.Syncing(8) {
		slot, other = other, slot
	}
	p.hold(slot)
	p.change(slot, 0, "SET", "k1", "w")
	for range 15 {
		c.settle()
		c.advance(testTimeout / 10)
	}
	if !l.s.Live(other) || l.s.Live(slot) {
		t.Fatalf("slot %d is synced: %v, slot %d: %v", other, l.s.Live(other), slot, l.s.Live(slot))
	}
	p.ks.Lock(slot)
	p.ks.at(slot).dbs[0]["k1"] = []string{"v"}
	p.pos.Release(slot)
	l.s.ResumeSync(slot)
	p.ks.Unlock(slot)
	c.settle()
	c.equal(slot, p, r)
}

// An older replica gets no transaction frames, but a full sync once the outcome is forgotten.
func TestOlderReplica(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	c.older = true
	tx, _ := prepareMove(p, 1)
	p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
	for l.s.Pending() > 0 {
		c.take(l, 1<<20)
		for p := l.down; len(p) > 0; p = p[FrameSize(p):] {
			if frameType(p[4]) > frameMap {
				t.Fatalf("an older replica gets %s", frameType(p[4]))
			}
		}
		c.deliver(l, len(l.down))
	}
	c.settle()
	if _, behind, _ := l.s.Report(); !behind.Has(7) || !behind.Has(8) {
		t.Fatal("replicas that lack a part count as equal")
	}
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	c.settle()
	if l.s.Live(7) {
		t.Fatal("a replica without the outcome counts as equal")
	}
	p.appendEntry(7, txn.Entry{Kind: txn.EntryForget, Txn: tx})
	c.settle()
	c.equal(7, p, r)
}

// A slot diverges if its tail would exceed the limit.
func TestTailsAreBounded(t *testing.T) {
	c, p, r, l := pair(t, 7, 8, 9)
	const spare = 10 // less than either prepare record
	r.pos.txn.tails.Store(maxTails - tailEntry - spare)
	prepareMove(p, 1)
	p.run(9, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	if l.s.Live(7) || l.s.Live(8) || !l.s.Live(9) {
		t.Error("the tail is longer than it may be")
	}
	if want := fmt.Sprint("7: ", errTails); !slices.Contains(r.ks.lost, want) {
		t.Errorf("lost: %q, not %q", r.ks.lost, want)
	}
	if got := r.pos.txn.tails.Load(); got != maxTails-tailEntry-spare {
		t.Errorf("%d bytes are left over", got-(maxTails-tailEntry-spare))
	}
}

// A replica refuses an inapplicable prepare record before acknowledging it.
func TestUnknownEffectInPrepareRecord(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	p.hold(7)
	data := AppendEffect(nil, 7, 0, words("NEWER", "k"), writeid.ID{}, nil)
	p.pos.Next(7, p.m.Slots[7].Epoch)
	waits := p.appendEntry(7, txn.Entry{Kind: txn.EntryPrepare, Txn: transaction(1, 7, 8), Data: data})
	c.settle()
	if released(waits) || l.s.Live(7) || !r.pos.Get(7).Partial() {
		t.Error("it is acknowledged")
	}
}

// A stream sends one descriptor for all slots of a transaction.
func TestDescriptorIsNotRepeated(t *testing.T) {
	slots := make([]uint16, 200)
	for i := range slots {
		slots[i] = uint16(i)
	}
	c, p, r, l := pair(t, slots...)
	tx, begin := transaction(1, slots...), l.s.End()
	for _, slot := range slots {
		p.appendEntry(slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx})
	}
	if sent := l.s.End() - begin; sent > 3000 {
		t.Errorf("%d bytes", sent)
	}
	c.settle()
	if a, b := r.pos.slots[0].txnState, r.pos.slots[199].txnState; a.Tail[0].Txn != b.Tail[0].Txn || len(a.Tail[0].Txn.Locks) != 200 {
		t.Error("each slot has a name of its own")
	}
}

// Replicas learn a slot's reset term, even if they sync in a later term.
func TestResetTermIsReplicated(t *testing.T) {
	c, r, p, _ := pair(t, 7)
	r.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	c.commit(ring.SetSlots{Slots: one(7), From: r.id, Primary: p.id, Force: true, Add: []ring.NodeID{r.id}})
	term := c.m.Slots[7].Epoch
	for range 2 {
		c.adoptAll()
		c.settle()
		if got := r.pos.txn.resetTerm[7]; got != term {
			t.Fatalf("the slot began in term %d, not %d", got, term)
		}
		c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: p.id}) // a term in which it is not fresh
		r.ks.Lock(7)
		r.pos.Set(7, Position{1, 1})
		r.pos.txn.resetTerm[7] = 0
		r.ks.Unlock(7)
		c.disconnect(p.out[r.id], false)
		p.out[r.id].s.mu.stream++
	}
}

func TestEachEffectRejectsBadInput(t *testing.T) {
	effect := AppendEffect(nil, 7, 0, words("SET", "k", "v"), writeid.ID{}, nil)
	none := func(int, [][]byte, writeid.ID, []byte) error { return nil }
	for _, data := range [][]byte{effect[:len(effect)-1], appendFrame(nil, framePing, 0, 0, 1), appendResyncMarker(nil, 7)} {
		if err := EachEffect(data, none); !errors.Is(err, ErrFrame) && !errors.Is(err, errEffectTooLong) {
			t.Errorf("%v of %x", err, data)
		}
	}
	if err := EachEffect(append(effect, effect...), none); err != nil {
		t.Error(err)
	}
}

func TestInDoubtBytes(t *testing.T) {
	const size = 64 << 10
	tx := new(txn.Txn)
	prepare, commit := txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: make([]byte, size)}, txn.Entry{Kind: txn.EntryCommit, Txn: tx}
	asPrimary := func(p *Positions) { p.Append(7, 1, prepare) }
	asReplica := func(p *Positions) { p.receive(7, prepare, nil) }
	for name, steps := range map[string][2]func(*Positions){
		"a primary commits":    {asPrimary, func(p *Positions) { p.Append(7, 1, commit) }},
		"a primary is demoted": {asPrimary, func(p *Positions) { p.Demote(7) }},
		"a replica commits":    {asReplica, func(p *Positions) { p.receive(7, commit, nil) }},
		"a replica is synced":  {asReplica, func(p *Positions) { p.dropTxnState(7) }},
	} {
		p := new(Positions)
		for i, want := range []int64{size, 0} {
			if steps[i](p); p.InDoubtBytes() != want {
				t.Errorf("%s: %d bytes after step %d", name, p.InDoubtBytes(), i)
			}
		}
	}
}
