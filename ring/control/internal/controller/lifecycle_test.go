package controller

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// The lifecycle simulation randomly adds, removes, moves, drains and crashes nodes, rebalances, and changes the replica
// count. In the quiet periods between events, the cluster must converge.
const (
	lifeMaxNodes        = 10 // live nodes
	lifeGone            = 4  // additional dead nodes that were not removed
	lifeEvents          = 12 // maximum events between two quiet periods
	lifePause           = 10 * time.Second
	lifeSettles         = 2 * time.Minute // time to converge, including the wait for lost slots
	lifeRests           = 4 * time.Second // how long the map must then stay unchanged
	lifeShutdownTimeout = time.Minute     // time until a leaving node is killed
	lifeParts           = 4               // quiet periods per run in soak; other tiers have half
	lifeRanges          = 100             // maximum CLUSTER SLOTS ranges per node
	lifeSlotsKB         = 20              // maximum CLUSTER SLOTS size per node after a rebalance
	lifeReplicas        = 2               // highest replica count for which lifeRanges applies
	lifeUneven          = 0.06            // allowed relative imbalance after a rebalance
	lifeLog             = 5000            // log lines shown on failure
)

// lifecycle is a simulated cluster with an operator, who retries each task until it succeeds.
type lifecycle struct {
	*sim
	rng          *rand.Rand
	zones        []string
	replicasFlag int
	wantReplicas int          // the replica count that the operator last set
	count        ReplicaCount // the leader's state
	planned      *ring.Map    // the target of the last rebalance
	term         time.Duration
	gone         map[ring.NodeID]bool // nodes that are gone or leaving for good
	autoRemoved  int                  // number of automatic removals
	tasks        []operatorTask

	seen    *ring.Map // the map that altered is based on
	altered [ring.Slots]uint64

	events    int
	longest   time.Duration // longest time to converge
	ranges    float64       // peak CLUSTER SLOTS size in KB per node at rest; moving is the peak at any time
	moving    float64
	misrouted int // peak number of misroutedSlots
}

type operatorTask struct {
	what string
	try  func() (done bool, err error) // an error fails the test
}

func newLifecycle(seed uint64) (*lifecycle, error) {
	l := &lifecycle{rng: rand.New(rand.NewPCG(seed, 19)), gone: map[ring.NodeID]bool{}}
	l.zones = [][]string{{""}, {""}, {"x", "y"}, {"x", "y", "z"}}[l.rng.IntN(4)]
	l.replicasFlag = l.rng.IntN(1 + ring.MaxReplicas)
	l.wantReplicas = l.replicasFlag
	s, err := newSim(l.replicasFlag, "a:zone="+l.zones[0])
	if err != nil {
		return nil, err
	}
	l.sim = s
	l.ReplicasFlag, l.Level, l.MinSpreadSlots = l.replicasFlag, simLevel, MinSpreadSlots
	if seed%4 == 0 {
		l.Level = feature.ReplicaCount
	}
	l.gossip = []time.Duration{0, time.Second, 3 * time.Second}[l.rng.IntN(3)]
	l.AutoRemoveAfter = []time.Duration{0, 4 * time.Second, 20 * time.Second}[seed%3]
	l.slots = nil
	l.fill()
	l.nodes[l.Self].replicas = &l.replicasFlag
	l.ReplicasSince = func(slot int) uint64 { return l.altered[slot] }
	return l, nil
}

// fill makes clients write to more slots.
func (l *lifecycle) fill() {
	for range []int{10, 100, 500}[l.rng.IntN(3)] {
		if slot := uint16(l.rng.IntN(ring.Slots)); !slices.Contains(l.slots, slot) {
			l.slots = append(l.slots, slot)
		}
	}
}

func (l *lifecycle) note(format string, args ...any) {
	l.log = append(l.log, fmt.Sprintf("%v: EVENT %s", l.Now, fmt.Sprintf(format, args...)))
}

