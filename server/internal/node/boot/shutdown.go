package boot

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
)

// leaveTimeout limits how long stopping the control plane may take, and also the handover of a quick shutdown.
const leaveTimeout = 5 * time.Second

const (
	// announceInterval is the least time between two reports of a handover's progress to the program.
	announceInterval = time.Second
	// exitTimeout is the time that a node asks for after its handover, to close its connections and its journal.
	exitTimeout = 15 * time.Second
)

// shutdown tracks shutdown requests. A signal is final, whereas a client's SHUTDOWN can be aborted.
type shutdown struct {
	forced    context.Context // canceled to stop without a handover
	requested chan struct{}   // signalled by SHUTDOWN; capacity 1

	// Only the goroutine of runNode uses these fields.
	journal      *persistence.Manager
	needsJournal bool                              // leave has ended without handing off all data
	onProgress   func(*slog.Logger, time.Duration) // process.Options.OnHandoffProgress; may be nil
	announcedAt  time.Time                         // the last call of onProgress

	mu          sync.Mutex         // guards what follows
	abortCh     chan struct{}      // closed by SHUTDOWN ABORT; nil unless a SHUTDOWN is pending
	quick       bool               // do not wait for replicas to sync
	final       bool               // the shutdown can no longer be aborted
	cancel      context.CancelFunc // cancels the running handover; nil if there is none
	interrupted bool               // SHUTDOWN ABORT has interrupted the handover
}

// newShutdown returns a shutdown that becomes final when signalled is done.
func newShutdown(signalled, aborted context.Context) *shutdown {
	s := &shutdown{forced: aborted, requested: make(chan struct{}, 1)}
	context.AfterFunc(signalled, func() {
		s.mu.Lock()
		s.final = true
		s.mu.Unlock()
	})
	return s
}

// request starts a shutdown. The returned channel is closed if it is aborted.
func (s *shutdown) request(quick bool) (aborted <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abortCh == nil {
		s.abortCh = make(chan struct{})
	}
	if quick {
		s.makeQuick()
	}
	select {
	case s.requested <- struct{}{}:
	default:
	}
	return s.abortCh
}

// makeQuick stops waiting for replicas to sync. The caller must hold s.mu.
func (s *shutdown) makeQuick() {
	if s.quick = true; s.cancel != nil {
		time.AfterFunc(leaveTimeout, s.cancel)
	}
}

func (s *shutdown) isQuick() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.quick
}

// abort implements SHUTDOWN ABORT. It returns false if no SHUTDOWN is pending, or if it is too late.
func (s *shutdown) abort() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abortCh == nil || s.final {
		return false
	}
	close(s.abortCh)
	s.abortCh, s.quick, s.interrupted = nil, false, true
	if s.cancel != nil {
		s.cancel()
	}
	return true
}

// pending reports whether the node should still stop. With commit, a true result makes the shutdown final. If it was
// aborted and requested again, the first commit fails: the interrupted handover has to start over.
func (s *shutdown) pending(commit bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if commit && s.interrupted {
		return false
	}
	s.final = s.final || commit && s.abortCh != nil
	return s.final || s.abortCh != nil
}

// await blocks until the node should exit, normally after a shutdown request and the handover. It returns ErrRemoved if
// the cluster had removed the node before this start, or automatically.
func (s *shutdown) await(ctx context.Context, o *Options, srv *node.Server, ctl *control.Plane, settings *config.Store, log *slog.Logger) (err error) {
	defer func() { recordExitError(log, err) }()
	for ready := ctl.Ready(); ; {
		select {
		case <-ready:
			log.Info("ready", "cluster", ctl.Map().ClusterID, "epoch", ctl.Map().Epoch)
			o.Ready()
			ready = nil
			continue
		case <-ctl.Failed():
			return ctl.Err()
		case <-ctl.Removed():
			if ready != nil || ctl.ShouldRejoin() {
				return control.ErrRemoved
			}
			srv.CloseClients()
			srv.Close()
			ctl.AwaitVoteRevoked(s.forced) // SIGTERM may follow the removal immediately
			if o.OnRemoved == nil {
				return errRemovedWhileRunning
			}
			o.OnRemoved(log)
			log.Warn("exiting because this node is no longer a member of the cluster")
			return nil
		case <-ctx.Done():
		case <-s.requested:
		}
		if exit, err := s.leave(srv, ctl, settings.Load().ShutdownTimeout.Std(), log); exit {
			return err
		}
	}
}

