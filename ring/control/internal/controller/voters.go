package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

const (
	// MaxVoters is how many nodes vote in Raft: five survive the loss of two; more would slow every commit.
	MaxVoters = 5
	// voterGrace is how many NodeTimeouts a node must be silent before the cluster counts as smaller. A restart or a
	// brief partition must not change the number of voters.
	voterGrace = 30
	// minPersistentVoters is how many voters the shutdowns in a persistent cluster leave, so that it can start again
	// without any one disk.
	minPersistentVoters = 3
)

// voterCount returns how many of n nodes should vote. The result is odd, because one more voter would tolerate no more
// failures. So only one of two nodes votes: if both did, losing either would stop the cluster.
func voterCount(n int) int {
	n = min(n, MaxVoters)
	if n > 0 && n%2 == 0 {
		n--
	}
	return n
}

// shouldYieldVote reports whether n should not be a voter, for one of these reasons:
//   - It is draining, and another node stays.
//   - It is leaving, and the other voters have no quorum without it. Otherwise only a spare takes its vote. See
//     keepsVote for the exception.
//   - It is leaving, and is not a voter now.
func (s *State) shouldYieldVote(n *ring.Node) bool {
	if s.isLeaving(n) && (!s.Voters[n.ID] || s.yieldsToExit(n.ID)) {
		return true
	}
	if !n.Draining {
		return false
	}
	for i := range s.Map.Nodes {
		if o := &s.Map.Nodes[i]; !o.Draining && !s.isLeaving(o) && s.StateOf(o) != StateDown {
			return true
		}
	}
	return false
}

// yieldsToExit reports whether the voters must change before the leaving voter id exits.
func (s *State) yieldsToExit(id ring.NodeID) bool {
	return s.neededForQuorum(id, true) && !s.keepsVote()
}

// keepsVote reports whether a leaving voter takes the quorum with it, because too few nodes stay for a quorum of
// fewestVoters.
func (s *State) keepsVote() bool {
	fewest, stay := s.fewestVoters(), 0
	for i := range s.Map.Nodes {
		if n := &s.Map.Nodes[i]; !n.Draining && !s.isLeaving(n) && s.StateOf(n) != StateDown {
			stay++
		}
	}
	return fewest > 1 && stay <= fewest/2
}

// fewestVoters returns the number below which the voters must not be reduced now. An operator who has drained all nodes
// but one means that node to go on alone.
func (s *State) fewestVoters() int {
	undrained := 0
	for i := range s.Map.Nodes {
		if !s.Map.Nodes[i].Draining {
			undrained++
		}
	}
	leaves := func(n ring.Node) bool { return s.Voters[n.ID] && s.isLeaving(&n) }
	if s.persistent() && undrained > 1 && s.votes() >= minPersistentVoters && slices.ContainsFunc(s.Map.Nodes, leaves) {
		return minPersistentVoters
	}
	return 1
}

// votes returns the number of voters.
func (s *State) votes() (n int) {
	for _, votes := range s.Voters {
		if votes {
			n++
		}
	}
	return n
}

// MayDemote reports whether the voters other than id have a quorum that is not about to exit. Raft uses a configuration
// before it is committed, so after a demotion without one, not even the return of id would restore the quorum.
func MayDemote(s *State, id ring.NodeID) bool {
	alive := 0
	for other, votes := range s.Voters {
		if votes && other != id && s.voteDependable(other) {
			alive++
		}
	}
	return alive > (s.votes()-1)/2
}

func (s *State) voteDependable(id ring.NodeID) bool {
	n, l := s.Map.Node(s.Map.IndexOf(id)), s.Nodes[id]
	if n == nil || id == s.Self {
		return !l.mayExit() // a removed node runs until it has lost its vote
	}
	// An earlier leader may have allowed a leaving node to exit.
	return !s.cannotVote(n) && (!s.isLeaving(n) || s.heardRecently(&l))
}

