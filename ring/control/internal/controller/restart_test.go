package controller

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// simLostAfter is LostSlotsAfter in directed tests.
const simLostAfter = 2 * time.Second

// schedule is a directed test on a simulated cluster with journals. Its methods take the names of nodes as one string.
type schedule struct {
	*sim
	t *testing.T
}

func newSchedule(t *testing.T, replicas int, nodes string) *schedule {
	t.Helper()
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	s, err := newJournalSim(replicas, strings.Split(nodes, "")...)
	if err != nil {
		t.Fatal(err)
	}
	s.LostSlotsAfter, s.log = simLostAfter, nil
	return &schedule{s, t}
}

func (x *schedule) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatalf("%v\n%s", err, strings.Join(x.log, "\n"))
	}
}

func (x *schedule) expect(ok bool, what string) {
	x.t.Helper()
	if !ok {
		x.t.Fatalf("expected that %s; waiting: %+v\n%s", what, x.waiting(), strings.Join(x.log, "\n"))
	}
}

func (x *schedule) get(node string) *simNode { return x.nodes[id(node)] }

func (x *schedule) pass(d time.Duration) {
	x.t.Helper()
	x.must(x.live(d))
}

func (x *schedule) cut(nodes string) {
	for _, n := range nodes {
		x.get(string(n)).runs = false
	}
}

func (x *schedule) power(nodes string, loading time.Duration) {
	for _, n := range nodes {
		x.boot(x.get(string(n)), loading)
	}
}

func (x *schedule) leased(node string) bool { return x.get(node).lease > x.Now }

// roles returns the primary and the first replica of a slot.
func (x *schedule) roles(slot int) (primary, replica string) {
	e := &x.Map.Slots[slot]
	return name(x.Map.ID(e.Primary)), name(x.Map.ID(e.Replicas[0]))
}

func except(nodes, these string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(these, r) {
			return -1
		}
		return r
	}, nodes)
}

// endsIntact checks that the cluster becomes healthy, and that no written slot was emptied.
func (x *schedule) endsIntact() {
	x.t.Helper()
	x.must(x.settle())
	for _, slot := range x.slots {
		x.expect(!x.Map.Slots[slot].Fresh, "no slot has restarted empty")
	}
}

func TestRestoreKeepsRoles(t *testing.T) {
	x := newSchedule(t, 1, "abc")
	before := x.Map
	x.cut("abc")
	x.power("ab", 0)
	x.power("c", time.Second)
	for x.Map == before {
		x.pass(simStep)
	}
	x.expect(x.Now >= x.get("c").loadedAt, "the batch waits for the last journal")
	for i, now := range x.Map.Slots {
		was := before.Slots[i]
		was.Epoch = before.Epoch + 1
		x.expect(now == was, "one batch starts a new term of each slot, and keeps equal copies in sync")
	}
	x.endsIntact()
}

func TestRestorePrefersTheNewestCopy(t *testing.T) {
	x := newSchedule(t, 2, "abc")
	primary, replica := x.roles(0)
	last := except("abc", primary+replica)
	x.cut(last)
	x.pass(simStep) // a write reaches two nodes
	x.cut("abc")
	x.loseTail(x.get(primary))
	x.power("abc", 0)
	for !x.leased(replica) {
		x.pass(simStep)
	}
	x.expect(name(x.Map.PrimaryOf(0).ID) == replica && x.Map.Slots[0].InSync == 0, "the replica with one more write wins alone")
	x.endsIntact()
}

func TestRollingRestartLoadsNothing(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	x := newSchedule(t, 1, "abc")
	for _, n := range []string{"c", "b"} {
		x.power(n, time.Hour)
		for range 6 {
			x.pass(simStep)
			x.expect(x.waiting().Slots == 0, "no wait is shown")
		}
		x.expect(x.leased(n), "the node has a lease without loading")
		x.endsIntact()
	}
}

