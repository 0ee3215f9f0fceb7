// Package boot starts the parts of a node in order, connects them, and stops them in reverse order.
// instance.go lists the stages of a start, and serve.go has the rest of a node's life.
//
// It must not change process-wide state or keep any of its own, because several nodes can run in one process. Whatever
// belongs to the process goes through [process.Options]. When [Run] returns, with or without an error, everything that
// it has started or opened is gone.
package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// maxStarts limits how often a node is started again because it was removed, or because a backup had been restored.
// Each can be the reason only once.
const maxStarts = 4

// Options configure [Run].
type Options struct {
	process.Options
	Log slog.Handler
	// JournalFS, if set, replaces the journal's directory.
	JournalFS journal.FS
	// Network, if set, carries the bus and the plain client ports, so that tests can run nodes in virtual time.
	Network bus.Network

	// Serving is called when the client ports are open, and Ready when the node is a member and has had a lease.
	// Both are called again after the node has restarted itself.
	Serving func(Addrs)
	Ready   func()

	hasJoin   bool   // the user has set Config.Join, which an automatic rejoin also does
	password  string // Config.RequirePass before any CONFIG SET
	machine   string // Config.Machine, or its default
	restarted bool   // the node has restarted itself, without reading Config again
}

// Run runs a node until it stops. The end of ctx begins a graceful shutdown. The end of aborted, from which ctx must be
// derived, stops the node without a handover.
func Run(ctx, aborted context.Context, o Options) (err error) {
	assumeSaveRules(&o.Config)
	if o.DryRun != nil {
		return dryRun(ctx, &o.Config, o.DryRun)
	}
	o.LogLevel.Set(o.Config.SlogLevel())
	handler := newNodeLog(&o)
	log := slog.New(handler)
	o.Config.Log(log)
	resolveZone(ctx, log, &o.Config)
	o.machine = cmp.Or(o.Config.Machine, defaultMachine(os.DirFS("/")))
	o.hasJoin, o.password = len(o.Config.Join) > 0, o.Config.RequirePass
	for starts := 0; starts < maxStarts; starts++ {
		if err = runNode(ctx, aborted, &o, handler); errors.Is(err, errAutoRemoved) {
			starts = 0 // every long partition may end like this
		} else if !shouldRestart(err) {
			break
		}
		o.restarted = true
	}
	if errors.Is(err, errStoppedEarly) || errors.Is(err, errTakeoverStopped) {
		return nil
	}
	if errors.Is(err, control.ErrDirState) {
		err = withDamageAdvice(err, &o.Config)
	}
	if err != nil && !o.QuietFailure {
		log.Error("the node is exiting", "err", err)
	}
	return err
}

// errStoppedEarly ends a start that was asked to stop while it was waiting. It is no failure.
var errStoppedEarly = errors.New("the node was stopped before it had started")

// errRemovedWhileRunning ends a node that must not join again by itself, because an operator has just removed it.
var errRemovedWhileRunning = fmt.Errorf("%w", control.ErrRemoved)

// errRejoin is returned by runNode if the cluster had removed the node before this start. If the node is started again,
// it joins like a new one.
var errRejoin = errors.New("the cluster has removed this node")

// errAutoRemoved is like errRejoin, for a node that was removed under --auto-remove-after.
var errAutoRemoved = errors.New("the cluster has removed this node while it was unreachable")

func shouldRestart(err error) bool {
	return errors.Is(err, errRejoin) || errors.Is(err, control.ErrRestartRequired)
}
