package control

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// linkProber produces Report.Links. It has a goroutine for each probed peer, and none otherwise.
type linkProber struct {
	plane *Plane

	mu sync.Mutex
	controller.Probes
	nextScan time.Duration // Mono time
}

func (lp *linkProber) init(pl *Plane) { lp.plane, lp.Probes = pl, controller.NewProbes() }

// suspect has a member probed soon. It does not block.
func (lp *linkProber) suspect(id ring.NodeID) {
	if lp.plane.Map().IndexOf(id) == ring.None {
		return
	}
	lp.mu.Lock()
	defer lp.mu.Unlock()
	lp.Suspects[id] = true
}

// report starts the probes that are due, and returns Report.Links. It must run on a goroutine of the session.
func (lp *linkProber) report(suspects []ring.NodeID) (links map[ring.NodeID]LinkState) {
	for _, id := range suspects {
		lp.suspect(id)
	}
	now, unit := Mono(), controller.LinkTimeout(lp.plane.cfg.NodeTimeout)
	lp.mu.Lock()
	defer lp.mu.Unlock()
	if now >= lp.nextScan { // a node may report hundreds of times a second
		lp.nextScan = now + controller.RenewInterval(unit)/2
		view := lp.plane.View()
		if l := lp.plane.lead.Load(); l != nil {
			view = cmp.Or(l.view.Load(), view) // a leader with slow links may get no lease itself, and thus no view
		}
		for _, id := range lp.Scan(lp.plane.Map(), view, lp.plane.Self()) {
			ctx, stop := context.WithCancel(lp.plane.session.ctx)
			peer := &controller.ProbedPeer{Wanted: true, Stop: stop}
			lp.Probed[id] = peer
			lp.plane.session.spawn(func(context.Context) { lp.run(ctx, id, peer) })
		}
	}
	for id, peer := range lp.Probed {
		if state := peer.History.State(now, unit); state != "" {
			if links == nil {
				links = map[ring.NodeID]LinkState{}
			}
			links[id] = state
		}
	}
	return links
}

// run probes a peer for as long as there is a reason.
func (lp *linkProber) run(ctx context.Context, id ring.NodeID, peer *controller.ProbedPeer) {
	unit := controller.LinkTimeout(lp.plane.cfg.NodeTimeout)
	pinger := rpc.Pinger{Self: lp.plane.bus.Identity(), Peer: id, Timeout: unit}
	defer pinger.Close()
	defer peer.Stop()
	for lp.proceed(ctx, id, peer) {
		began, pause := Mono(), unit
		var rtt time.Duration
		addr, err := lp.plane.peers.busAddr(id)
		if err == nil {
			rtt, err = pinger.Ping(ctx, addr)
		}
		lp.mu.Lock()
		peer.History.Record(probeOutcome(rtt, err, unit), began, Mono(), unit)
		if state := peer.History.State(Mono(), unit); state == "" || state == controller.LinkDoubtful {
			pause /= controller.UndecidedProbes
		}
		lp.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(began + pause - Mono()):
		}
	}
}

// proceed reports whether the peer needs another probe, and forgets the peer if not.
func (lp *linkProber) proceed(ctx context.Context, id ring.NodeID, peer *controller.ProbedPeer) bool {
	lp.mu.Lock()
	defer lp.mu.Unlock()
	cleared := !peer.Wanted && peer.History.Last == LinkGood
	if cleared || ctx.Err() != nil || lp.plane.Map().IndexOf(id) == ring.None {
		delete(lp.Probed, id)
		return false
	}
	peer.Wanted = false
	return true
}

// probeOutcome classifies one probe. It returns "" if the failure says nothing about the link. A refused connection
// counts as no answer, because a firewall refuses as a host without the process does.
func probeOutcome(rtt time.Duration, err error, unit time.Duration) LinkState {
	switch {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return ""
	case errors.Is(err, bus.ErrSecret):
		return LinkRejected
	case err != nil:
		return LinkCut
	case rtt > unit/controller.SlowLinkDivisor:
		return LinkSlow
	}
	return LinkGood
}
