package longscript

import (
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// A group starts no further script beyond these limits, because other clients wait for its slots.
const (
	maxGroupTime    = 10 * time.Millisecond
	maxGroupReplies = 64 << 10 // bytes; a single longer reply declines the group
)

// Group is the txn.Work of a pipelined group of scripts. They run in sequence, and share one commit.
//
// It handles only the common case. If a script needs a rollback, a restart or a goroutine, the whole group is rolled
// back and declined, and the client's node sends the scripts one by one.
type Group struct {
	runner *Runner
	calls  []command.Planned
	caller command.Caller
	guard  command.WriteGuard
	slots  []uint16

	// The remaining fields describe the current attempt.
	now      int64 // unix ms
	began    time.Time
	current  *Work // nil between scripts
	finished []*Work
	replies  []byte
	ended    bool
	declined bool
}

// NewGroup returns the work for script calls, which it retains. slots are those of the first one's declared keys.
func (r *Runner) NewGroup(calls []command.Planned, caller command.Caller, guard command.WriteGuard, slots []uint16) *Group {
	return &Group{runner: r, calls: calls, caller: caller, guard: guard, slots: slots}
}

// Slots implements txn.Work.
func (g *Group) Slots() []uint16 { return g.slots }

// SetTime implements txn.Timed.
func (g *Group) SetTime(unixMillis int64) { g.now = unixMillis }

// Begin implements txn.Work.
func (g *Group) Begin() {
	g.endCurrent()
	g.finished, g.replies, g.ended, g.declined = nil, nil, false, false
}

// End implements driver.Ender.
func (g *Group) End() {
	if g.endCurrent(); g.ended && !g.declined {
		for _, w := range g.finished {
			w.attempt.report()
		}
	}
}

func (g *Group) endCurrent() {
	if g.current != nil {
		g.current.release()
		g.current = nil
	}
}

// Next implements txn.Work.
func (g *Group) Next(results [][]byte) []txn.Step {
	for ; !g.ended; results = nil {
		if g.current == nil {
			g.start(&g.calls[len(g.finished)])
		}
		if steps := g.current.Next(results); len(steps) > 0 && len(steps[0].Slots) > 0 {
			for i := range steps {
				steps[i].Final = false // other scripts follow
			}
			return steps
		}
		reply, undo := g.current.Reply()
		g.finished, g.replies = append(g.finished, g.current), append(g.replies, reply...)
		g.endCurrent()
		g.declined = undo || g.finished[len(g.finished)-1].attempt.wrong || len(reply) > maxGroupReplies
		g.ended = g.declined || len(g.finished) == len(g.calls) || g.overBudget()
	}
	return nil
}

// overBudget reports whether the group has used too much memory or time to start another script.
func (g *Group) overBudget() bool {
	return len(g.replies) > maxGroupReplies || time.Since(g.began) > maxGroupTime
}

func (g *Group) start(c *command.Planned) {
	if len(g.finished) == 0 {
		g.began = time.Now()
	}
	keys, _ := c.Row.KeyPositions(c.Args, nil) // the script reports invalid keys
	slots := make([]uint16, len(keys))
	for i, at := range keys {
		slots[i] = ring.SlotOf(c.Args[at])
	}
	w := g.runner.New(c.Row, c.Args, g.caller, slots)
	g.current, w.WriteGuard = w, g.guard
	w.BeginShared()
	w.SetTime(g.now)
}

// Reply implements txn.Work. The reply is an array of those of the scripts that ran.
func (g *Group) Reply() (reply []byte, undo bool) {
	if g.declined {
		return command.EmptyGroupReply, true
	}
	var w resp.Writer
	w.Array(len(g.finished))
	return append(w.B, g.replies...), false
}