func (l *lifecycle) run(d time.Duration) error {
	for end := l.Now + d; l.Now < end; {
		if err := l.tick(); err != nil {
			return err
		}
	}
	return nil
}

// tick advances the cluster, Raft's membership and the operator's tasks by one step.
func (l *lifecycle) tick() error {
	l.Wall += simStep.Milliseconds()
	if l.leader != nil {
		if l.term != l.LeaderSince {
			l.term = l.LeaderSince
			l.count.Store(0)
		}
		l.Replicas = l.count.Choose(&l.State)
	}
	if err := errors.Join(l.step(), l.checkLeases()); err != nil {
		return err
	}
	l.observeMap()
	if l.leader != nil {
		if err := l.autoRemove(); err != nil {
			return err
		}
		l.raft()
	}
	tasks := l.tasks
	l.tasks = nil // tasks may queue new tasks
	for _, e := range tasks {
		done, err := e.try()
		if err != nil {
			return fmt.Errorf("%v: %s: %w", l.Now, e.what, err)
		}
		if !done {
			l.tasks = append(l.tasks, e)
		}
		l.observeMap()
	}
	return nil
}

// observeMap tracks replica set changes as a leader does, and records the size of CLUSTER SLOTS.
func (l *lifecycle) observeMap() {
	if l.seen == l.Map {
		return
	}
	for slot := range uint16(ring.Slots) {
		if l.seen == nil || !SameReplicas(l.seen, l.Map, slot) {
			l.altered[slot] = l.Map.Epoch
		}
	}
	l.seen = l.Map
	l.misrouted = max(l.misrouted, len(misroutedSlots(l.Map, len(l.living()))))
	if _, kb := clusterSlots(l.Map); kb/float64(len(l.living())) > l.moving {
		l.moving = kb / float64(len(l.living()))
		l.log = append(l.log, fmt.Sprintf("%v: CLUSTER SLOTS has %.1f KB for each node", l.Now, l.moving))
	}
}

// raft applies the controller's next voter change or leadership transfer.
func (l *lifecycle) raft() {
	v := l.nextVoterChange()
	if v != nil && v.Op == AddVoter && (!l.nodes[v.Node].runs || l.nodes[v.Node].partitioned) {
		return // the leader cannot reach the node
	}
	if v != nil {
		l.log = append(l.log, fmt.Sprintf("%v: %s %s", l.Now, v.Op, name(v.Node)))
	}
	if l.vote(v); v == nil && l.stepsDown() {
		l.yield()
	}
}

// yield transfers leadership, if another node can lead.
func (l *lifecycle) yield() {
	for _, n := range l.sorted() {
		node := l.Map.Node(l.Map.IndexOf(n.id))
		if n != l.leader && n.on() && l.Voters[n.id] && node != nil && !l.shouldYieldVote(node) {
			l.note("%s leads", name(n.id))
			l.elect(n)
			return
		}
	}
}

// onLeader queues a task that runs only while there is a leader.
func (l *lifecycle) onLeader(what string, try func() (bool, error)) {
	l.note("%s", what)
	l.tasks = append(l.tasks, operatorTask{what, func() (bool, error) {
		if l.leader == nil {
			return false, nil
		}
		return try()
	}})
}

// later queues a task that runs after a delay.
func (l *lifecycle) later(after time.Duration, what string, do func()) {
	at := l.Now + after
	l.tasks = append(l.tasks, operatorTask{what, func() (bool, error) {
		if l.Now < at {
			return false, nil
		}
		l.note("%s", what)
		do()
		return true, nil
	}})
}

func (l *lifecycle) between(a, b time.Duration) time.Duration {
	return a + time.Duration(l.rng.Int64N(int64(b-a)))
}

// living returns the members that are not gone for good, including restarting ones.
func (l *lifecycle) living() []*simNode {
	return slices.DeleteFunc(l.sorted(), func(n *simNode) bool { return l.gone[n.id] || l.Map.IndexOf(n.id) == ring.None })
}