// Two nodes lose power, and one is back before the leader misses the other, whose journal is then damaged.
func TestMemberMustBeHeardAfterTheRestart(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	x := newSchedule(t, 1, "abc")
	shared := slices.IndexFunc(x.Map.Slots[:], func(e ring.Slot) bool { return e.Primary == x.node("b") && e.IsInSync(x.node("c")) })
	before := x.Map.Slots[shared]
	x.cut("bc")
	x.power("b", 0)
	x.pass(time.Second)
	x.expect(x.Map.Slots[shared] == before && !x.leased("b"), "their slots are left alone")
	x.damage(x.get("c"))
	x.power("c", 0)
	x.endsIntact()
}

// A replica falls out of sync, writes go on, and all stop. That replica starts first.
func TestStaleReplicaStartsFirst(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	x := newSchedule(t, 1, "abc")
	primary, replica := x.roles(0)
	x.cut(replica)
	x.pass(3 * time.Second)
	x.expect(x.acked[0] > x.get(replica).data[0], "writes have gone on")
	x.cut("abc")
	x.power(except("abc", primary), 0)
	x.pass(3 * simLostAfter)
	x.expect(name(x.Map.PrimaryOf(0).ID) == primary && x.waiting().Stranded > 0, "the slot waits for its primary")
	x.expect(x.leased(replica), "the other slots are served")
	x.power(primary, time.Second)
	x.endsIntact()
}

// A node has an old copy on disk and gets the slot again. Power fails before the new copy is synced.
func TestUnsyncedCopyDoesNotCount(t *testing.T) {
	x := newSchedule(t, 1, "abc")
	primary, replica := x.roles(0)
	x.syncBlockedUntil = x.Now + time.Hour
	x.get(replica).stopped = true
	x.pass(2 * time.Second)
	x.get(replica).stopped = false
	x.pass(time.Second)
	x.expect(x.Map.Slots[0].ReplicaCount > 0 && x.Map.Slots[0].InSync == 0, "the replica is syncing")
	x.cut("abc")
	x.get(replica).heldAt[0] = x.Map.Epoch // not even a higher term counts outside the in-sync set
	x.power("abc", 0)
	x.pass(2 * time.Second)
	x.expect(name(x.Map.PrimaryOf(0).ID) == primary, "the primary wins")
	x.syncBlockedUntil = 0
	x.endsIntact()
}

// A slot is emptied, and power fails before its primary has recorded that. Its keys must not return.
func TestEmptiedSlotStaysEmpty(t *testing.T) {
	x := newSchedule(t, 1, "abc")
	primary, _ := x.roles(0)
	x.cut("abc")
	x.must(x.apply(ring.SetSlots{Slots: []ring.SlotRange{{}}, From: id(primary), Primary: id(primary), Force: true}))
	delete(x.acked, 0)
	before := x.Map
	x.power("abc", 0)
	x.slow = 1 << 20
	x.pass(2 * time.Second)
	d := Decide(x.State)
	var loss Loss
	AddLoss(&loss, d.Changes[d.resets:], 1)
	x.expect(d.resets == 1 && loss.Slots == 0, "no loss is reported")
	x.slow = 0
	x.pass(simStep)
	x.expect(x.Map.Slots[0].Fresh && x.Map.Slots[0].Epoch > before.Epoch, "the slot restarts empty without an operator")
	x.must(x.settle())
}

// A bit flips in one journal, or a directory is restored from an old image, or is lost.
func TestOneBadJournal(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for what, spoil := range map[string]func(*sim, *simNode){
		"damaged": (*sim).damage, "outdated": (*sim).outdate, "missing": func(_ *sim, n *simNode) { n.exists = false },
	} {
		t.Run(what, func(t *testing.T) {
			x := newSchedule(t, 1, "abc")
			primary, _ := x.roles(0)
			x.cut("abc")
			spoil(x.sim, x.get(primary))
			x.power("abc", time.Second)
			x.endsIntact()
		})
	}
}

func TestAllCopiesDamaged(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	x := newSchedule(t, 1, "abc")
	primary, replica := x.roles(0)
	before := x.Map
	x.cut("abc")
	x.damage(x.get(primary))
	x.get(replica).damaged = true // after its last write
	x.power("abc", 2*time.Second)
	x.pass(time.Second)
	_, err := x.recover()
	x.expect(errors.Is(err, errStillLoading), "recover waits for loading")
	x.pass(3 * simLostAfter)
	x.expect(x.Map == before && x.waiting().Damaged > 0 && x.waiting().Slots == ring.Slots, "the batch waits for an operator")
	damaged := x.waiting().Damaged
	r, err := x.recover()
	x.must(err)
	x.expect(r.Salvaged == damaged && r.Lost == 0 && name(x.Map.PrimaryOf(0).ID) == replica, "the best damaged copy wins")
	x.endsIntact()
}

