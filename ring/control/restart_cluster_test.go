package control

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// offerOf returns Offer.Slots with the same copy of every slot.
func offerOf(o SlotOffer) []byte { return bytes.Repeat(AppendSlotOffer(nil, o), ring.Slots) }

// journalNode is a testNode with appendonly, whose journal report the test sets.
type journalNode struct {
	*testNode
	journal     atomic.Pointer[JournalReport]
	incarnation uint64 // of the process that lost power
}

func (x *journalNode) say(state JournalState, offer *Offer) {
	x.journal.Store(&JournalReport{JournalStatus: JournalStatus{State: state}, Offer: offer})
}

// loaded offers the largest possible copy of every slot.
func (x *journalNode) loaded(damaged bool) {
	x.say(JournalLoaded, &Offer{Incarnations: []uint64{x.incarnation}, Damaged: damaged, Slots: offerOf(SlotOffer{Whole: true, Term: 1 << 63, Seq: 1 << 63})})
}

// formWithJournals starts n nodes without replicas.
func formWithJournals(t *testing.T, n int) (nodes []*journalNode, plain []*testNode) {
	t.Helper()
	for i := range n {
		x := &journalNode{testNode: newTestNode(t)}
		if i > 0 {
			x.join = []string{nodes[0].addr()}
		}
		x.say(JournalOK, nil)
		x.tune = func(c *Config) {
			c.Settings = map[string]string{controller.AppendOnlySetting: "yes"}
			c.Report = func() Report {
				r := x.report()
				r.Journal = *x.journal.Load()
				return r
			}
		}
		ready(t, x.mustStart())
		if !x.node.AppendOnly() {
			t.Fatal("appendonly is off at the first lease")
		}
		nodes, plain = append(nodes, x), append(plain, x.testNode)
	}
	settled(t, plain...)
	wait(t, "slots on all nodes", func() bool { return spread(plain) && !plain[0].node.View().Placing })
	return nodes, plain
}

func cutPower(nodes ...*journalNode) {
	for _, x := range nodes {
		x.incarnation = x.node.cfg.Self.Incarnation
		x.kill()
		x.say(JournalLoading, nil)
	}
}

func TestClusterRestoresFromJournals(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes, plain := formWithJournals(t, 3)
		before, last := nodes[0].node.Map(), nodes[2]
		cutPower(nodes...)
		for _, x := range nodes {
			x.mustStart()
		}
		nodes[0].loaded(false)
		nodes[1].loaded(false)
		wait(t, "the view to name the last journal", func() bool {
			v := last.node.View()
			return v.Waiting.Slots == ring.Slots && slices.Equal(v.Waiting.Loading, []ring.NodeID{last.node.Self()}) &&
				v.Nodes[last.node.Self()].Journal.State == JournalLoading
		})
		if !last.node.AwaitAdmission(t.Context()) || last.leased() || !last.node.Depart(t.Context(), Mono()).Safe {
			t.Error("a restoring node must open its port and may exit, but has no lease")
		}
		leading(plain...).node.Resign(t.Context()) // the next leader must ask for the offers again
		last.loaded(false)
		settled(t, plain...)
		for i, s := range last.node.Map().Slots {
			if s.Fresh || s.Epoch <= before.Epoch || s.Primary != before.Slots[i].Primary {
				t.Fatalf("slot %d was %+v, and is %+v", i, before.Slots[i], s)
			}
		}
		if v := last.node.View(); v.Loss != (Loss{}) || v.Waiting.Slots != 0 || !last.node.AppendOnly() {
			t.Errorf("the view is %+v", v)
		}
	})
}

func TestRecoverWaitingSlots(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formWithJournals(t, 3)
		damaged, gone := nodes[1], nodes[2]
		cluster, salvaged, lost := gone.node.Map().ClusterID, damaged.slots(), gone.slots()
		cutPower(damaged, gone)
		damaged.loaded(true)
		damaged.mustStart()
		wait(t, "slots to wait for an operator", func() bool {
			w := damaged.node.View().Waiting
			return w.Damaged == salvaged && w.Stranded == lost
		})
		if !damaged.node.AwaitAdmission(t.Context()) {
			t.Error("the port stays closed, though the node waits")
		}
		plan := awaitRecoveryPlan(t, damaged.testNode)
		if plan.Salvaged != salvaged || plan.Lost != lost || damaged.leased() {
			t.Fatalf("the plan is %+v", plan)
		}
		if _, err := damaged.node.Recover(context.Background(), "another"); err == nil || !strings.Contains(err.Error(), errWaitingChanged.Error()) {
			t.Errorf("a wrong plan: %v", err)
		}
		if _, err := damaged.node.Recover(context.Background(), plan.Plan); err != nil {
			t.Fatal(err)
		}
		ready(t, damaged.testNode)
		if v := damaged.node.View(); v.Loss.Slots != lost || damaged.node.Map().ClusterID != cluster {
			t.Errorf("the view is %+v", v)
		}
	})
}

// The survivor has no Raft snapshot, as after a power cut, and is still loading when the operator recovers.
func TestRecoverKeepsRestoringSurvivor(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formWithJournals(t, 2)
		x := nodes[1]
		before, kept := x.node.Map(), x.slots()
		cutPower(nodes...)
		if err := os.RemoveAll(filepath.Join(x.dir, snapDir)); err != nil {
			t.Fatal(err)
		}
		x.mustStart()
		plan := awaitRecoveryPlan(t, x.testNode)
		if plan.Lost != ring.Slots-kept {
			t.Fatalf("%d slots are on disk, and the plan is %+v", kept, plan)
		}
		mustRecover(t, x.testNode)
		if x.leased() {
			t.Fatal("the node has a lease before it has loaded its journal")
		}
		x.loaded(false)
		ready(t, x.testNode)
		for i, s := range x.node.Map().Slots {
			if had := before.PrimaryOf(uint16(i)).ID == x.node.Self(); had && s.Fresh {
				t.Fatalf("slot %d has restarted empty", i)
			}
		}
	})
}

func TestFencedPrimaryGetsNoLease(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		nodes, plain := formWithJournals(t, 3)
		x, other := nodes[1], nodes[2].node.Self()
		slot := uint16(slices.IndexFunc(x.node.Map().Slots[:], func(s ring.Slot) bool { return x.node.Map().ID(s.Primary) == x.node.Self() }))
		if err := x.node.SetReplicas(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		x.setKeys(slot)
		_, err := leading(plain...).node.Propose(t.Context(), ring.SetSlots{
			Slots: []ring.SlotRange{{Start: slot, End: slot}}, From: x.node.Self(), Add: []ring.NodeID{other}, InSync: []ring.NodeID{other},
		})
		if err != nil {
			t.Fatal(err)
		}
		x.say(JournalFailed, nil)
		wait(t, "the lease to end", func() bool { return !x.leased() })
		wait(t, "a failover, and a lease for the other slots", func() bool {
			return x.node.Map().PrimaryOf(slot).ID == other && x.leased() && x.slots() > 0
		})
	})
}