// settle runs without events, and checks that the cluster converges.
func (l *lifecycle) settle() error {
	l.note("quiet")
	began := l.Now
	for epoch, since := uint64(0), l.Now; l.Now-since < lifeRests; {
		if err := l.run(lifeRests / 4); err != nil {
			return err
		}
		why := l.checkHealthy()
		if why != nil || l.Map.Epoch != epoch {
			epoch, since = l.Map.Epoch, l.Now
			l.longest = max(l.longest, l.Now-began)
		}
		if l.Now-began > lifeSettles {
			if why == nil {
				why = errors.New("slots still move")
			}
			return fmt.Errorf("%v: %v after the last event %w", l.Now, l.Now-began, why)
		}
	}
	return l.checkClusterSlots(false)
}

// checkClusterSlots checks that CLUSTER SLOTS has few ranges and correct primaries. After a completed rebalance, it
// must also fit its size limit without omitting replicas.
func (l *lifecycle) checkClusterSlots(rebalanced bool) error {
	_, kb := clusterSlots(l.Map)
	nodes := len(l.living())
	if list := misroutedSlots(l.Map, nodes); len(list) > 0 {
		return fmt.Errorf("%v: CLUSTER SLOTS names %d slots under another primary than theirs, the first is %s", l.Now, len(list), showSlot(l.Map, list[0]))
	}
	l.ranges = max(l.ranges, kb/float64(nodes))
	if rows := len(replyRanges(l.Map, nodes)); l.wantReplicas <= lifeReplicas && rows > lifeRanges*nodes || rebalanced && kb > float64(lifeSlotsKB*nodes) {
		return fmt.Errorf("%v: CLUSTER SLOTS has %d ranges, and %.1f KB if it tells all, for %d nodes with %d replicas of each slot and %d slots with keys", l.Now, rows, kb, nodes, l.wantReplicas, len(l.slots))
	}
	return nil
}

// checkHealthy returns an error unless all tasks are done and all slots are served and replicated.
func (l *lifecycle) checkHealthy() error {
	if l.placing() {
		return fmt.Errorf("%v: empty slots are still being placed", l.Now)
	}
	if len(l.tasks) > 0 {
		return fmt.Errorf("%d tasks are left, the first is: %s", len(l.tasks), l.tasks[0].what)
	}
	if l.leader == nil {
		return errors.New("nobody leads")
	}
	if l.Replicas != l.wantReplicas {
		return fmt.Errorf("slots have %d replicas, and were to have %d", l.Replicas, l.wantReplicas)
	}
	if l.Map.Rebalance.Running() {
		return fmt.Errorf("the rebalance goes on: %+v", l.Map.Progress())
	}
	places, alike := 0, true
	for i := range l.Map.Nodes {
		n := l.nodes[l.Map.Nodes[i].ID]
		if n.on() && !l.Map.Nodes[i].Draining {
			places++
		}
		alike = alike && n.on() && !l.Map.Nodes[i].Draining
	}
	want := max(0, min(l.wantReplicas, places-1))
	for i := range l.Map.Slots {
		slot := &l.Map.Slots[i]
		n := l.nodes[l.Map.ID(slot.Primary)]
		if !n.on() || n.lease <= l.Now || n.m != l.Map || slot.Next != ring.None {
			return fmt.Errorf("slot %d is not served: %s", i, showSlot(l.Map, i))
		}
		if places > 0 && l.Map.Nodes[slot.Primary].Draining {
			return fmt.Errorf("slot %d is still at a drained node: %s", i, showSlot(l.Map, i))
		}
		complete := 0
		for _, c := range slot.Copies() {
			if slot.IsInSync(c) && l.nodes[l.Map.ID(c)].on() {
				complete++
			}
		}
		if complete < want || alike && int(slot.ReplicaCount) > want {
			return fmt.Errorf("slot %d should have %d in-sync replicas: %s", i, want, showSlot(l.Map, i))
		}
	}
	for _, slot := range l.slots {
		if n := l.nodes[l.Map.ID(l.Map.Slots[slot].Primary)]; n.data[slot] < l.acked[slot] {
			return fmt.Errorf("slot %d has write %d, and %d was acknowledged", slot, n.data[slot], l.acked[slot])
		}
	}
	return nil
}

