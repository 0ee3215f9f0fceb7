package node

import (
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring/control"
)

// disconnectDelay is how long a node with a cut link fails its readiness check before it disconnects its clients. Until
// the load balancer has noticed, they might come back. The Helm chart's probe takes ten seconds.
const disconnectDelay = 12 * time.Second

// cutWatch times the one disconnect in each period in which the node is degraded.
type cutWatch struct {
	mu   sync.Mutex
	at   time.Duration // Mono time at which the disconnect is due, or 0
	done bool
}

// due reports whether to disconnect the clients now.
func (w *cutWatch) due(self *control.NodeView, now time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !self.Degraded:
		w.at, w.done = 0, false
	case w.at == 0:
		w.at = now + disconnectDelay
	case self.Cut && now >= w.at && !w.done:
		w.done = true
		return true
	}
	return false
}

// disconnectIfCut makes the clients of a node that cannot reach all slots connect anew, which takes them to a ready
// node. Those that come back may stay, because they have no other address.
func (s *Server) disconnectIfCut() {
	self := s.opt.Cluster.View().Nodes[s.opt.Self.ID]
	if s.cut.due(&self, clock.Mono()) {
		s.wg.Go(func() { s.DisconnectClients("this node cannot reach all others") })
	}
}

// DisconnectClients closes the current clients' connections, and logs why. It must not be called on a loop.
func (s *Server) DisconnectClients(why string) {
	s.log.Warn(why+": disconnecting its clients once", "clients", s.sessions.Clients())
	for _, l := range s.loops {
		s.post(l.ev, l.sessions.DisconnectClients)
	}
}
