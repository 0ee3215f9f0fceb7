package control

import (
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// transferTo carries out Decision.TransferTo in the background. It first waits for two lease renewals, which bring the
// next leader the view with the degraded nodes.
func (l *leadership) transferTo(to ring.NodeID, s *State, spawn func(func())) {
	if to == "" && !s.Nodes[s.Self].Degraded {
		l.transferAt = 0
		return
	}
	if l.transferAt == 0 {
		l.transferAt = s.Now + 2*controller.RenewInterval(s.NodeTimeout)
	}
	due := s.Now >= max(l.transferAt, time.Duration(l.plane.nextTransfer.Load()))
	if to == "" || !due || !l.voterBusy.CompareAndSwap(false, true) {
		return
	}
	l.plane.nextTransfer.Store(int64(s.Now + controller.TransferEvery*s.NodeTimeout))
	l.plane.log.Warn("the leader has bad links: transferring leadership", "to", controller.AddrIn(s.Map, to))
	spawn(func() {
		defer l.voterBusy.Store(false)
		err := l.cons.futures.do(l.ctx, func() raft.Future {
			return l.cons.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to))
		})
		if err != nil && l.ctx.Err() == nil {
			l.plane.log.Warn("could not transfer leadership", "err", err)
			l.abdicate()
		}
	})
}

// abdicate stops the heartbeats until Raft steps down. Unlike a transfer, that needs no new connection, whose
// handshake may time out on a slow link. If the others lack a quorum, this node still votes.
func (l *leadership) abdicate() {
	l.plane.log.Warn("stepping down as leader, so that the others hold an election")
	l.cons.trans.abdicating.Store(true)
	defer l.cons.trans.abdicating.Store(false)
	select {
	case <-l.ctx.Done():
	case <-time.After(l.plane.cfg.NodeTimeout):
	}
}

// linkLog logs bad links and degraded nodes on the leader.
type linkLog struct {
	logged []BadLink
}

// update must be called without locks held, because logging may be slow.
func (ll *linkLog) update(log *slog.Logger, m *ring.Map, v *View, events []controller.DegradedEvent) {
	for _, link := range v.BadLinks {
		if !slices.Contains(ll.logged, link) {
			log.Warn("a link between two nodes is bad: check the network", "node", controller.AddrIn(m, link.A), "peer", controller.AddrIn(m, link.B), "state", string(link.State))
		}
	}
	if len(v.BadLinks) == 0 && len(ll.logged) > 0 {
		log.Info("no bad link between live nodes is left")
	}
	ll.logged = v.BadLinks
	for _, e := range events {
		if e.Recovery == 0 {
			log.Info("a degraded node is back in service", "node", e.Addr)
		} else {
			log.Warn("a node is degraded: it is drained until its links are good again", "node", e.Addr, "good_for", e.Recovery)
		}
	}
}