// checkRebalance runs a rebalance, and checks that the result is balanced and stable.
func (l *lifecycle) checkRebalance() error {
	l.planned = nil
	autoRemoved := l.autoRemoved
	l.rebalance()
	if err := errors.Join(l.settle(), l.checkClusterSlots(true)); err != nil {
		return err
	}
	if l.autoRemoved > autoRemoved { // a removal places empty slots anew
		return l.checkRebalance()
	}
	weights, keyed := 0, make([]int, len(l.Map.Nodes))
	has := make([]int, len(l.Map.Nodes)) // weight of each node that should have slots
	for i := range l.Map.Nodes {
		if l.nodes[l.Map.Nodes[i].ID].on() && !l.Map.Nodes[i].Draining {
			has[i] = l.Map.Nodes[i].Weight
			weights += has[i]
		}
	}
	for _, slot := range l.slots {
		keyed[l.Map.Slots[slot].Primary]++
	}
	for i, c := range l.Map.Counts() {
		for _, of := range [2]struct {
			what     string
			has, all int
		}{{"slots", c.Primaries, ring.Slots}, {"slots with keys", keyed[i], len(l.slots)}} {
			if share := float64(of.all) * float64(has[i]) / float64(weights); math.Abs(float64(of.has)-share) > 1+lifeUneven*share {
				return fmt.Errorf("%v: after a rebalance %s is primary of %d of %d %s, and should be of %.0f", l.Now, name(l.Map.Nodes[i].ID), of.has, of.all, of.what, share)
			}
		}
	}
	if l.planned != nil {
		since, err := ring.Plan(l.planned, l.Map, nil)
		if err != nil {
			return err
		}
		if moves := slices.DeleteFunc(since.Moves, l.isIrreplaceable); len(moves) > 0 {
			return fmt.Errorf("%v: %d slots are elsewhere than the rebalance has put them, the first so: %+v", l.Now, len(moves), moves[0])
		}
	}
	_, moves, err := l.plan(l.newPass())
	if moves = slices.DeleteFunc(moves, l.isIrreplaceable); err == nil && len(moves) > 0 {
		keyed := slices.DeleteFunc(slices.Clone(moves), func(m ring.Move) bool { return !slices.Contains(l.slots, m.Slot) })
		err = fmt.Errorf("%v: another rebalance would move %d slots, %d of them with keys, the first so: %+v", l.Now, len(moves), len(keyed), moves[0])
	}
	return err
}

// isIrreplaceable reports whether a move concerns only replicas on stopped or drained nodes, while too few others can
// take their place. A plan omits those replicas, but the controller keeps them: see pass.reached.
func (l *lifecycle) isIrreplaceable(m ring.Move) bool {
	takesSlots := func(i ring.Index) bool { return l.nodes[l.Map.ID(i)].on() && !l.Map.Nodes[i].Draining }
	places := 0
	for i := range l.Map.Nodes {
		if takesSlots(ring.Index(i)) {
			places++
		}
	}
	return places <= l.Replicas && !m.Moved() && !slices.ContainsFunc(slices.Concat(m.Add, m.Drop), takesSlots)
}

// exactRanges returns the ranges of CLUSTER SLOTS before shortening.
func exactRanges(m *ring.Map) []slots.Range {
	var list []slots.Range
	for i := range m.Slots {
		slot := &m.Slots[i]
		r := slots.Range{Start: uint16(i), End: uint16(i), Primary: int(slot.Primary)}
		for _, c := range slot.Copies() {
			if slot.IsInSync(c) {
				r.Replicas = append(r.Replicas, int(c))
			}
		}
		slices.Sort(r.Replicas)
		if last := len(list) - 1; i > 0 && r.Primary == list[last].Primary && slices.Equal(r.Replicas, list[last].Replicas) {
			list[last].End = r.End
			continue
		}
		list = append(list, r)
	}
	return list
}

