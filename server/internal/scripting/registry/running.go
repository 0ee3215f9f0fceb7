package registry

import (
	"errors"
	"sync"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Running is a script that runs beside the event loops.
type Running struct {
	function bool
	args     [][]byte // of the command that calls it
	since    time.Time
	end      *time.Timer // ends it if it takes too long

	// The driver of transactions owns these.
	left    time.Duration // of longest, when it was last resumed or paused
	resumed time.Time     // zero while it is paused

	mu struct {
		sync.Mutex
		stopper *engine.Stopper // of the attempt that is under way
		killed  error           // why it was ended
	}
}

// running are all of them.
type running struct {
	sync.Mutex
	list map[*Running]bool
}

// longest is how long a script may run. Redis has no such limit, but nobody may be there to end it.
const longest = time.Minute

var errLongest = errors.New("the script was ended after a minute, and all that it has done was taken back")

// TakePlace answers false if as many scripts run beside the event loops as may.
func (n *Registry) TakePlace() bool {
	if n.places.Add(1) > Places {
		n.places.Add(-1)
		return false
	}
	return true
}

// LeavePlace ends TakePlace.
func (n *Registry) LeavePlace() {
	n.places.Add(-1)
	n.opt.Wake()
}

// Begin notes a script that begins to run. args are those of its command.
func (n *Registry) Begin(function bool, args [][]byte) *Running {
	r := &Running{function: function, args: args, since: time.Now(), left: longest, resumed: time.Now()}
	r.end = time.AfterFunc(longest, func() { r.kill(errLongest) })
	n.running.Lock()
	defer n.running.Unlock()
	n.running.list[r] = true
	return r
}

// End notes that it has ended.
func (n *Registry) End(r *Running) {
	n.running.Lock()
	defer n.running.Unlock()
	r.end.Stop()
	delete(n.running.list, r)
}

// Close stops the timers of the scripts that the node's shutdown has interrupted. Each would keep the node's memory
// reachable until it fires. Call it after the transaction driver has ended.
func (n *Registry) Close() {
	n.running.Lock()
	defer n.running.Unlock()
	for r := range n.running.list {
		r.end.Stop()
	}
}

// Pause stops the clock of the time limit, while the script waits for its slot locks.
func (r *Running) Pause() {
	if !r.resumed.IsZero() {
		r.end.Stop()
		r.left, r.resumed = r.left-time.Since(r.resumed), time.Time{}
	}
}

// Resume ends a pause, if there is one.
func (r *Running) Resume() {
	if r.resumed.IsZero() {
		r.resumed = time.Now()
		r.end.Reset(r.left)
	}
}

// Attempt has a kill end an attempt.
func (r *Running) Attempt(s *engine.Stopper) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.stopper = s; r.mu.killed != nil {
		s.Stop(r.mu.killed)
	}
}

func (r *Running) kill(why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.killed == nil {
		if r.mu.killed = why; r.mu.stopper != nil {
			r.mu.stopper.Stop(why)
		}
	}
}

// Killed is why the script was ended, or nil.
func (r *Running) Killed() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.killed
}

// Kind says what runs, and what a kill is for.
type Kind string

// The kinds.
const (
	KindScript   Kind = "script"
	KindFunction Kind = "function"
)

func (r *Running) kind() Kind {
	if r.function {
		return KindFunction
	}
	return KindScript
}

// Run describes a script that runs.
type Run struct {
	Kind   Kind     `json:"kind"`
	Args   [][]byte `json:"args"`
	Millis int64    `json:"ms"`
}

// killHere ends the oldest script of a kind at this node, besides those that are ending.
func (n *Registry) killHere(kind Kind) (killed bool, other bool) {
	n.running.Lock()
	defer n.running.Unlock()
	var oldest *Running
	for r := range n.running.list {
		if r.kind() != kind {
			other = true
		} else if r.Killed() == nil && (oldest == nil || r.since.Before(oldest.since)) {
			oldest = r
		}
	}
	if oldest == nil {
		return false, other
	}
	oldest.kill(engine.ErrKilled)
	return true, false
}

// What Redis answers if nothing can be killed.
var (
	errNotBusy  = errors.New("NOTBUSY No scripts in execution right now.")                                               //nolint:staticcheck // Redis's words
	errBusyEval = errors.New("BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.")   //nolint:staticcheck // Redis's words
	errBusyCall = errors.New("BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.") //nolint:staticcheck // Redis's words
)

// Kill ends the scripts of a kind that run longest, one at each node.
func (n *Registry) Kill(kind Kind) error {
	killed, other := n.killHere(kind)
	n.others(n.opt.Context, &Question{Kill: kind}, func(a *Answer) {
		killed, other = killed || a.Killed, other || a.Others
	})
	return killResult(kind, killed, other)
}

// KillLocal is Kill for this node alone.
func (n *Registry) KillLocal(kind Kind) error {
	killed, other := n.killHere(kind)
	return killResult(kind, killed, other)
}

func killResult(kind Kind, killed, other bool) error {
	switch {
	case killed:
		return nil
	case !other:
		return errNotBusy
	case kind == KindScript:
		return errBusyCall
	}
	return errBusyEval
}

// Longest is the function that has run longest, at any node, or nil.
func (n *Registry) Longest() (longest *Run) {
	take := func(r *Run) {
		if r != nil && (longest == nil || r.Millis > longest.Millis) {
			longest = r
		}
	}
	take(n.LongestLocal())
	n.others(n.opt.Context, &Question{Running: true}, func(a *Answer) { take(a.Running) })
	return longest
}

// LongestLocal is Longest for this node alone.
func (n *Registry) LongestLocal() (longest *Run) {
	n.running.Lock()
	defer n.running.Unlock()
	for r := range n.running.list {
		if ms := time.Since(r.since).Milliseconds(); r.function && (longest == nil || ms > longest.Millis) {
			longest = &Run{Kind: r.kind(), Args: r.args, Millis: ms}
		}
	}
	return longest
}