func (s *State) isLeaving(n *ring.Node) bool {
	r := s.Nodes[n.ID].Report
	return r != nil && r.Leaving
}

// neededForQuorum reports whether the other voters would lack a quorum if id exited now. If unheard is set, voters that
// have not yet reported to this leader count as alive.
func (s *State) neededForQuorum(id ring.NodeID, unheard bool) bool {
	others := 0
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		if s.Voters[n.ID] && n.ID != id && !s.cannotVote(n) && (unheard || s.Nodes[n.ID].Report != nil) {
			others++
		}
	}
	return others <= s.votes()/2
}

// cannotVote reports whether a node is down, has been allowed to exit, or cannot write its log.
func (s *State) cannotVote(n *ring.Node) bool {
	l := s.Nodes[n.ID]
	return s.StateOf(n) == StateDown || l.mayExit() || s.diskFailed(n)
}

func (s *State) diskFailed(n *ring.Node) bool {
	r := s.Nodes[n.ID].Report
	return r != nil && r.Disk != ""
}

// unfitVoter reports whether a spare would be a better voter than n. A brief silence is no reason.
func (s *State) unfitVoter(n *ring.Node) bool {
	return s.isLeaving(n) || s.diskFailed(n) || s.silentFor(n.ID) > briefSilence*s.NodeTimeout
}

// isSpare reports whether n could become a voter.
func (s *State) isSpare(n *ring.Node) bool {
	alive := s.StateOf(n).Serving() && s.Nodes[n.ID].Report != nil
	return !s.Voters[n.ID] && alive && !s.diskFailed(n) && !s.shouldYieldVote(n)
}

// handsVoteOver reports whether a spare can take an unfit voter's vote, or has just got one.
func (s *State) handsVoteOver() bool {
	return s.votes()%2 == 0 || slices.ContainsFunc(s.Map.Nodes, func(n ring.Node) bool { return s.isSpare(&n) })
}

// exitBlockedByVote reports whether a leaving node cannot exit until the voters change.
func (s *State) exitBlockedByVote() bool {
	for i := range s.Map.Nodes {
		if n := &s.Map.Nodes[i]; s.Voters[n.ID] && s.isLeaving(n) && !s.cannotVote(n) && s.yieldsToExit(n.ID) {
			return true
		}
	}
	return false
}

// isPair reports whether the cluster effectively has two nodes. It ignores draining or long-silent non-voters, because
// an operator may have replaced a node without removing it.
func (s *State) isPair() bool {
	if len(s.Map.Nodes) <= 2 {
		return len(s.Map.Nodes) == 2
	}
	there := 0
	for i := range s.Map.Nodes {
		if n := &s.Map.Nodes[i]; s.Voters[n.ID] || !n.Draining && s.Nodes[n.ID].Report != nil && !s.longSilent(n.ID) {
			there++
		}
	}
	return there == 2
}

// nextVoterChange returns the next Raft membership change, or nil.
func (s *State) nextVoterChange() *VoterChange {
	c := s.wantedVoterChange()
	if c != nil && c.Op == DemoteVoter && !MayDemote(s, c.Node) {
		return nil
	}
	return c
}

// stayingNodes returns the nodes that decide how many should vote. Long-silent ones count only as voters that keep a
// cluster at three votes, or replaced nodes that were never removed would inflate the quorum. While an exit is blocked
// on a vote, only live nodes count, because the leaving node cannot wait for others to return.
func (s *State) stayingNodes() []*ring.Node {
	var staying, lost []*ring.Node
	waits := s.exitBlockedByVote()
	for i := range s.Map.Nodes {
		switch n := &s.Map.Nodes[i]; {
		case s.shouldYieldVote(n), waits && s.cannotVote(n):
		case !s.longSilent(n.ID):
			staying = append(staying, n)
		case s.Voters[n.ID]:
			lost = append(lost, n)
		}
	}
	if len(staying) < minNodesAfterRemoval {
		return append(staying, lost...)
	}
	return staying
}

