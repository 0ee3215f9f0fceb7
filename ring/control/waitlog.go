package control

import (
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// waitLogInterval is the shortest time between two lines of one level about waiting slots. While nodes start, the
// reason changes with nearly every report.
const waitLogInterval = 10 * time.Second

// waitLog logs the changes of View.Waiting, and each journal that fails or recovers, once on the leader.
type waitLog struct {
	logged              Waiting
	nextInfo, nextError time.Duration // no line of that level is logged before
	failed              map[ring.NodeID]bool
}

func (wl *waitLog) update(log *slog.Logger, s *State, v *View) {
	for id, n := range v.Nodes {
		switch {
		case n.Journal.State == JournalFailed && !wl.failed[id]:
			if wl.failed == nil {
				wl.failed = map[ring.NodeID]bool{}
			}
			wl.failed[id] = true
			log.Warn("a node's journal has failed: its slots move to replicas where possible", "node", id, "problem", n.Journal.Problem)
		case n.Journal.State == JournalOK && wl.failed[id]:
			delete(wl.failed, id)
			log.Info("a node's journal works again", "node", id)
		}
	}
	wl.logWaiting(log, s, &v.Waiting)
}

func (wl *waitLog) logWaiting(log *slog.Logger, s *State, w *Waiting) {
	switch stuck := w.Stranded+w.Damaged > 0; {
	case controller.SameWaiting(w, &wl.logged):
		return
	case w.Slots == 0:
		log.Info("no slot waits for its data any more")
	case stuck && s.Now >= wl.nextError:
		wl.nextError = s.Now + waitLogInterval
		log.Error("slots have no good copy and are not served", "count", w.Slots, "slots", w.Ranges, "reason", w.Reason(s.Map))
	case !stuck && s.Now >= wl.nextInfo:
		wl.nextInfo = s.Now + waitLogInterval
		log.Info("slots wait to be restored from disk", "count", w.Slots, "slots", w.Ranges, "reason", w.Reason(s.Map))
	default:
		return
	}
	wl.logged = *w
}