// rangeSize estimates a range's size in CLUSTER SLOTS in bytes, assuming long addresses.
func rangeSize(r *slots.Range) int {
	const node = len("*4\r\n$15\r\n192.168.100.100\r\n:16379\r\n$40\r\n\r\n*0\r\n") + 40
	return len("*3\r\n:12345\r\n:12345\r\n") + node*(1+len(r.Replicas))
}

// clusterSlots returns the range count and estimated size of CLUSTER SLOTS before shortening.
func clusterSlots(m *ring.Map) (rows int, kb float64) {
	list := exactRanges(m)
	for i := range list {
		kb += float64(rangeSize(&list[i])) / 1000
	}
	return len(list), kb
}

// replyRanges returns the ranges of CLUSTER SLOTS, shortened to the size limit for that many nodes.
func replyRanges(m *ring.Map, nodes int) []slots.Range {
	return slots.Shorten(exactRanges(m), lifeSlotsKB*1000*nodes, rangeSize)
}

// misroutedSlots returns the slots that the shortened CLUSTER SLOTS lists under the wrong primary.
func misroutedSlots(m *ring.Map, nodes int) (list []int) {
	for _, r := range replyRanges(m, nodes) {
		for i := int(r.Start); i <= int(r.End); i++ {
			if int(m.Slots[i].Primary) != r.Primary {
				list = append(list, i)
			}
		}
	}
	return list
}

// TestClusterLifecycle subjects clusters of 1 to 10 nodes to random faults and operator commands.
func TestClusterLifecycle(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	for seed := range testenv.Seeds(t, testenv.Iterations(12, 1)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runLifecycle(t, seed) })
	}
	t.Run("a drained and a stopped node", func(t *testing.T) {
		testenv.SoakOnly(t, "it computes for seconds")
		runLifecycle(t, 16710961403897425283)
	})
}

func runLifecycle(t *testing.T, seed uint64) {
	l, err := newLifecycle(seed)
	if err != nil {
		t.Fatal(err)
	}
	for range testenv.Iterations(lifeParts, lifeParts/2) {
		for range 1 + l.rng.IntN(lifeEvents) {
			if l.event(); err == nil {
				err = l.run(l.between(0, lifePause))
			}
		}
		if err == nil {
			err = l.settle()
		}
		if err == nil && l.rng.IntN(2) == 0 {
			err = l.checkRebalance()
		}
		if err != nil {
			t.Fatalf("%v\n%s", err, strings.Join(l.log[max(0, len(l.log)-lifeLog):], "\n"))
		}
	}
	t.Logf("%d events in %v; %d nodes, %d replicas; it took %v to settle, and the ranges of slots had %.1f KB a node then, %.1f meanwhile, when CLUSTER SLOTS named %d slots under others", l.events, l.Now,
		len(l.living()), l.wantReplicas, l.longest, l.ranges, l.moving, l.misrouted)
}

// TestRestartsDoNotFragmentMap checks that restarts do not fragment a map with scattered keys.
func TestRestartsDoNotFragmentMap(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 2, "a", "b", "c", "d", "e")
	s.runFor(t, 10*time.Second)
	s.slots = nil
	for slot := 0; slot < ring.Slots; slot += 27 {
		s.slots = append(s.slots, uint16(slot))
	}
	s.runFor(t, time.Second)
	for _, n := range []string{"b", "c", "d"} {
		if err := s.event("leave", s.nodes[id(n)]); err != nil {
			t.Fatal(err)
		}
		s.runFor(t, 2*time.Second)
		if err := s.event("restart", s.nodes[id(n)]); err != nil {
			t.Fatal(err)
		}
		s.runFor(t, 10*time.Second)
	}
	if _, kb := clusterSlots(s.Map); kb > 5*lifeSlotsKB {
		t.Errorf("CLUSTER SLOTS has %.1f KB for five nodes", kb)
	}
}
