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

	mu struct {
		sync.Mutex
		stopper *engine.Stopper // interrupts the current attempt
		killed  error           // why the script was killed
		used    time.Duration   // run time as of the last pause
		resumed time.Time       // when the script started or last resumed; zero while paused
		end     *time.Timer     // kills the script at maxRunTime; nil before the first Resume
		ended   bool
	}
}

type running struct {
	sync.Mutex
	list map[*Running]bool
}

// maxRunTime limits a script's run time. Redis has no such limit, but relies on an operator to send SCRIPT KILL.
const maxRunTime = time.Minute

var errTimeLimit = errors.New("the script timed out after one minute and was rolled back")

// WaitPermit takes one of the [MaxLongScripts] permits, in FIFO order. It returns false if cancelled is closed first.
// The caller may hold slot locks, so a script with a permit must never queue for one.
func (reg *Registry) WaitPermit(cancelled <-chan struct{}) bool {
	select {
	case reg.permits <- struct{}{}:
		return true
	case <-cancelled:
	case <-reg.opt.Context.Done():
	}
	return false
}

// ReleasePermit returns a permit.
func (reg *Registry) ReleasePermit() { <-reg.permits }

// Begin registers a long-running script. args is the invoking command. The time limit starts with [Running.Resume].
func (reg *Registry) Begin(function bool, args [][]byte) *Running {
	r := &Running{function: function, args: args, since: time.Now()}
	reg.running.Lock()
	defer reg.running.Unlock()
	reg.running.list[r] = true
	return r
}

// End unregisters a script.
func (reg *Registry) End(r *Running) {
	reg.running.Lock()
	defer reg.running.Unlock()
	r.stopTimer()
	delete(reg.running.list, r)
}

// Close stops the timers of the scripts that the node's shutdown has interrupted. Each would keep the node's memory
// reachable until it fires. Call it after the transaction driver has ended.
func (reg *Registry) Close() {
	reg.running.Lock()
	defer reg.running.Unlock()
	for r := range reg.running.list {
		r.stopTimer()
	}
}

// Resume starts the clock of the time limit, unless the attempt with that stopper has been replaced.
func (r *Running) Resume(s *engine.Stopper) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.resumed.IsZero() && !r.mu.ended && r.mu.stopper == s {
		r.mu.resumed = time.Now()
		r.mu.end = time.AfterFunc(maxRunTime-r.mu.used, func() { r.kill(errTimeLimit) })
	}
}

func (r *Running) stopTimer() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.ended = true; r.mu.end != nil {
		r.mu.end.Stop()
	}
}

func (r *Running) paused() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.resumed.IsZero()
}

// precedes orders scripts for killing: those that run before those that wait, and then the oldest first.
func (r *Running) precedes(other *Running) bool {
	if waits := r.paused(); waits != other.paused() {
		return !waits
	}
	return r.since.Before(other.since)
}

// Attempt sets the stopper of the current attempt, and triggers it if the script has already been killed.
// The time limit pauses until Resume, while the attempt waits for its slot locks and a permit.
func (r *Running) Attempt(s *engine.Stopper) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.mu.resumed.IsZero() {
		r.mu.end.Stop()
		r.mu.used, r.mu.resumed = r.mu.used+time.Since(r.mu.resumed), time.Time{}
	}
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
		} else if r.Killed() == nil && (oldest == nil || r.precedes(oldest)) {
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
