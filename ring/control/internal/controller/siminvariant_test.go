package controller

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// simInvariant names a promise of failure handling. The checks compare the map with what the simulated nodes and links
// really hold and do. They use none of the controller's predicates, so that they do not share its mistakes.
type simInvariant string

const (
	invWrites     simInvariant = "one primary, and every acknowledged write on each member"
	invLastCopy   simInvariant = "no last copy is destroyed without consent"
	invSuperseded simInvariant = "only superseded copies are discarded"
	invReplies    simInvariant = "no reply waits forever"
	invMemory     simInvariant = "new copies fit"
	invDisks      simInvariant = "one disk is dispensable after a stop"
	invStable     simInvariant = "service is stable under a lasting fault"
	invConverges  simInvariant = "placement converges after healing"
)

// violated records err, if it is the invariant's first.
func (s *sim) violated(inv simInvariant, err error) {
	if err == nil || s.violations[inv] != nil {
		return
	}
	if s.violations == nil {
		s.violations = map[simInvariant]error{}
	}
	s.violations[inv] = fmt.Errorf("%q is violated at %v: %w", inv, s.Now, err)
}

// verdict returns all recorded violations.
func (s *sim) verdict() (err error) {
	for _, inv := range slices.Sorted(maps.Keys(s.violations)) {
		err = errors.Join(err, s.violations[inv])
	}
	return err
}

// membersOf returns a slot's primary and in-sync replicas.
func (s *sim) membersOf(slot uint16) []*simNode {
	e := &s.Map.Slots[slot]
	nodes := append(make([]*simNode, 0, 1+ring.MaxReplicas), s.nodes[s.Map.ID(e.Primary)])
	for _, r := range e.Copies() {
		if e.IsInSync(r) {
			nodes = append(nodes, s.nodes[s.Map.ID(r)])
		}
	}
	return nodes
}

// complete reports whether n has every acknowledged write of the slot, in memory or on disk.
func (s *sim) complete(n *simNode, slot uint16) bool {
	return (n.runs || n.exists) && n.data[slot] >= s.acked[slot]
}

// checkInSync checks that the live members of each slot have every acknowledged write.
func (s *sim) checkInSync() error {
	for _, slot := range s.slots {
		for _, n := range s.membersOf(slot) {
			if !s.complete(n, slot) && s.processOf(n) {
				return fmt.Errorf("%s has write %d of slot %d, and %d is acknowledged: %s", name(n.id), n.data[slot], slot, s.acked[slot], showSlot(s.Map, int(slot)))
			}
		}
	}
	return nil
}

// checkConsent checks that the settings allow a slot without journals to restart empty.
func (s *sim) checkConsent(slot uint16) error {
	for _, n := range s.membersOf(slot) {
		if n.inc > s.Map.Node(s.Map.IndexOf(n.id)).Incarnation {
			continue // restarted, so its data is lost
		}
		if silent, wait := s.Now-max(n.renewed, s.LeaderSince), s.patience(n); wait < 0 || silent <= wait {
			return fmt.Errorf("slot %d is emptied, and %s may come back: it was heard %v ago", slot, name(n.id), silent)
		}
	}
	return nil
}

// patience returns how long slots must wait for the silent node n. A negative result means forever.
func (s *sim) patience(n *simNode) time.Duration {
	switch {
	case s.policy == "":
		return s.LostSlotsAfter
	case !s.evicts():
		return -1
	case s.Level < feature.PartialFailures: // no node probes its links, so none can tell that n runs
		return 30 * time.Second
	}
	for _, o := range s.nodes {
		if s.dials(o, s.leader) && s.connects(o, n) {
			return 10 * time.Minute
		}
	}
	return 30 * time.Second
}

func (s *sim) evicts() bool { return strings.HasPrefix(s.policy, "allkeys-") }

