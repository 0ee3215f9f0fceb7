// Package operations measures the operations whose duration depends on the size of the data.
//
// Each node tracks its own part (tracker.go), and sends the figures with its report to the leader. So they survive a
// change of leader, and any node can add them up from the leader's view (describe.go). Older nodes report none.
package operations

import (
	"time"

	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// Sample is the state of a node's work at one moment, in bytes.
type Sample struct {
	SyncLeft int64                 // memory of the slots that full syncs have yet to copy; see [MissingCopies]
	SyncSent int64                 // see control.Report.SyncBytes
	Backlogs map[ring.NodeID]int64 // what each connected replica has yet to catch up on

	Load, Snapshot, Save Count
	SaveStep             int // a backup.Step, or 0
}

// Count is the state of an operation that counts its own bytes. It is zero unless the operation runs.
type Count struct{ Done, Total int64 }

// Tracker turns one node's samples into figures. The zero value is ready to use. It is not safe for concurrent use.
type Tracker struct {
	last                    Sample
	lastAt                  time.Time
	sync, catchUp, snapshot part
	load, save              progress.Estimator
	unfinished              int64  // bytes that full syncs have sent of slots which still count in SyncLeft
	rebalance               uint64 // see control.Operations
}

// maxCompaction is how many times smaller than its memory a slot may be in a full sync.
const maxCompaction = 8

// Observe returns the node's figures. v and m say whether the cluster's operations continue on other nodes.
func (t *Tracker) Observe(now time.Time, s Sample, m *ring.Map, v *control.View) control.Operations {
	if t.lastAt.IsZero() {
		t.last, t.lastAt = s, now
	}
	if s.SaveStep != t.last.SaveStep {
		t.save = progress.Estimator{}
	}
	id := runningRebalance(m)
	if id != t.rebalance {
		t.rebalance, t.sync = id, part{}
	}
	all := sumOf(m, v)
	o := control.Operations{
		Sync:     t.sync.observe(t.lastAt, now, t.syncGain(&s), s.SyncLeft-t.unfinished, running(all.Sync) || id != 0),
		CatchUp:  t.observeCatchUp(now, &s, running(all.CatchUp)),
		Snapshot: t.observeSnapshot(now, &s, running(all.Snapshot)),
		Load:     observeCount(&t.load, now, s.Load),
		Save:     observeCount(&t.save, now, s.Save), SaveStep: s.SaveStep,
		Rebalance: id,
	}
	t.last, t.lastAt = s, now
	return o
}

// syncGain returns by how much the full syncs have advanced, and updates t.unfinished.
//
// Slots count with their memory, as in the plan of a rebalance, so that the total does not drift. The bytes sent show
// the progress within a large slot, and tell copied slots from those whose copy is cancelled.
func (t *Tracker) syncGain(s *Sample) int64 {
	before, recent := t.unfinished, max(0, s.SyncSent-t.last.SyncSent)
	sent, fall := before+recent, t.last.SyncLeft-s.SyncLeft
	finished := max(0, fall)
	switch {
	case t.last.SyncLeft == 0, -fall > recent: // new work hides the slots that were finished
		finished = recent
	case fall > maxCompaction*sent:
		finished = sent
	}
	t.unfinished = max(0, min(sent-finished, s.SyncLeft-1))
	return max(0, finished+t.unfinished-before)
}

func (t *Tracker) observeCatchUp(now time.Time, s *Sample, elsewhere bool) control.Progress {
	var gained, left int64
	for id, bytes := range s.Backlogs {
		gained, left = gained+max(0, t.last.Backlogs[id]-bytes), left+bytes
	}
	return t.catchUp.observe(t.lastAt, now, gained, left, elsewhere)
}

func (t *Tracker) observeSnapshot(now time.Time, s *Sample, elsewhere bool) control.Progress {
	was, is := t.last.Snapshot, s.Snapshot
	if is == (Count{}) {
		return t.snapshot.observe(t.lastAt, now, max(0, was.Total-was.Done), 0, elsewhere)
	}
	return t.snapshot.observe(t.lastAt, now, max(0, is.Done-was.Done), max(1, is.Total-is.Done), elsewhere)
}

func observeCount(e *progress.Estimator, now time.Time, c Count) control.Progress {
	if c == (Count{}) {
		*e = progress.Estimator{}
		return control.Progress{}
	}
	return control.Progress(e.Observe(now, c.Done, c.Total))
}

// part is a node's part of an operation of the whole cluster. It is zero while there is none.
type part struct {
	begun bool
	done  int64
	rate  progress.Estimator
}

// observe adds the bytes gained since the previous sample. A finished part is reported for as long as the operation
// continues elsewhere, so that the cluster's sum does not fall.
func (p *part) observe(previous, now time.Time, gained, left int64, elsewhere bool) control.Progress {
	switch {
	case left <= 0 && !elsewhere:
		*p = part{}
		return control.Progress{}
	case left <= 0:
		*p = part{done: p.done + gained}
		return control.Progress{Done: p.done, Total: p.done}
	case !p.begun && gained > 0:
		p.rate.Observe(previous, p.done, 0)
	}
	p.begun, p.done = true, p.done+gained
	return control.Progress(p.rate.Observe(now, p.done, p.done+left))
}

func runningRebalance(m *ring.Map) (id uint64) {
	if m.Rebalance.Running() {
		return m.Rebalance.ID
	}
	return 0
}

func running(p control.Progress) bool { return p.Done < p.Total }
