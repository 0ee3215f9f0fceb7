package boot

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
)

// leaveTimeout limits the last messages of a stopping node, and the whole of a quick shutdown.
const leaveTimeout = 5 * time.Second

// shutdown tracks shutdown requests. A signal is final, whereas a client's SHUTDOWN can be aborted.
type stops struct {
	aborted context.Context // canceled to stop without a handover
	asked   chan struct{}   // signalled by SHUTDOWN; capacity 1

	mu    sync.Mutex         // guards what follows
	off   chan struct{}      // closed by SHUTDOWN ABORT; nil unless a SHUTDOWN is pending
	quick bool               // do not wait for replicas to sync
	final bool               // the shutdown can no longer be aborted
	end   context.CancelFunc // cancels the running handover; nil if there is none
	cut   bool               // SHUTDOWN ABORT has interrupted the handover
}

// newShutdown returns a shutdown that becomes final when signalled is done.
func newStops(signalled, aborted context.Context) *stops {
	s := &stops{aborted: aborted, asked: make(chan struct{}, 1)}
	context.AfterFunc(signalled, func() {
		s.mu.Lock()
		s.final = true
		s.mu.Unlock()
	})
	return s
}

// request starts a shutdown. The returned channel is closed if it is aborted.
func (s *stops) ask(quick bool) (off <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.off == nil {
		s.off = make(chan struct{})
	}
	if quick {
		s.hurry()
	}
	select {
	case s.asked <- struct{}{}:
	default:
	}
	return s.off
}

// makeQuick stops waiting for replicas to sync. The caller must hold s.mu.
func (s *stops) hurry() {
	if s.quick = true; s.end != nil {
		time.AfterFunc(leaveTimeout, s.end)
	}
}

func (s *stops) isQuick() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.quick
}

// abort implements SHUTDOWN ABORT. It returns false if no SHUTDOWN is pending, or if it is too late.
func (s *stops) callOff() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.off == nil || s.final {
		return false
	}
	close(s.off)
	s.off, s.quick, s.cut = nil, false, true
	if s.end != nil {
		s.end()
	}
	return true
}

// pending reports whether the node should still stop. With commit, a true result makes the shutdown final. If it was
// aborted and requested again, the first commit fails: the interrupted handover has to start over.
func (s *stops) stands(forGood bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if forGood && s.cut {
		return false
	}
	s.final = s.final || forGood && s.off != nil
	return s.final || s.off != nil
}

// await blocks until the node should exit, normally after a shutdown request and the handover. It returns ErrRemoved if
// the cluster had removed the node before this start.
func (s *stops) await(ctx context.Context, o *Options, srv *node.Server, ctl *control.Plane, settings *config.Store, log *slog.Logger) (err error) {
	defer func() { keepEnd(log, err) }()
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
			if ready != nil {
				return control.ErrRemoved
			}
			if !o.IdleWhenRemoved {
				return errRemovedWhileRunning
			}
			// Stop serving, but do not exit: a supervisor would restart the process, and the node would rejoin.
			srv.CloseClients()
			srv.Close()
			log.Error("removed from the cluster: nothing is served here any more; stop this process")
			<-ctx.Done()
			return nil
		case <-ctx.Done():
		case <-s.asked:
		}
		if goes, err := s.leave(srv, ctl, settings.Load().ShutdownTimeout.Of(), log); goes {
			return err
		}
	}
}

// begin returns the context for one handover attempt. A zero timeout means a quick shutdown.
func (s *stops) begin(timeout time.Duration) (context.Context, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if timeout == 0 {
		timeout, s.quick = leaveTimeout, true
	}
	ctx, end := context.WithTimeout(s.aborted, timeout)
	s.cut = false
	if s.end = end; s.quick {
		s.hurry()
	}
	return ctx, func() {
		end()
		s.mu.Lock()
		s.end = nil
		s.mu.Unlock()
	}
}

// leaveAfterError leaves the cluster after a failed start, since the node may already have been given slots.
func (s *stops) giveUp(srv *node.Server, ctl *control.Plane, timeout time.Duration, log *slog.Logger) error {
	s.mu.Lock()
	s.final = true
	s.mu.Unlock()
	_, err := s.leave(srv, ctl, timeout, log)
	return err
}

// leave waits up to timeout for other nodes to take over this node's data. It returns false if the shutdown was
// aborted. The error describes what was not handed over.
func (s *stops) leave(srv *node.Server, ctl *control.Plane, timeout time.Duration, log *slog.Logger) (goes bool, err error) {
	if s.aborted.Err() != nil {
		return true, nil
	}
	if !s.stands(false) {
		return false, nil
	}
	ctx, done := s.begin(timeout)
	defer done()
	log.Info("stopping")
	began := control.Mono()
	d := srv.Leave(ctx, began, s.isQuick)
	if !d.Alone && ctl.Resign(ctx) && d.Safe {
		d = srv.Leave(ctx, began, s.isQuick) // confirm with the new leader, which has newer state
	}
	switch quick := s.isQuick(); {
	case s.aborted.Err() != nil:
	case !s.stands(true):
		log.Info("shutdown aborted")
		srv.Stay()
		return false, nil
	case d.Safe:
	case d.Alone:
		log.Info("nobody is there to take over the data")
	case d.Left == 0: // no data is lost, but the others may be unable to elect a leader
	case quick:
		log.Warn("stopping before others have all data", "slots", d.Left)
	case d.Left < 0:
		return true, fmt.Errorf("stopped after %v, and no leader said whether others have all data", timeout)
	default:
		return true, fmt.Errorf("stopped after %v, before others had all data: %d slots are left", timeout, d.Left)
	}
	return true, nil
}
