package control

import (
	"errors"
	"maps"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

const (
	// quorumLostAfter is how many NodeTimeouts without a lease count as quorum loss. An election takes about 1/3.
	quorumLostAfter = 2
	// soleVoterWarnAfter is how many NodeTimeouts the two-node warning is delayed, because a cluster of three briefly
	// has two nodes while it starts.
	soleVoterWarnAfter = 10
)

// Errors for operator commands that need a leader while there is no quorum; see quorumError.
var (
	errMinority  = errors.New("the cluster has no quorum: restart the missing nodes, or run cachectl recover if they are permanently lost")
	errSlowDisks = errors.New("the cluster has no quorum, because slow or failing disks hold up the election: check the voters' disks")
)

// connectivity tracks whether this node can reach a leader. Only leaseClient.run uses it.
type connectivity struct {
	leaseEnd   time.Duration // Mono time at which the last lease ends; initially, that of the first request
	lossLogged bool          // the loss of quorum has been logged

	soleVoter        ring.NodeID   // the last View.SoleVoter that was logged
	soleVoterChanged time.Duration // Mono time since which View.SoleVoter differs from SoleVoter, or 0
}

// markDisconnected marks the View as stale after a failed renewal. It also records the state of the local disk, which
// may be the cause.
func (lc *leaseClient) markDisconnected(why error) {
	if lc.plane.hasSoleLease() {
		lc.markQuorum(lc.plane.LeaseUntil())
	}
	disk, old, now := lc.plane.diskProblem(), lc.plane.View(), Mono()
	self, since := old.Nodes[lc.plane.Self()], old.NoQuorumSince
	if since == 0 && now > lc.connectivity.leaseEnd {
		since = time.Now().Add(lc.connectivity.leaseEnd - now).UnixMilli()
	}
	// A refusal by the leader is no loss of quorum; logFailure logs it.
	if without := now - lc.connectivity.leaseEnd; !isRefusal(why) && !lc.connectivity.lossLogged && without > quorumLostAfter*lc.plane.longestTimeout() {
		lc.connectivity.lossLogged = true
		advice := "Restart the missing nodes, or run cachectl recover if they are permanently lost."
		if lc.plane.disksCostQuorum() {
			advice = "Slow or failing disks hold up the election: check the voters' disks."
		}
		votes, silent := lc.plane.silentVoters()
		lc.plane.log.Error("quorum lost: this node is not serving. "+advice, "for", without.Round(time.Millisecond), "voters", votes, "silent", silent)
	}
	if self.State == "" { // no leader has replied since the start
		self.State = StateUp
	}
	if disk == self.Disk && since == old.NoQuorumSince {
		return
	}
	v := *old
	v.Nodes, v.Number = maps.Clone(old.Nodes), 0 // this copy differs from the leader's, so ask for a whole view
	self.Disk, v.NoQuorumSince = disk, since
	v.Nodes[lc.plane.Self()] = self
	lc.plane.view.Store(&v)
}

// markConnected records a lease that ends at until.
func (lc *leaseClient) markConnected(until time.Duration) {
	lc.plane.recovery.served.add(lc.plane.cfg.NodeTimeout, period{Mono(), until})
	lc.markQuorum(until)
}

// markQuorum records contact with a leader, which counts as a quorum until the given Mono time.
func (lc *leaseClient) markQuorum(until time.Duration) {
	if lc.connectivity.lossLogged {
		lc.plane.log.Info("quorum restored", "after", (Mono() - lc.connectivity.leaseEnd).Round(time.Millisecond))
	}
	lc.connectivity.leaseEnd, lc.connectivity.lossLogged = until, false
}

// warnSoleVoter logs which node of a two-node cluster must not fail.
func (lc *leaseClient) warnSoleVoter(v *View) {
	now := Mono()
	switch {
	case v.SoleVoter == lc.connectivity.soleVoter:
		lc.connectivity.soleVoterChanged = 0
		return
	case lc.connectivity.soleVoterChanged == 0:
		lc.connectivity.soleVoterChanged = now
		return
	case now-lc.connectivity.soleVoterChanged < soleVoterWarnAfter*lc.plane.cfg.NodeTimeout:
		return
	}
	m := lc.plane.Map()
	needed, other := m.Node(m.IndexOf(v.SoleVoter)), (*ring.Node)(nil)
	for i := range m.Nodes {
		// A replaced node may still be in the map.
		if x := &m.Nodes[i]; x.ID != v.SoleVoter && !x.Draining && v.Nodes[x.ID].State != StateDown {
			other = x
		}
	}
	if v.SoleVoter != "" && (needed == nil || other == nil) {
		return
	}
	if lc.connectivity.soleVoter = v.SoleVoter; needed == nil {
		return
	}
	lc.plane.log.Warn("a two-node cluster survives only the loss of its non-voter: add a third node, or run cachectl recover if the voter fails",
		"may_fail", other.Addr, "needed", needed.Addr)
}

// silentVoters returns the number of voters, and the addresses of those that gossip considers dead or unknown.
func (pl *Plane) silentVoters() (votes int, silent []string) {
	m, g := pl.Map(), pl.gossip.Load()
	if g == nil { // the node is between two sessions
		return 0, nil
	}
	for _, s := range pl.cons.Load().GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		votes++
		id := ring.NodeID(s.ID)
		if heard, known := g.Lookup(id); id == pl.Self() || known && heard.State != gossip.Dead {
			continue
		}
		at := id.Short()
		if node := m.Node(m.IndexOf(id)); node != nil {
			at = node.Addr
		}
		silent = append(silent, at)
	}
	return votes, silent
}

// disksCostQuorum reports whether a quorum of the voters seems to run, and one of them has a slow or failing disk.
func (pl *Plane) disksCostQuorum() bool {
	c := pl.cons.Load()
	if c == nil {
		return false
	}
	if votes, silent := pl.silentVoters(); votes-len(silent) <= votes/2 {
		return false
	}
	for id, n := range pl.View().Nodes {
		if id != pl.Self() && n.Voter && (n.Disk != "" || n.SlowDisk) {
			return true
		}
	}
	return c.disk.lagging() || c.disk.stalled()
}

// quorumError returns the error that explains a lost quorum.
func (pl *Plane) quorumError() error {
	if pl.disksCostQuorum() {
		return errSlowDisks
	}
	return errMinority
}

// explainLeaderError replaces a connection error with a more helpful one if quorum has been lost.
func (pl *Plane) explainLeaderError(err error) error {
	var unreachable net.Error
	if noQuorumFor(pl.View()) > quorumLostAfter*pl.longestTimeout() && (errors.Is(err, rpc.ErrNotLeader) || errors.Is(err, ErrNoLeader) || errors.As(err, &unreachable)) {
		return pl.quorumError()
	}
	return err
}