func TestDamagedCopyWaitsForSilentMember(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for _, returns := range []bool{true, false} {
		x := newSchedule(t, 1, "abc")
		primary, replica := x.roles(0)
		x.cut("abc")
		x.damage(x.get(primary))
		x.power(except("abc", replica), 0)
		x.pass(3 * simLostAfter)
		w := x.waiting()
		x.expect(w.Stranded == w.Slots && slices.Equal(w.Silent, []ring.NodeID{id(replica)}), "slots wait for the silent node")
		x.expect(x.leased(except("abc", primary+replica)) && !x.leased(primary), "only the damaged node waits with them")
		if !returns {
			r, err := x.recover()
			x.must(err)
			x.expect(r.Salvaged == w.Stranded && name(x.Map.PrimaryOf(0).ID) == primary, "the damaged copy is still there")
		}
		x.power(replica, 0)
		x.endsIntact()
	}
}

// The leader changes during loading, which outlasts LostSlotsAfter.
func TestLeaderChangesDuringLoading(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	x := newSchedule(t, 1, "abc")
	before := x.Map
	x.cut("abc")
	x.power("ab", 0)
	x.power("c", 5*simLostAfter)
	for _, leader := range []string{"b", "c"} {
		x.pass(2 * simLostAfter)
		x.expect(x.Map == before && slices.Equal(x.waiting().Loading, []ring.NodeID{id("c")}), "all slots wait for the journal")
		x.elect(x.get(leader))
	}
	x.endsIntact()
}

func TestSilentOfferDoesNotWin(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	x := newSchedule(t, 1, "abc")
	x.cut("abc")
	x.power("ab", 2*time.Second)
	x.power("c", 0)
	x.pass(time.Second)
	x.expect(x.Nodes[id("c")].Report.Journal.Offer != nil, "the leader has the offer")
	x.cut("c")
	x.pass(2 * simLostAfter)
	c := x.Map.Counts()[x.node("c")]
	x.expect(c.Primaries+c.InSync == 0 && x.leased("a") && x.leased("b"), "the others go on alone")
	x.power("c", 0)
	x.endsIntact()
}

func TestOfferCountsWithoutTheFlag(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	x := newSchedule(t, 0, "abc")
	x.cut("abc")
	x.Flags = nil
	x.power("abc", 2*simLostAfter)
	x.endsIntact()
}

func TestNoTimerEmptiesASlot(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	x := newSchedule(t, 0, "abc")
	x.AutoRemoveAfter = time.Second
	x.must(x.apply(ring.SetDraining{ID: id("c"), Draining: true}))
	held := x.Map.Counts()[x.node("c")].Primaries
	x.cut("c")
	x.pass(3 * simLostAfter)
	x.expect(x.waiting().Stranded == held && AutoRemoval(&x.State) == nil, "the slots wait")
	r, err := x.recover()
	x.must(err)
	x.expect(r.Lost == held && x.waiting().Slots == 0, "only an operator empties them")
}

func TestFailedJournalFailsOver(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	x := newSchedule(t, 1, "abc")
	c := x.get("c")
	c.failedAt = x.Now
	x.pass(2 * time.Second)
	x.expect(x.Map.Counts()[x.node("c")].Primaries == 0 && x.leased("c"), "its slots fail over, and it has a lease again")
	x.pass(4 * time.Second)
	x.expect(x.Map.Counts()[x.node("c")] == ring.Count{} && x.Map.MinInSync() == 1, "its replicas are rebuilt elsewhere")
	c.failedAt = 0
	x.pass(3 * time.Second)
	x.endsIntact()
	x.expect(x.Map.Counts()[x.node("c")].Primaries > ring.Slots/4, "it gets slots back")
}

