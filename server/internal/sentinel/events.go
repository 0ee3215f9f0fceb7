package sentinel

import (
	"maps"
	"slices"
	"time"
)

// event is a message of Sentinel's pub/sub.
type event struct{ channel, text string }

// change is a step between two topologies.
type change struct{ from, to *Topology }

// watch announces changes until the server closes. If the node stays without a lease, watch disconnects its clients
// once, so that they ask another sentinel: no error reply makes them do that. It counts waits instead of reading the
// clock, so that a pause of the process is no outage.
func (s *Server) watch() {
	refreshed := s.nextRefresh() // kept across timeouts, or a Refresh that coincides with one would be lost
	for silent := 0; ; {
		s.announce()
		select {
		case <-refreshed:
			refreshed, silent = s.nextRefresh(), 0
		case <-time.After(s.opt.NodeTimeout):
			silent++
			if cluster := s.opt.Cluster; silent == outageTimeouts+1 && cluster.Unleased() > 0 && len(cluster.Topology().Others) > 0 {
				s.opt.DisconnectClients("this node has no quorum")
			}
		case <-s.ctx.Done():
			return
		}
	}
}

// announce queues the latest change for all subscribers. A node without a lease may be wrong, and says nothing.
func (s *Server) announce() {
	s.announcing.Lock()
	defer s.announcing.Unlock()
	if (change{s.announced, s.opt.Cluster.Topology()}).removesLiveNode() {
		s.sleep(s.opt.NodeTimeout / 2) // that node must first learn of it, and close its connections
	}
	ch := change{s.announced, s.opt.Cluster.Topology()}
	if s.opt.Cluster.Unleased() > 0 || ch.to.Provisional {
		return
	}
	if s.announced = ch.to; !ch.matters() {
		return
	}
	s.mu.Lock()
	maps.DeleteFunc(s.probes, func(id string, _ *probe) bool { return ch.to.find(id) == nil })
	s.mu.Unlock()
	for _, c := range s.connections() {
		c.notify(ch)
	}
}

func (ch change) removesLiveNode() bool {
	return slices.ContainsFunc(ch.from.Others, func(n *Node) bool { return !n.Down && ch.to.find(n.ID) == nil })
}

// matters reports whether any subscriber may get an event.
func (ch change) matters() bool {
	same := func(a, b *Node) bool { return *a == *b }
	return !slices.EqualFunc(ch.from.Masters[:], ch.to.Masters[:], same) || !slices.EqualFunc(ch.from.Others, ch.to.Others, same)
}

// events returns what a subscriber in a bucket learns of the change.
func (ch change) events(names []string, bucket uint8, isTLS bool, r route) (events []event) {
	from, to := r.clientAddr(ch.from.Masters[bucket], isTLS), r.clientAddr(ch.to.Masters[bucket], isTLS)
	if from != to {
		for _, name := range names {
			// node-redis misses the first event, and looks up the master after the second.
			events = append(events, event{"+switch-master", name + " " + from + " " + to}, event{"+sdown", "master " + name + " " + from})
		}
	}
	for _, n := range ch.to.listed(isTLS) {
		if was := ch.from.find(n.ID); n.Down || was != nil && *was == *n {
			continue
		}
		for _, name := range names {
			events = append(events, event{"+sentinel", "sentinel " + n.ID + " " + r.host(n) + " " + n.Sentinel.like(isTLS) + " @ " + name + " " + to})
		}
	}
	return events
}