// wantedVoterChange returns the next step towards the ideal voters. Promotions come before demotions. A spare takes the
// place of an unfit voter. Without one, a voter that is silent for voterGrace is demoted if three others stay.
func (s *State) wantedVoterChange() *VoterChange {
	if l := s.Nodes[s.Self]; l.mayExit() {
		return nil // the leader may exit mid-change, leaving too few voters to commit it
	}
	for i := range s.Map.Nodes {
		if _, in := s.Voters[s.Map.Nodes[i].ID]; !in {
			return &VoterChange{AddNonvoter, s.Map.Nodes[i].ID}
		}
	}
	for _, id := range sortedIDs(s.Voters) {
		if s.Map.IndexOf(id) == ring.None && id != s.Self {
			if down := s.voterToDemoteFirst(id); down != nil {
				return &VoterChange{DemoteVoter, down.ID}
			}
			return &VoterChange{RemoveServer, id}
		}
	}

	staying := s.stayingNodes()
	heard := 0 // a node that has not reported yet prevents demotions, but causes no promotions
	for _, n := range staying {
		if s.Voters[n.ID] || s.Nodes[n.ID].Report != nil {
			heard++
		}
	}
	spread := voterSpread{s.Map, s.newDomains()}
	stay, fewest, most := len(staying), s.fewestVoters(), spread.limit(staying)
	want, keep := max(voterCount(min(heard, most)), fewest), max(voterCount(min(stay, most)), fewest)
	stays, helps := 0, false // voters that keep their vote; whether a draining voter is still useful
	var voters, lost, spare []*ring.Node
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		switch {
		case s.Voters[n.ID] && s.longSilent(n.ID):
			lost = append(lost, n)
		case s.Voters[n.ID]:
			voters = append(voters, n)
			if !s.shouldYieldVote(n) {
				stays++
			} else {
				helps = helps || s.drainingVoteUseful(n)
			}
		case s.isSpare(n):
			spare = append(spare, n)
		}
	}
	// A live draining node keeps its vote if an even number of others remain. Otherwise only one of three nodes would
	// vote, and its failure would stop the two healthy ones.
	if helps && stays == stay && stay%2 == 0 && len(voters) == stay+1 {
		keep = len(voters)
	}
	next := spread.bestSpare(spare, voters)
	lacks := len(voters)+len(lost) < want || len(voters) < want && len(lost) > 0 || stays < want && stays < len(voters)
	lacks = lacks || len(voters) == keep && slices.ContainsFunc(voters, s.unfitVoter)
	switch {
	case lacks && next != nil:
		return &VoterChange{AddVoter, next.ID}
	case len(voters) >= keep && len(lost) > 0:
		return &VoterChange{DemoteVoter, lost[0].ID}
	case len(voters) > keep && !s.stepsDown():
		if n := s.voterToDemote(spread, voters); n != nil {
			return &VoterChange{DemoteVoter, n.ID}
		}
	case len(voters) == keep:
		return s.spreadVoters(spread, voters, spare)
	}
	return nil
}

// spreadVoters promotes a spare whose zone or machine has at least two voters fewer than another. That leaves one voter
// too many, which voterToDemote takes from the fullest.
func (s *State) spreadVoters(spread voterSpread, voters, spare []*ring.Node) *VoterChange {
	unsteady := func(n *ring.Node) bool {
		l := s.Nodes[n.ID]
		fresh := l.Report != nil && s.heardRecently(&l)
		troubled := l.Degraded || l.Probation || Restarted(s, n)
		return !fresh || troubled || s.isLeaving(n)
	}
	next := spread.bestSpare(spread.improving(slices.DeleteFunc(spare, unsteady), voters), voters)
	if next == nil || slices.ContainsFunc(voters, unsteady) {
		return nil
	}
	return &VoterChange{AddVoter, next.ID}
}

// drainingVoteUseful reports whether n is draining, but neither down nor leaving.
func (s *State) drainingVoteUseful(n *ring.Node) bool {
	r := s.Nodes[n.ID].Report
	return n.Draining && (r == nil || !r.Leaving) && s.StateOf(n) != StateDown
}