// checkDiscards checks the complete copies that the last batch has unlisted, and that their nodes will thus delete.
func (s *sim) checkDiscards(before *ring.Map) {
	changed, _ := s.Map.Since(before.Epoch)
	for slot := range changed.All() {
		was, is := &before.Slots[slot], &s.Map.Slots[slot]
		for _, at := range append([]ring.Index{was.Primary}, was.Copies()...) {
			if simLists(is, at) || s.acked[slot] == 0 || !s.complete(s.nodes[before.ID(at)], slot) {
				continue
			}
			inv := invSuperseded
			switch left, staying := s.copiesLeft(slot); {
			case left == 0:
				inv = invLastCopy
			case staying > min(s.Replicas, s.eligibleNodes(is.Primary)), max(was.ReplicaCount, is.ReplicaCount) == ring.MaxReplicas:
				continue
			case at == was.Primary && s.Level < feature.PartialFailures:
				continue // a deposed primary stays listed only from that level on
			}
			s.violated(inv, fmt.Errorf("%s loses slot %d: %s becomes %s", name(before.ID(at)), slot, showSlot(before, int(slot)), showSlot(s.Map, int(slot))))
			return
		}
	}
}

// copiesLeft counts the members that have the slot, and those of them that run and stay. It ignores a crash or a
// shutdown that is too recent for the leader to know.
func (s *sim) copiesLeft(slot uint16) (copies, staying int) {
	for _, n := range s.membersOf(slot) {
		leaves := n.leaving && s.Now-n.since > s.NodeTimeout/2
		switch has := s.complete(n, slot); {
		case s.Now-n.crashed <= s.NodeTimeout/2, has && n.runs && !leaves:
			copies, staying = copies+1, staying+1
		case has:
			copies++
		}
	}
	return copies, staying
}

// checkReplies checks that a primary that keeps its lease stops waiting for an unresponsive replica.
func (s *sim) checkReplies() error {
	for _, n := range s.sorted() {
		if !n.on() || n.leaving || s.slow > 0 {
			clear(n.waits)
		}
		for slot, since := range n.waits {
			if s.Now-since > 5*s.NodeTimeout {
				return fmt.Errorf("a reply of slot %d has waited since %v: %s", slot, since, showSlot(s.Map, int(slot)))
			}
		}
	}
	return nil
}

// checkMemory checks that the copies which the last batch has added fit, once all full syncs have finished.
func (s *sim) checkMemory(before *ring.Map) error {
	if s.memoryLimit == 0 {
		return nil
	}
	nodes, percent := s.sorted(), int64(100)
	switch missing := s.longestMissing(); {
	case s.evicts() && (missing < 2*s.NodeTimeout || missing >= 10*time.Minute):
		return nil
	case s.Map.Rebalance.Running(): // it adds copies before it drops others
		percent = simCeiling
	case missing >= 2*s.NodeTimeout: // the leader has had time to notice
		percent = 90
	}
	used, added := make([]int64, len(nodes)), make([]bool, len(nodes))
	for slot := range uint16(ring.Slots) {
		e := &s.Map.Slots[slot]
		if !nodes[e.Primary].keyed.Has(slot) {
			continue
		}
		used[e.Primary] += simSlotBytes
		for _, r := range e.Copies() {
			isNew := !simLists(&before.Slots[slot], r)
			if isNew && s.mustMove(nodes[e.Primary]) {
				continue // it may come on top of the others; see checkSurvives
			}
			used[r] += simSlotBytes
			added[r] = added[r] || isNew
		}
	}
	for i, n := range nodes {
		if added[i] && used[i] > n.limit*(percent+1)/100 {
			return fmt.Errorf("%s is filled to %d%%, and %d%% are allowed", name(n.id), 100*used[i]/n.limit, percent)
		}
	}
	return nil
}

// simCeiling is the percentage of maxmemory that a node's container holds.
const simCeiling = 115

// checkSurvives checks that a node which cannot evict has no more than its container holds.
func (s *sim) checkSurvives(n *simNode, r *Report) error {
	const slack = 16384 / ring.Slots // percent, for the empty slots that clients fill while a copy is under way
	if n.limit > 0 && !s.evicts() && r.MemoryBytes > n.limit*(simCeiling+slack)/100 {
		return fmt.Errorf("%s is killed at %d%% of its maxmemory", name(n.id), 100*r.MemoryBytes/n.limit)
	}
	return nil
}