func TestAllJournalsFail(t *testing.T) {
	x := newSchedule(t, 1, "abc")
	before := x.Map
	for _, n := range x.nodes {
		n.failedAt = x.Now
	}
	for range 40 {
		x.pass(simStep)
		x.expect(len(x.fenced) == 0 && x.Map.Slots[0].Epoch == before.Slots[0].Epoch, "all nodes keep their leases and slots")
	}
	for _, n := range x.nodes {
		n.failedAt = 0
	}
	x.endsIntact()
}

// TestRandomPowerCuts checks that every primary has every durable write and a term of its own, and that no timer
// empties a slot. Once all nodes are back, every slot must be served and replicated.
func TestRandomPowerCuts(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	testenv.Property(t, 8, func(r *rapid.T) {
		specs := strings.Split("abcde", "")[:rapid.SampledFrom([]int{1, 2, 3, 3, 4, 5}).Draw(r, "nodes")]
		s, err := newJournalSim(rapid.IntRange(0, 2).Draw(r, "replicas"), specs...)
		if err != nil {
			r.Fatal(err)
		}
		s.LostSlotsAfter = rapid.SampledFrom([]time.Duration{-1, 0, time.Second}).Draw(r, "lost after")
		must := func(err error) {
			if err != nil {
				r.Fatalf("%v\n%s", err, strings.Join(s.log, "\n"))
			}
		}
		spoiled := false
		for range rapid.IntRange(1, 20).Draw(r, "events") {
			n := s.nodes[id(rapid.SampledFrom(specs).Draw(r, "node"))]
			what := rapid.SampledFrom(possibleWithJournal(s, n)).Draw(r, "event")
			s.log = append(s.log, s.Now.String()+": EVENT "+what+" "+name(n.id))
			// A wipe may leave only a stale copy.
			spoiled = spoiled || what == "damage" || what == "outdate" || what == "wipe"
			must(s.journalEvent(r, what, n))
			must(s.live(time.Duration(rapid.IntRange(0, 12).Draw(r, "steps")) * simStep))
		}
		for _, n := range s.sorted() {
			if n.stopped, n.partitioned, n.failedAt = false, false, 0; !n.runs {
				s.boot(n, 0)
			}
		}
		must(s.live(4 * time.Second))
		if spoiled && s.waiting().Damaged > 0 {
			_, err := s.recover()
			must(err)
		}
		must(s.settle())
	})
}

func possibleWithJournal(s *sim, n *simNode) []string {
	events := []string{"blackout", "boot all", "boot all"}
	switch {
	case !n.runs:
		return append(events, "boot", "boot", "boot", "lose tail", "damage", "outdate", "wipe")
	case !n.on():
		return append(events, "resume", "resume", "crash")
	case s.majority() && s.leader != n:
		events = append(events, "lead")
	}
	return append(events, "crash", "crash", "boot", "stop", "cut", "disk", "recover")
}

func (s *sim) journalEvent(r *rapid.T, what string, n *simNode) error {
	loading := rapid.SampledFrom([]time.Duration{0, 0, time.Second / 2, 3 * time.Second})
	switch what {
	case "blackout":
		for n := range maps.Values(s.nodes) {
			n.runs = false
		}
	case "boot all":
		for _, n := range s.sorted() {
			if !n.runs {
				s.boot(n, loading.Draw(r, "loading"))
			}
		}
	case "boot":
		s.boot(n, loading.Draw(r, "loading"))
	case "lose tail":
		s.loseTail(n)
	case "damage":
		s.damage(n)
	case "outdate":
		s.outdate(n)
	case "wipe":
		n.exists = false
	case "resume":
		n.stopped, n.partitioned = false, false
	case "lead":
		s.elect(n)
	case "disk":
		if n.failedAt > 0 {
			n.failedAt = 0
		} else if n.exists && n.offer == nil {
			n.failedAt = s.Now
		}
	case "recover":
		if s.leader == nil || !s.leader.on() || !s.majority() {
			return nil
		}
		if _, err := s.recover(); !errors.Is(err, ErrHasLeader) && !errors.Is(err, errStillLoading) {
			return err
		}
	default:
		return s.event(what, n)
	}
	return nil
}
