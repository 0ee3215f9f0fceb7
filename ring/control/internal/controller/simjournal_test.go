package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// simJournals adds journals with appendfsync always to a simulation, so each acknowledged write is durable.
type simJournals struct {
	journals bool
	fenced   []ring.NodeID // Decision.Fenced
	terms    []uint64      // the term of each write, by its number minus one
}

// simDisk is a node's journal. It holds the node's data and heldAt, which the next process therefore takes over.
type simDisk struct {
	exists       bool
	incarnations []uint64
	damaged      bool
	seenMap      *ring.Map // the last map that the journal reflects, which gives the terms of the unwritten slots

	offer      *Offer // set while the process is restoring
	loadedAt   time.Duration
	startEpoch uint64        // the map's epoch when the process started
	failedAt   time.Duration // when the disk failed, or 0
}

// writable reports whether the node executes and replicates writes.
func (x *simNode) writable() bool { return x.on() && x.offer == nil && x.failedAt == 0 }

// newJournalSim returns a settled cluster with appendonly.
func newJournalSim(replicas int, specs ...string) (*sim, error) {
	s, err := newSim(replicas, specs...)
	if err != nil {
		return nil, err
	}
	s.journals, s.Flags = true, map[string]string{AppendOnlySetting: "yes"}
	slots := s.slots
	s.slots = nil // spread the slots before they have keys
	if err := s.settle(); err != nil {
		return nil, err
	}
	s.slots = slots
	return s, s.live(s.NodeTimeout)
}

// live advances the simulation, and checks its invariants after each step.
func (s *sim) live(d time.Duration) error {
	for end := s.Now + d; s.Now < end; {
		for _, check := range []func() error{s.step, s.checkLeases, s.checkServed} {
			if err := check(); err != nil {
				return err
			}
		}
	}
	return nil
}

// settle runs until all slots are served and replicated.
func (s *sim) settle() (unsettled error) {
	for range 20 {
		if err := s.live(s.NodeTimeout); err != nil {
			return err
		}
		if unsettled = s.checkSettled(); unsettled == nil {
			break
		}
	}
	return unsettled
}

// loseTail makes a stopped node's journal lack the writes that were never acknowledged.
func (s *sim) loseTail(n *simNode) {
	for slot, acked := range s.acked {
		if write := n.data[slot]; acked > 0 && write > acked && s.terms[write-1] == s.terms[acked-1] {
			n.data[slot] = acked
		}
	}
}

// damage makes a stopped node's journal end before its first write.
func (s *sim) damage(n *simNode) {
	n.damaged = true
	n.erase()
}

// outdate replaces a stopped node's journal with one that none of its recent processes has used.
func (s *sim) outdate(n *simNode) {
	n.incarnations = nil
	n.erase()
}

// boot starts a process that takes loading to read its journal, if it has one.
func (s *sim) boot(n *simNode, loading time.Duration) {
	data, keyed, heldAt := n.data, n.keyed, n.heldAt
	n.start(s.Map)
	n.offer, n.loadedAt, n.startEpoch, n.failedAt = nil, s.Now+loading, s.Map.Epoch, 0
	if !n.exists {
		n.damaged, n.incarnations = false, nil
		return
	}
	n.data, n.keyed, n.heldAt = data, keyed, heldAt
	n.offer = &Offer{Incarnations: slices.Clone(n.incarnations), Damaged: n.damaged}
	for i := range ring.Slots {
		o := SlotOffer{Whole: true, Term: n.seenMap.Slots[i].Epoch}
		if data[i] > 0 || slices.Contains(s.slots, uint16(i)) {
			if o.Term, o.Seq = heldAt[uint16(i)], uint64(data[uint16(i)]); o.Seq > 0 {
				o.Term = max(o.Term, s.terms[o.Seq-1])
			}
		}
		n.offer.Slots = AppendSlotOffer(n.offer.Slots, o)
	}
	if slices.Contains(n.incarnations, s.Map.Node(s.Map.IndexOf(n.id)).Incarnation) {
		n.incarnations = append(n.incarnations, n.inc) // the power may fail again just after the leader's decision
	}
}

