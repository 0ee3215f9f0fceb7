package control

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// How a failure reads in the logs of all nodes together.
//
// The leader tells it, in a few lines however many nodes there are: a node is down, replicas take over its slots, all slots have their
// copies again, and maybe the node is back. Every other node has lost connections to it, too, but says nothing of that: see [Witness].

// story is what a leader has told of the nodes.
type story struct {
	nodes   map[ring.NodeID]chapter
	looked  bool          // before that, the leader before this one may have left a story without its end
	trouble time.Duration // Mono since when slots lack a primary or copies because a node has gone; 0 = none do
}

// chapter is what has been told of one node.
type chapter struct {
	heard   bool // some leader has heard of it; a node that is still starting is no news
	leaving bool // it said last that it stops
	down    bool
}

// inherit takes over what an earlier leader has said, so that nothing is told twice.
func (t *story) inherit(v *View) {
	t.nodes = map[ring.NodeID]chapter{}
	for id, said := range v.Nodes {
		t.nodes[id] = chapter{heard: said.PID != 0, leaving: said.Leaving, down: said.State == StateDown}
	}
}

// tell logs which nodes have gone or come back, and when all is mended.
func (t *story) tell(log *slog.Logger, s *State) {
	nodes := make(map[ring.NodeID]chapter, len(s.Map.Nodes))
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		c, known := t.nodes[n.ID], s.Nodes[n.ID]
		down, gone := s.StateOf(n) == StateDown, s.restarted(n) || c.down && !t.looked
		if known.Report != nil {
			c.heard, c.leaving = true, known.Report.Leaving
		}
		switch {
		case down && !c.down && c.heard:
			c.down, gone = true, true
			if c.leaving {
				log.Info("a node has stopped", "node", n.ID)
			} else {
				log.Warn("a node is down", "node", n.ID, "silent_for", (s.Now - max(known.LastAsked, s.LeaderSince)).Round(time.Millisecond))
			}
		case !down && c.down && known.Describes != nil:
			if c.down = false; !s.restarted(n) { // of a new process, starts tells
				log.Info("a node is back", "node", n.ID)
			}
		}
		if gone && t.trouble == 0 && !s.allCopied() {
			t.trouble = s.Now
		}
		nodes[n.ID] = c
	}
	t.nodes, t.looked = nodes, true
	if t.trouble != 0 && s.allCopied() {
		log.Info("all slots are served and have their copies again", "after", (s.Now - t.trouble).Round(time.Millisecond))
		t.trouble = 0
	}
}

// allCopied reports whether every slot has a primary and all its copies in sync, on nodes that still have their data.
func (s *State) allCopied() bool {
	there := make([]bool, len(s.Map.Nodes))
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		there[i] = s.StateOf(n) != StateDown && !s.restarted(n)
	}
	wanted := min(s.Replicas, len(there)-1)
	for i := range s.Map.Slots {
		slot, copies := &s.Map.Slots[i], 0
		for k, r := range slot.Copies() {
			if there[r] && slot.InSync>>k&1 != 0 {
				copies++
			}
		}
		if slot.Primary == ring.None || !there[slot.Primary] || copies < wanted {
			return false
		}
	}
	return true
}

// goneWithin in multiples of NodeTimeout is how soon every node knows that another has gone, even if that was the leader.
const goneWithin = 3

// Witness logs the failures of connections to other nodes.
type Witness struct {
	Context     context.Context // nothing is logged once it has ended
	Log         *slog.Logger
	View        func() *View
	NodeTimeout time.Duration
}

// Warn logs that a connection to a node has failed with err. It is only a debug line if the node has gone, because the leader tells that.
//
// An error that the end of a process would cause is held back: until the next dial shows whether the process lives, or else until the
// leader has had time to speak. Any other error is news at once.
func (w Witness) Warn(message string, id ring.NodeID, err error, attrs ...any) HeldWarning {
	attrs = append(append([]any{"node", id}, attrs...), "err", err)
	gone := func(v NodeView) bool { return v.State == StateDown || v.Leaving }
	before := w.View().Nodes[id]
	switch {
	case gone(before):
		w.Log.Debug(message, attrs...)
		return HeldWarning{}
	case !looksLikeEnd(err):
		w.Log.Warn(message, attrs...)
		return HeldWarning{}
	}
	w.Log.Debug(message, attrs...)
	began := time.Now()
	tell := func(lives bool) {
		if now, member := w.View().Nodes[id]; w.Context.Err() == nil && member && !gone(now) && (lives || now.PID == before.PID) {
			w.Log.Warn(message, append(attrs, "ago", time.Since(began).Round(time.Millisecond))...)
		}
	}
	return HeldWarning{time.AfterFunc(goneWithin*w.NodeTimeout, func() { tell(false) }), tell}
}

// looksLikeEnd reports whether the end of a process causes such an error at those who talk to it.
func looksLikeEnd(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNREFUSED)
}

// HeldWarning is a warning about a lost connection that a [Witness] holds back. The zero value is none.
type HeldWarning struct {
	timer *time.Timer
	tell  func(lives bool)
}

// Dialled is told how a dial to the node has ended. Only the first one after the loss counts. If it succeeds, the process has lived all the
// time, and the warning is logged now. If nobody listens, the process has ended, even if the next one has the same PID, as in a container.
func (h *HeldWarning) Dialled(err error) {
	switch {
	case h.timer == nil:
	case err == nil && h.timer.Stop():
		h.tell(true)
	case errors.Is(err, syscall.ECONNREFUSED):
		h.timer.Stop()
	}
	*h = HeldWarning{}
}
