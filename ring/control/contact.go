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
	// lostAfter in multiples of NodeTimeout is how long a node must have been without a lease before its log says so: an election takes a third of one.
	lostAfter = 2
	// neededAfter in multiples of NodeTimeout is how long there must have been two nodes until the log says which one is needed: who starts three has two for a moment.
	neededAfter = 10
)

// errMinority is the answer to people who ask for something that only a leader can do.
var errMinority = errors.New("control: no majority of the nodes answers, so the cluster can decide nothing: if they are gone for good, cachectl recover goes on without them")

// contact is what a node knows about its contact with the cluster. Only keepLease uses it.
type contact struct {
	until time.Duration // Mono until which the last lease ran; without one, when this node first asked in vain
	told  bool          // the log has said that there is none

	needed  ring.NodeID   // see View.Needed, as the log has said
	another time.Duration // Mono since when it is another one than that; 0 = it is not
}

// outOfTouch is called while no leader answers. It makes View say what this node knows itself: nothing about the others,
// and since when. View also tells how this node's disk is, because that may be the reason.
func (lc *leaseClient) outOfTouch(why error) {
	disk, old, now := lc.n.diskTrouble(), lc.n.View(), Mono()
	self, since := old.Nodes[lc.n.Self()], old.Since
	if since == 0 && now > lc.contact.until {
		since = time.Now().Add(lc.contact.until - now).UnixMilli()
	}
	// Of an objection, complain tells.
	if without := now - lc.contact.until; !objection(why) && !lc.contact.told && without > lostAfter*lc.n.cfg.NodeTimeout {
		lc.contact.told = true
		votes, silent := lc.silentVoters()
		lc.n.log.Error("no leader with a majority answers: nothing is served here. Where nodes are gone for good, cachectl recover goes on without them",
			"for", without.Round(time.Millisecond), "voters", votes, "silent", silent)
	}
	if self.State == "" { // no leader has spoken to it since it started
		self.State = StateUp
	}
	if disk == self.Disk && since == old.Since {
		return
	}
	v := *old
	v.Nodes = maps.Clone(old.Nodes)
	self.Disk, v.Since = disk, since
	v.Nodes[lc.n.Self()] = self
	lc.n.view.Store(&v)
}

// inTouch notes a lease that runs until then.
func (lc *leaseClient) inTouch(until time.Duration) {
	if lc.contact.told {
		lc.n.log.Info("a leader with a majority answers again", "after", (Mono() - lc.contact.until).Round(time.Millisecond))
	}
	lc.n.heritage.served.add(lc.n.cfg.NodeTimeout, period{Mono(), until})
	lc.contact.until, lc.contact.told = until, false
}

// tellNeeded logs which of two nodes may fail.
func (lc *leaseClient) tellNeeded(v *View) {
	now := Mono()
	switch {
	case v.Needed == lc.contact.needed:
		lc.contact.another = 0
		return
	case lc.contact.another == 0:
		lc.contact.another = now
		return
	case now-lc.contact.another < neededAfter*lc.n.cfg.NodeTimeout:
		return
	}
	m := lc.n.Map()
	needed, other := m.Node(m.IndexOf(v.Needed)), (*ring.Node)(nil)
	for i := range m.Nodes {
		if x := &m.Nodes[i]; x.ID != v.Needed && !x.Draining && v.Nodes[x.ID].State != StateDown { // one that was replaced may be there still
			other = x
		}
	}
	if v.Needed != "" && (needed == nil || other == nil) {
		return
	}
	if lc.contact.needed = v.Needed; needed == nil {
		return
	}
	lc.n.log.Warn("two nodes survive the loss of only one of them, and three that of any: without the one that is needed, cachectl recover has the other go on",
		"may_fail", other.Addr, "needed", needed.Addr)
}

// silentVoters is the number of nodes that vote, and the addresses of those that gossip does not hear.
func (lc *leaseClient) silentVoters() (votes int, silent []string) {
	m, g := lc.n.Map(), lc.n.gossip.Load()
	for _, s := range lc.n.cons.Load().GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		votes++
		id := ring.NodeID(s.ID)
		if heard, known := g.Lookup(id); id == lc.n.Self() || known && heard.State != gossip.Dead {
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

// whyNot returns the error that people are shown when the leader could not be asked. "No node leads" helps more than the
// details of a failed connection.
func (n *Plane) whyNot(err error) error {
	var unreached net.Error
	if n.View().alone() > lostAfter*n.cfg.NodeTimeout && (errors.Is(err, rpc.ErrNotLeader) || errors.Is(err, ErrNoLeader) || errors.As(err, &unreached)) {
		return errMinority
	}
	return err
}