// voterToDemoteFirst returns a down voter that must be demoted before leaver is removed from Raft, because there would
// be no quorum to do so afterwards. It returns nil if there is none.
func (s *State) voterToDemoteFirst(leaver ring.NodeID) (down *ring.Node) {
	there, left := 0, 0
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		switch {
		case !s.Voters[n.ID]:
			continue
		case n.ID != s.Self && s.cannotVote(n):
			down = n
		default:
			there++
		}
		left++
	}
	if !s.Voters[leaver] || there > left/2 {
		return nil
	}
	return down
}

// stepsDown reports whether the leader should give up its vote and a healthy voter can take over.
func (s *State) stepsDown() bool {
	canTakeOver := func(n *ring.Node) bool {
		return !s.shouldYieldVote(n) && !s.cannotVote(n) && s.StateOf(n) != StateSuspect
	}
	return s.leaderYieldsVote() && s.anyOtherVoter(canTakeOver)
}

// leaderYieldsVote reports whether the leader should lose its vote, which only its successor revokes.
func (s *State) leaderYieldsVote() bool {
	self := s.Map.Node(s.Map.IndexOf(s.Self))
	if self == nil {
		return true // a removed node can be elected until it has lost its vote
	}
	replaced := s.isLeaving(self) && s.votes()%2 == 0 && !s.anyOtherVoter(s.unfitVoter)
	// The leader yields last. Raft chooses its successor, so two such voters could pass leadership back and forth.
	return (replaced || s.shouldYieldVote(self)) && !s.anyOtherVoter(s.shouldYieldVote)
}

// anyOtherVoter reports whether a voter other than the leader matches.
func (s *State) anyOtherVoter(matches func(*ring.Node) bool) bool {
	return slices.ContainsFunc(s.Map.Nodes, func(n ring.Node) bool { return n.ID != s.Self && s.Voters[n.ID] && matches(&n) })
}

// onlyVoter returns the sole voter, or "" if there are several.
func (s *State) onlyVoter() (only ring.NodeID) {
	for id, votes := range s.Voters {
		if votes && only != "" {
			return ""
		}
		if votes {
			only = id
		}
	}
	return only
}

// longSilent reports whether a node is not expected back. That takes less time once another node has replaced it.
func (s *State) longSilent(id ring.NodeID) bool {
	grace := voterGrace * s.NodeTimeout
	if s.LastView[id].ReplacedBy != "" {
		grace = briefSilence * s.NodeTimeout
	}
	return s.silentFor(id) > grace
}

// silentFor returns how long this leader has not heard from a node.
func (s *State) silentFor(id ring.NodeID) time.Duration {
	if id == s.Self {
		return 0
	}
	return s.Now - max(s.Nodes[id].LastRequest, s.LeaderSince)
}

// voterToDemote picks a surplus voter other than the leader. It prefers one that is unhealthy, then one that cannot
// vote, then one that is draining or leaving, then one in the zone and on the machine with the most voters.
func (s *State) voterToDemote(spread voterSpread, voters []*ring.Node) *ring.Node {
	rank := func(n *ring.Node) int {
		switch {
		case n.ID == s.Self:
			return 4
		case !s.StateOf(n).Serving():
			return 0
		case s.cannotVote(n):
			return 1
		case s.shouldYieldVote(n), s.isLeaving(n):
			return 2
		}
		return 3
	}
	least := slices.MinFunc(voters, func(a, b *ring.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), spread.neighbours(b, voters).compare(spread.neighbours(a, voters)), cmp.Compare(a.ID, b.ID))
	})
	if least.ID == s.Self {
		return nil
	}
	return least
}

func sortedIDs[V any](m map[ring.NodeID]V) []ring.NodeID {
	out := make([]ring.NodeID, 0, len(m))
	for id := range m {
		out = append(out, id)
	}
	slices.Sort(out)
	return out
}
