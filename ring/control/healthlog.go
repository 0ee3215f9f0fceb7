package control

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Only the leader logs a node failure, in a few lines regardless of cluster size: the node is down, replicas take over,
// all slots are replicated again, the node is back. Other nodes suppress their connection errors; see [ConnLogger].

// healthLog logs node health transitions on the leader.
type healthLog struct {
	nodes         map[ring.NodeID]loggedHealth
	initialized   bool          // false until the first update, which picks up an outage from the previous term
	degradedSince time.Duration // Mono time since which a failure has left slots degraded, or 0
}

type loggedHealth struct {
	seen    bool // the node has reported to some leader, so it is not just slow to start
	leaving bool
	down    bool
}

// inherit starts from the previous leader's view, so that nothing is logged twice.
func (h *healthLog) inherit(v *View) {
	h.nodes = map[ring.NodeID]loggedHealth{}
	for id, said := range v.Nodes {
		h.nodes[id] = loggedHealth{seen: said.PID != 0, leaving: said.Leaving, down: said.State == StateDown}
	}
}

// update logs nodes that went down or returned, and the moment when all slots are fully replicated again.
func (h *healthLog) update(log *slog.Logger, s *State) {
	nodes := make(map[ring.NodeID]loggedHealth, len(s.Map.Nodes))
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		c, known := h.nodes[n.ID], s.Nodes[n.ID]
		down, gone := s.StateOf(n) == StateDown, controller.Restarted(s, n) || c.down && !h.initialized
		if known.Report != nil {
			c.seen, c.leaving = true, known.Report.Leaving
		}
		switch {
		case down && !c.down && c.seen:
			c.down, gone = true, true
			if c.leaving {
				log.Info("a node has stopped", "node", n.ID)
			} else {
				log.Warn("a node is down", "node", n.ID, "silent_for", (s.Now - max(known.LastRequest, s.LeaderSince)).Round(time.Millisecond))
			}
		case !down && c.down && known.Advertised != nil:
			if c.down = false; !controller.Restarted(s, n) { // ChangeLog reports restarts
				log.Info("a node is back", "node", n.ID)
			}
		}
		if gone && h.degradedSince == 0 && !controller.FullyReplicated(s) {
			h.degradedSince = s.Now
		}
		nodes[n.ID] = c
	}
	h.nodes, h.initialized = nodes, true
	if h.degradedSince != 0 && controller.FullyReplicated(s) {
		log.Info("all slots are served and fully replicated again", "after", (s.Now - h.degradedSince).Round(time.Millisecond))
		h.degradedSince = 0
	}
}

// goneWithin is how many NodeTimeouts it takes all nodes to learn of a failure, even the leader's.
const goneWithin = 3

// ConnLogger logs failed connections to peers, unless a node failure explains them.
type ConnLogger struct {
	Context     context.Context // deferred warnings are dropped once it ends
	Log         *slog.Logger
	View        func() *View
	NodeTimeout time.Duration
}

// Warn logs a failed connection to node id. If the node is down or leaving, it logs at debug level, because the leader
// reports that. If err looks like a process exit, the warning is deferred until the next dial shows that the process is
// alive, or until the leader has had time to declare it down.
func (w ConnLogger) Warn(message string, id ring.NodeID, err error, attrs ...any) DeferredWarning {
	attrs = append(append([]any{"node", id}, attrs...), "err", err)
	gone := func(v NodeView) bool { return v.State == StateDown || v.Leaving }
	before := w.View().Nodes[id]
	switch {
	case gone(before):
		w.Log.Debug(message, attrs...)
		return DeferredWarning{}
	case !looksLikeExit(err):
		w.Log.Warn(message, attrs...)
		return DeferredWarning{}
	}
	w.Log.Debug(message, attrs...)
	began := time.Now()
	emit := func(lives bool) {
		if now, member := w.View().Nodes[id]; w.Context.Err() == nil && member && !gone(now) && (lives || now.PID == before.PID) {
			w.Log.Warn(message, append(attrs, "ago", time.Since(began).Round(time.Millisecond))...)
		}
	}
	return DeferredWarning{time.AfterFunc(goneWithin*w.NodeTimeout, func() { emit(false) }), emit}
}

// looksLikeExit reports whether the exit of the peer's process could have caused err.
func looksLikeExit(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNREFUSED)
}

// DeferredWarning is a pending warning from a [ConnLogger]. The zero value is empty.
type DeferredWarning struct {
	timer *time.Timer
	emit  func(lives bool)
}

// Dialled resolves the warning with the result of the first redial. Success means that the peer stayed alive, so the
// warning is logged. A refusal means that it exited, even if its replacement has the same PID, as in a container.
func (w *DeferredWarning) Dialled(err error) {
	switch {
	case w.timer == nil:
	case err == nil && w.timer.Stop():
		w.emit(true)
	case errors.Is(err, syscall.ECONNREFUSED):
		w.timer.Stop()
	}
	*w = DeferredWarning{}
}
