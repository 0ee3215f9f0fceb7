package control

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestConnLogger checks that a lost connection causes a warning only if no node failure explains it.
func TestConnLogger(t *testing.T) {
	up, down := NodeView{State: StateUp, PID: 1}, NodeView{State: StateDown, PID: 1}
	for name, test := range map[string]struct {
		before, after NodeView
		err           error
		atOnce, later int // warnings
	}{
		"it has died":         {up, down, io.EOF, 0, 0},
		"it has restarted":    {up, NodeView{State: StateUp, PID: 2}, io.EOF, 0, 0},
		"it stops":            {NodeView{State: StateUp, PID: 1, Leaving: true}, up, io.EOF, 0, 0},
		"it is known as down": {down, up, errors.New("cut"), 0, 0},
		"it lives":            {up, up, io.EOF, 0, 1},
		"it is too slow":      {up, down, errors.New("silent"), 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			var view atomic.Pointer[View]
			view.Store(&View{Nodes: map[ring.NodeID]NodeView{"a": test.before}})
			ConnLogger{t.Context(), slog.New(slog.NewTextHandler(&out, nil)), view.Load, time.Second}.Warn("lost", "a", test.err)
			atOnce := strings.Count(out.String(), "level=WARN")
			view.Store(&View{Nodes: map[ring.NodeID]NodeView{"a": test.after}})
			<-time.After(time.Minute)
			synctest.Wait()
			if later := strings.Count(out.String(), "level=WARN"); atOnce != test.atOnce || later != test.later {
				t.Errorf("%s: %d warnings at once, and %d later", name, atOnce, later)
			}
		})
	}
}

// TestDeferredWarningDialled checks that the first redial decides, even if the PID is reused as in a container.
func TestDeferredWarningDialled(t *testing.T) {
	for name, test := range map[string]struct {
		dials         []error
		atOnce, later int // warnings
	}{
		"it lives":         {[]error{nil, nil}, 1, 1},
		"it has restarted": {[]error{syscall.ECONNREFUSED, nil}, 0, 0},
		"nobody knows":     {[]error{syscall.ETIMEDOUT, nil}, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			var view atomic.Pointer[View]
			view.Store(&View{Nodes: map[ring.NodeID]NodeView{"a": {State: StateUp, PID: 1}}})
			held := ConnLogger{t.Context(), slog.New(slog.NewTextHandler(&out, nil)), view.Load, time.Second}.Warn("lost", "a", io.EOF)
			for _, err := range test.dials {
				held.Dialled(err)
			}
			atOnce := strings.Count(out.String(), "level=WARN")
			view.Store(view.Load()) // orders the read of out before the timer's write
			<-time.After(time.Minute)
			synctest.Wait()
			if later := strings.Count(out.String(), "level=WARN"); atOnce != test.atOnce || later != test.later {
				t.Errorf("%s: %d warnings at once, and %d later", name, atOnce, later)
			}
		})
	}
}