// longestMissing returns for how long some member has been silent or leaving, without a new one in its place.
func (s *sim) longestMissing() (longest time.Duration) {
	if len(s.nodes) > s.founders {
		return 0
	}
	for _, n := range s.nodes {
		if s.Map.Node(s.Map.IndexOf(n.id)).Draining {
			continue
		}
		if longest = max(longest, s.Now-n.renewed); n.leaving {
			longest = max(longest, s.Now-n.since)
		}
	}
	return longest
}

// mustMove reports whether the slots of a primary would be lost, or stay behind a cut, without a further copy.
func (s *sim) mustMove(primary *simNode) bool {
	r := s.Nodes[primary.id].Report
	journalFailed := r != nil && r.Journal.State == JournalFailed
	persistent := s.journals && s.Level >= feature.PartialFailures && !journalFailed
	return primary.leaving && !persistent || primary.cutAt > 0 && s.Now-primary.cutAt <= 2*s.NodeTimeout
}

// checkDisks checks that a stopped cluster can restart with all its keys, whichever disk it loses.
func (s *sim) checkDisks() error {
	if n := len(s.voters()); n < 3 {
		return fmt.Errorf("the quorum depends on %d disks", n)
	}
	for slot := range uint16(ring.Slots) {
		lacks := func(n *simNode) bool { return !s.complete(n, slot) }
		if s.acked[slot] > 0 && len(slices.DeleteFunc(s.membersOf(slot), lacks)) < 2 {
			return fmt.Errorf("slot %d depends on one disk: %s", slot, showSlot(s.Map, int(slot)))
		}
	}
	return nil
}

// ready reports whether a load balancer would send clients to n.
func (s *sim) ready(n *simNode) bool {
	return n.on() && n.lease > s.Now && !n.view.Nodes[n.id].Degraded
}

// trapped reports whether a slot cannot leave a node that is not ready, because no ready node within reach would
// survive it.
func (s *sim) trapped(slot uint16, ready []*simNode) bool {
	takes := func(n *simNode) bool {
		survives := n.limit == 0 || int64(n.keyed.Len())*simSlotBytes < n.limit*(simCeiling-1)/100
		members := s.membersOf(slot)
		return slices.Contains(members, n) || (survives || n.keyed.Has(slot)) && s.dials(members[0], n)
	}
	return s.memoryLimit > 0 && !s.evicts() && !slices.ContainsFunc(ready, takes)
}

// checkService checks that each ready node serves, without delay, every slot of which one of them reaches a member.
func (s *sim) checkService() error {
	ready := slices.DeleteFunc(s.sorted(), func(n *simNode) bool { return !s.ready(n) })
	if s.leader == nil || len(ready) == 0 {
		return errors.New("no node is ready")
	}
	reachable := func(n *simNode) bool {
		if s.dials(s.leader, n) && !s.dials(n, s.leader) {
			return false // only n sees this fault, and it cannot report it
		}
		return slices.ContainsFunc(ready, func(o *simNode) bool { return s.dials(n, o) && s.dials(o, n) })
	}
	works := s.fast
	if s.memoryLimit > 0 || s.Replicas >= len(s.nodes)-1 {
		works = s.dials // a slow copy stays if it fits nowhere else
	}
	for _, slot := range s.slots {
		holders := s.membersOf(slot)
		if !slices.ContainsFunc(holders, reachable) || s.trapped(slot, ready) {
			continue
		}
		primary := holders[0]
		var problem string
		switch {
		case primary.lease <= s.Now || s.Map.Slots[slot].Next != ring.None:
			problem = "is not served"
		case slices.ContainsFunc(ready, func(n *simNode) bool { return !works(n, primary) }):
			problem = "is behind a bad link of a ready node"
		case !s.idle && slices.ContainsFunc(s.awaited(primary, slot), func(o *simNode) bool { return !works(primary, o) }):
			problem = "waits for a replica behind a bad link"
		default:
			continue
		}
		return fmt.Errorf("slot %d %s: %s", slot, problem, showSlot(s.Map, int(slot)))
	}
	return nil
}
