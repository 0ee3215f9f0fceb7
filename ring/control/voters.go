package control

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// changeVoter applies one Raft membership change. The node ID stands in for the address; see addressProvider.
func (l *leadership) changeVoter(c VoterChange) {
	id, at, timeout := raft.ServerID(c.Node), raft.ServerAddress(c.Node), l.plane.cfg.NodeTimeout
	if c.Op == AddVoter && !l.acceptsRaftConn(c.Node) {
		return // the controller will retry
	}
	if c.Op == DemoteVoter { // no exit may be approved between this check and the commit
		l.proposing.Lock()
		defer l.proposing.Unlock()
		if s := l.currentState(); !controller.MayDemote(&s, c.Node) || !l.reachesQuorumWithout(c.Node) {
			return
		}
	}
	err := l.cons.futures.do(context.Background(), func() raft.Future {
		switch c.Op {
		case AddVoter:
			return l.cons.AddVoter(id, at, 0, timeout)
		case AddNonvoter:
			return l.cons.AddNonvoter(id, at, 0, timeout)
		case DemoteVoter:
			return l.cons.DemoteVoter(id, 0, timeout)
		default:
			return l.cons.RemoveServer(id, 0, timeout)
		}
	})
	if c.Op == RemoveServer {
		l.cons.trans.wake(id)
	}
	if err != nil {
		l.plane.log.Debug("could not change the voters", "op", string(c.Op), "node", c.Node, "err", err)
		return
	}
	l.plane.log.Info("the voters changed", "op", string(c.Op), "node", c.Node)
	signal(l.events)
}

// reachesQuorumWithout reports whether a quorum of the other voters answers heartbeats. The controller knows only of
// their lease requests, which may arrive although this leader cannot connect to them.
func (l *leadership) reachesQuorumWithout(id ring.NodeID) bool {
	servers := l.servers()
	delete(servers, id)
	at := l.lastQuorumTime(servers)
	return at >= 0 && Mono()-at < rpcTimeout(l.plane.cfg.NodeTimeout)
}