// admit lets a node use its memory and disk once its map has its incarnation.
func (s *sim) admit(n *simNode) {
	if !s.journals || n.m.Node(n.m.IndexOf(n.id)).Incarnation != n.inc {
		return
	}
	if n.offer != nil && s.Now < n.loadedAt {
		n.erase()
	}
	set, found := n.m.Setting(AppendOnlySetting)
	keeps := !found || set.Value != "" // turning appendonly off deletes the journal
	n.exists, n.damaged, n.offer, n.incarnations, n.seenMap = keeps, false, nil, []uint64{n.inc}, n.m
}

func (s *sim) journalOf(n *simNode) (r JournalReport) {
	switch {
	case !n.exists:
	case n.offer != nil && s.Now < n.loadedAt:
		r.State = JournalLoading
	case n.offer != nil:
		r.State, r.Offer = JournalLoaded, n.offer
	case n.failedAt > 0:
		r.State, r.FailedFor = JournalFailed, s.Now-n.failedAt
	default:
		r.State = JournalOK
	}
	return r
}

// checkEmptied checks that the controller empties a slot with writes only if all its members have lost their journals,
// and that the first resets changes lose nothing.
func (s *sim) checkEmptied(changes []ring.Change, resets int) error {
	for k, c := range changes {
		set, ok := c.(ring.SetSlots)
		if !s.journals || !ok || !set.Force {
			continue
		}
		for slot := range uint16(ring.Slots) {
			if s.acked[slot] == 0 || !slices.ContainsFunc(set.Slots, func(r ring.SlotRange) bool { return r.Start <= slot && slot <= r.End }) {
				continue
			}
			for _, m := range members(&s.Map.Slots[slot], new([ring.MaxReplicas + 1]ring.Index)) {
				if n := s.nodes[s.Map.ID(m)]; n.exists || k < resets {
					return fmt.Errorf("%v: slot %d is emptied, and %s has a journal: %s", s.Now, slot, name(n.id), showSlot(s.Map, int(slot)))
				}
			}
			delete(s.acked, slot)
		}
	}
	return nil
}

// checkServed checks that whoever may serve a slot has every durable write, in a term that began after it started.
func (s *sim) checkServed() error {
	for _, n := range s.sorted() {
		for _, slot := range s.slots {
			e, has := &n.m.Slots[slot], n.data[slot]
			if !n.runs || n.lease <= s.Now || n.m.ID(e.Primary) != n.id || e.Next != ring.None {
				continue
			}
			if e.Fresh && n.heldAt[slot] != e.Epoch {
				has = 0
			}
			if e.Epoch <= n.startEpoch {
				return fmt.Errorf("%v: %s has restarted, and serves slot %d in the old term %d", s.Now, name(n.id), slot, e.Epoch)
			}
			if has < s.acked[slot] {
				return fmt.Errorf("%v: %s serves slot %d with write %d, and %d is durable", s.Now, name(n.id), slot, has, s.acked[slot])
			}
		}
	}
	return nil
}

func (s *sim) waiting() Waiting {
	p := s.newFacts()
	p.planRestore()
	return p.waiting()
}

// recover does what cachectl recover does. Only the slots that its plan names may lose writes.
func (s *sim) recover() (Recovery, error) {
	r, changes, _, err := s.recoverSlots()
	if err != nil {
		return r, err
	}
	s.log = append(s.log, fmt.Sprintf("%v: recover: lost %.80s, salvaged %.80s", s.Now, r.Where, r.SalvagedWhere))
	for named := range strings.SplitSeq(r.Where+","+r.SalvagedWhere, ",") {
		var from, to int
		if n, _ := fmt.Sscanf(named, "%d-%d", &from, &to); n > 0 {
			maps.DeleteFunc(s.acked, func(slot uint16, _ int) bool { return from <= int(slot) && int(slot) <= max(from, to) })
		}
	}
	if err := s.check(changes); err != nil {
		return r, err
	}
	return r, s.apply(changes...)
}