// begin returns the context for one handover attempt, which ends after timeout without progress. A zero timeout means
// a quick shutdown, which progress does not prolong.
func (s *shutdown) begin(timeout time.Duration) (context.Context, *progress.Timeout, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if timeout == 0 {
		timeout, s.quick = leaveTimeout, true
	}
	ctx, idle, end := progress.WithIdleTimeout(s.forced, timeout)
	s.interrupted = false
	if s.cancel = end; s.quick {
		s.makeQuick()
	}
	return ctx, idle, func() {
		end()
		s.mu.Lock()
		s.cancel = nil
		s.mu.Unlock()
	}
}

// announceProgress tells the program how long the node may still need, after progress has restarted its timeout.
func (s *shutdown) announceProgress(timeout time.Duration, log *slog.Logger) {
	if s.onProgress != nil && time.Since(s.announcedAt) >= announceInterval {
		s.announcedAt = time.Now()
		s.onProgress(log, announceInterval+timeout+exitTimeout)
	}
}

// leaveAfterError leaves the cluster after a failed start, since the node may already have been given slots.
func (s *shutdown) leaveAfterError(srv *node.Server, ctl *control.Plane, timeout time.Duration, log *slog.Logger) error {
	s.mu.Lock()
	s.final = true
	s.mu.Unlock()
	_, err := s.leave(srv, ctl, timeout, log)
	return err
}

// leave waits for other nodes to take over this node's data, until they have made no progress for timeout. It returns
// false if the shutdown was aborted. The error describes what was not handed over.
func (s *shutdown) leave(srv *node.Server, ctl *control.Plane, timeout time.Duration, log *slog.Logger) (exit bool, err error) {
	if s.forced.Err() != nil {
		return true, nil
	}
	if !s.pending(false) {
		return false, nil
	}
	ctx, idle, done := s.begin(timeout)
	defer done()
	observe := func(now progress.Sample) {
		if idle.Observe(now) {
			s.announceProgress(timeout, log)
		}
	}
	log.Info("stopping")
	began := control.Mono()
	d := srv.Leave(ctx, began, s.isQuick, observe)
	if !d.Alone && ctl.Resign(ctx) && d.Safe {
		d = srv.Leave(ctx, began, s.isQuick, observe) // confirm with the new leader, which has newer state
	}
	ctl.AwaitVoteRevoked(ctx) // a removed node has nothing to hand over, but may still vote
	unfinished := !d.Safe && d.Left != 0
	needsJournal := d.Alone || d.OnDisk > 0 || unfinished // even without keys: the journal may lack their deletion
	if needsJournal {
		s.journal.Complete(ctx)
	}
	if s.forced.Err() == nil && !s.pending(true) {
		log.Info("shutdown aborted")
		srv.CancelLeave()
		return false, nil
	}
	s.needsJournal = needsJournal
	risk := "keys may be lost"
	if srv.Journal().Complete() {
		risk = "keys may be unavailable until this node returns"
	}
	switch {
	case d.Safe && d.OnDisk > 0:
		log.Warn("slots that no other node can take are unavailable until this node returns", "slots", d.OnDisk)
	case s.forced.Err() != nil, d.Safe:
	case d.Alone:
		log.Info("no other node can take over the data")
	case d.Left == 0: // no data is lost, but the others may be unable to elect a leader
	case s.isQuick():
		log.Warn("stopping before the handoff is complete", "slots", d.Left)
	case d.Left < 0:
		return true, fmt.Errorf("graceful shutdown timed out after %v: no leader confirmed that other nodes have this node's data, so %s", idle, risk)
	case ctl.View().NoCapacity > 0:
		return true, fmt.Errorf("graceful shutdown timed out after %v: no other node has the memory for %d slots, so %s", idle, d.Left, risk)
	default:
		return true, fmt.Errorf("graceful shutdown timed out after %v: %d slots were not handed off, so %s: raise --shutdown-timeout, or drain the node first", idle, d.Left, risk)
	}
	return true, nil
}
