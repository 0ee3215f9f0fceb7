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

// leaveTimeout limits the last messages of a node that stops. It limits the whole stop if the node does not wait for
// copies.
const leaveTimeout = 5 * time.Second

// stops knows how a node was asked to stop: by a signal, or by a client with SHUTDOWN, who can still call it off.
type stops struct {
	aborted context.Context // ends when the node is to stop without a handover
	asked   chan struct{}   // capacity 1: a client has asked

	mu    sync.Mutex         // guards what follows
	off   chan struct{}      // closed when the stop is called off; nil while no client has asked for one
	quick bool               // copies are not waited for
	final bool               // it can't be called off any more
	end   context.CancelFunc // ends the wait of the stop that is under way; nil while none is
	cut   bool               // true if the wait ended because the stop was called off
}

// newStops asks for a stop when the context signalled ends.
func newStops(signalled, aborted context.Context) *stops {
	s := &stops{aborted: aborted, asked: make(chan struct{}, 1)}
	context.AfterFunc(signalled, func() {
		s.mu.Lock()
		s.final = true
		s.mu.Unlock()
	})
	return s
}

// ask has the node stop. The channel is closed if that is called off.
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

// hurry makes the stop wait for no copies. The caller holds mu.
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

// callOff makes the node stay. It returns false if no client has asked for a stop, or if it is too late.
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

// stands reports whether the node is still to stop. Once it has returned true for forGood, nobody can call the stop off.
// If a stop was called off and then asked for again, the first answer for forGood is false: others may not have the data
// yet, so the stop has to begin again.
func (s *stops) stands(forGood bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if forGood && s.cut {
		return false
	}
	s.final = s.final || forGood && s.off != nil
	return s.final || s.off != nil
}

// await returns when the node is to end: it was told to stop, and others have its data. It returns ErrRemoved if the
// cluster had removed the node before it was started.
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
			// It has no place to go on from, and must not come back by itself, as it would if a supervisor saw it end. Clients find that nobody is here.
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

// begin returns the context of a stop that may take at most timeout.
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

// giveUp lets a node leave the cluster that can't go on although nobody has asked it to stop. It may already have slots.
func (s *stops) giveUp(srv *node.Server, ctl *control.Plane, timeout time.Duration, log *slog.Logger) error {
	s.mu.Lock()
	s.final = true
	s.mu.Unlock()
	_, err := s.leave(srv, ctl, timeout, log)
	return err
}

// leave waits until other nodes have everything that only this node has, for at most timeout. It returns false if the node
// is to stay after all. The error says what is lost.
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
		d = srv.Leave(ctx, began, s.isQuick) // the leader may have changed, and the new one knows what has happened since
	}
	switch quick := s.isQuick(); {
	case s.aborted.Err() != nil:
	case !s.stands(true):
		log.Info("the stop was called off")
		srv.Stay()
		return false, nil
	case d.Safe:
	case d.Alone:
		log.Info("nobody is there to take over the data")
	case d.Left == 0: // but the others may not be able to elect a leader
	case quick:
		log.Warn("stopping before others have all data", "slots", d.Left)
	case d.Left < 0:
		return true, fmt.Errorf("stopped after %v, and no leader said whether others have all data", timeout)
	default:
		return true, fmt.Errorf("stopped after %v, before others had all data: %d slots are left", timeout, d.Left)
	}
	return true, nil
}
