package registry

import (
	"errors"
	"sync"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Running is a long-running script, which runs off the event loops.
type Running struct {
	function bool
	args     [][]byte // the invoking command
	since    time.Time
	end      *time.Timer // kills the script at maxRunTime

	// left and resumed need no lock: only the transaction driver uses them.
	left    time.Duration // remaining run time as of the last pause
	resumed time.Time     // when the script started or last resumed; zero while paused

	mu struct {
		sync.Mutex
		stopper *engine.Stopper // interrupts the current attempt
		killed  error           // why the script was killed
	}
}

type running struct {
	sync.Mutex
	list map[*Running]bool
}

// maxRunTime limits a script's run time. Redis has no such limit, but relies on an operator to send SCRIPT KILL.
const maxRunTime = time.Minute

var errTimeLimit = errors.New("the script timed out after one minute and was rolled back")

// AcquirePermit reserves one of the [MaxLongScripts] permits, and reports whether one was free.
func (reg *Registry) AcquirePermit() bool {
	if reg.permits.Add(1) > MaxLongScripts {
		reg.permits.Add(-1)
		return false
	}
	return true
}

// ReleasePermit returns a permit, and wakes the requests that wait for one.
func (reg *Registry) ReleasePermit() {
	reg.permits.Add(-1)
	reg.opt.Wake()
}

// Begin registers a long-running script and starts its time limit. args is the invoking command.
func (reg *Registry) Begin(function bool, args [][]byte) *Running {
	r := &Running{function: function, args: args, since: time.Now(), left: maxRunTime, resumed: time.Now()}
	r.end = time.AfterFunc(maxRunTime, func() { r.kill(errTimeLimit) })
	reg.running.Lock()
	defer reg.running.Unlock()
	reg.running.list[r] = true
	return r
}

// End unregisters a script.
func (reg *Registry) End(r *Running) {
	reg.running.Lock()
	defer reg.running.Unlock()
	r.end.Stop()
	delete(reg.running.list, r)
}

// Close stops the timers of the scripts that the node's shutdown has interrupted. Each would keep the node's memory
// reachable until it fires. Call it after the transaction driver has ended.
func (reg *Registry) Close() {
	reg.running.Lock()
	defer reg.running.Unlock()
	for r := range reg.running.list {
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

// Attempt sets the stopper of the current attempt, and triggers it if the script has already been killed.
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

// Killed returns why the script was killed, or nil.
func (r *Running) Killed() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.killed
}

// Kind distinguishes scripts from functions, for SCRIPT KILL and FUNCTION KILL.
type Kind string

// Values of [Kind].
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

// Run describes a running script or function, for FUNCTION STATS.
type Run struct {
	Kind   Kind     `json:"kind"`
	Args   [][]byte `json:"args"`
	Millis int64    `json:"ms"`
}

// killOldest kills this node's oldest live script of a kind. Failing that, other says whether the other kind runs.
func (reg *Registry) killOldest(kind Kind) (killed bool, other bool) {
	reg.running.Lock()
	defer reg.running.Unlock()
	var oldest *Running
	for r := range reg.running.list {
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

// Redis's error replies when there is nothing to kill.
var (
	errNotBusy  = errors.New("NOTBUSY No scripts in execution right now.")                                               //nolint:staticcheck // Redis's words
	errBusyEval = errors.New("BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.")   //nolint:staticcheck // Redis's words
	errBusyCall = errors.New("BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.") //nolint:staticcheck // Redis's words
)

// Kill kills the longest-running script of a kind on each node.
func (reg *Registry) Kill(kind Kind) error {
	killed, other := reg.killOldest(kind)
	reg.broadcast(reg.opt.Context, &Request{Kill: kind}, func(a *Response) {
		killed, other = killed || a.Killed, other || a.Others
	})
	return killResult(kind, killed, other)
}

// KillLocal is Kill for this node alone.
func (reg *Registry) KillLocal(kind Kind) error {
	killed, other := reg.killOldest(kind)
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

// Longest returns the longest-running function in the cluster, or nil.
func (reg *Registry) Longest() (longest *Run) {
	take := func(r *Run) {
		if r != nil && (longest == nil || r.Millis > longest.Millis) {
			longest = r
		}
	}
	take(reg.LongestLocal())
	reg.broadcast(reg.opt.Context, &Request{Running: true}, func(a *Response) { take(a.Running) })
	return longest
}

// LongestLocal is Longest for this node alone.
func (reg *Registry) LongestLocal() (longest *Run) {
	reg.running.Lock()
	defer reg.running.Unlock()
	for r := range reg.running.list {
		if ms := time.Since(r.since).Milliseconds(); r.function && (longest == nil || ms > longest.Millis) {
			longest = &Run{Kind: r.kind(), Args: r.args, Millis: ms}
		}
	}
	return longest
}
