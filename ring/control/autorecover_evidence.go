package control

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// Without a quorum, nobody can tell a dead voter from one beyond a partition. So an automatic recovery never acts on
// silence, or on refused connections. It needs an answer for every member of the newest map that the survivors know:
//   - The member itself answers. It is a survivor, and promises to follow the node that recovers (recover.go).
//   - Or a node without a cluster has its endpoint: its hostname and port or, if it has no hostname of its own, its bus
//     address. Two processes cannot have one endpoint, so the member has ended, and its directory has been replaced.
//
// A partition alone replaces no node, so it causes no recovery. With replaced nodes, at most one cluster results:
//   - The old cluster cannot go on, because each of its members is gone, or has no lease and follows.
//   - Two recoveries need the promises of the same survivors, so one fails. Once the other has begun, its founder is
//     neither a survivor nor without a cluster, which blocks all later ones. While a partition separates survivors,
//     no side recovers.
//   - The evidence is checked again after the promises. A member that returns before that check stops the recovery.
//     One that returns later learns of the promise, and waits for the result before it votes (followAtStart).
//   - The new nodes form no cluster of their own, because their --join or an invitation leads to a survivor
//     (formation.go). If one does, it is no evidence.
//
// Rejected: recovering once a majority of the voters is replaced. The survivors' voters may be outdated: nodes that
// stop gracefully beyond a partition hand their votes over, until one silent member is a quorum by itself.
//
// Two things remain that no survivor can see. A member may run elsewhere, although a new node has its endpoint; reused
// IP addresses do not mislead if nodes have hostnames. And nodes may have joined beyond a partition before all members
// there were replaced; they are noticed only if --join lists them. If a partition hides such nodes and they have a
// quorum, the result is that of cachectl recover on the wrong side; see servingHistory.

var errNotReplaced = errors.New("neither answers, nor has a new node with --auto-recover yes taken its place")

// newcomer is what a node with Config.AutoRecover and without a cluster tells about itself.
type newcomer struct {
	Hostname string        `json:"hostname,omitempty"`
	Sees     []ring.NodeID `json:"sees,omitempty"` // the nodes that its --join and its invitations lead to
}

// census is a survivor's knowledge of a cluster without a quorum. Its methods do no I/O.
type census struct {
	members   []ring.Node
	voters    []ring.NodeID
	hostnames map[ring.NodeID]string
	seeds     []seed                   // the survivor's --join, with bus addresses
	replies   map[string]discoverReply // by bus address
}

// check returns nil if the survivors may recover by themselves, and otherwise what they wait for.
func (c *census) check() error {
	survivors := c.survivors()
	answering := 0
	for _, id := range c.voters {
		if !c.isMember(id) {
			return fmt.Errorf("the address of voter %s is not known", id.Short())
		}
		if _, ok := survivors[id]; ok {
			answering++
		}
	}
	if answering > len(c.voters)/2 {
		return errHasQuorum
	}
	newcomers := c.newcomers(survivors)
	for i := range c.members {
		n := &c.members[i]
		switch r, answers := survivors[n.ID]; {
		case answers && !r.AutoRecover:
			return fmt.Errorf("%s runs without --auto-recover yes", n.Addr)
		case !answers && !c.isReplaced(n, newcomers) && !c.wasReplacedEarlier(n):
			return fmt.Errorf("node %s at %s %w", n.ID.Short(), n.Addr, errNotReplaced)
		}
	}
	return c.checkSeeds()
}

func (c *census) isMember(id ring.NodeID) bool {
	return slices.ContainsFunc(c.members, func(n ring.Node) bool { return n.ID == id })
}

// survivors returns the replies of the members.
func (c *census) survivors() map[ring.NodeID]discoverReply {
	survivors := map[ring.NodeID]discoverReply{}
	for _, r := range c.replies {
		if r.Member && c.isMember(r.ID) {
			survivors[r.ID] = r
		}
	}
	return survivors
}

// newcomers returns, by bus address, the nodes without a cluster that are going to join this one: they see a survivor,
// or another such node. The others are meant for another cluster.
func (c *census) newcomers(survivors map[ring.NodeID]discoverReply) map[string]*newcomer {
	found, ours := map[string]*newcomer{}, map[ring.NodeID]bool{}
	for id := range survivors {
		ours[id] = true
	}
	for before := -1; len(found) > before; {
		before = len(found)
		for addr, r := range c.replies {
			if !r.Member && r.Newcomer != nil && slices.ContainsFunc(r.Newcomer.Sees, func(id ring.NodeID) bool { return ours[id] }) {
				found[addr], ours[r.ID] = r.Newcomer, true
			}
		}
	}
	return found
}

// isReplaced reports whether a newcomer has the endpoint of n. A hostname that members share, such as a load
// balancer's, identifies none of them.
func (c *census) isReplaced(n *ring.Node, newcomers map[string]*newcomer) bool {
	name := c.hostnames[n.ID]
	ownName := name != "" && !slices.ContainsFunc(c.members, func(o ring.Node) bool {
		return o.ID != n.ID && c.hostnames[o.ID] == name && portOf(o.Bus) == portOf(n.Bus)
	})
	for addr, by := range newcomers {
		hasAddr := addr == n.Bus && (name == "" || by.Hostname == name)
		hasName := ownName && by.Hostname == name && portOf(addr) == portOf(n.Bus)
		if hasAddr || hasName {
			return true
		}
	}
	return false
}

// wasReplacedEarlier reports whether the cluster had admitted a later node at the address of n while it still had a
// quorum, and nobody has removed n since. That node is a member, so it must answer or be replaced itself.
func (c *census) wasReplacedEarlier(n *ring.Node) bool {
	return slices.ContainsFunc(c.members, func(o ring.Node) bool {
		return o.Bus == n.Bus && c.hostnames[o.ID] == c.hostnames[n.ID] && o.Incarnation > n.Incarnation
	})
}

// checkSeeds returns an error if --join may lead to a node that has joined without the survivors' knowledge.
func (c *census) checkSeeds() error {
	for _, s := range c.seeds {
		if err := s.checkAnswered(c.replies); err != nil {
			return err
		}
		for _, addr := range s.addrs {
			if r := c.replies[addr]; r.Member && !c.isMember(r.ID) {
				return fmt.Errorf("%s leads to the unknown node %s, which is in a cluster", s.name, r.ID.Short())
			}
		}
	}
	return nil
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
