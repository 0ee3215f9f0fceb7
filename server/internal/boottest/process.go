package boottest

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/internal/version"
	"github.com/ringcache/ringcache/server/internal/node/boot"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// ProcessOptions configure [StartProcess]. Only Config and Log must be set.
type ProcessOptions struct {
	Config  config.Config
	Log     io.Writer
	Journal journal.FS  // replaces the journal's directory
	Network bus.Network // replaces the sockets of the bus and of the plain client ports

	// OnStarted runs when the node has begun to join, and before it opens its ports. It may block.
	OnStarted func()
}

// Process is one run of a node, as a goroutine of the test.
type Process struct {
	stop, abort     context.CancelFunc
	serving, exited chan struct{}

	// These fields are valid once exited is closed.
	err          error
	promisedExit time.Time
}

// StartProcess boots a node in the background. The caller must end it, and wait for that.
func StartProcess(o ProcessOptions) *Process {
	aborted, abort := context.WithCancel(context.Background())
	stopped, stop := context.WithCancel(aborted)
	p := &Process{stop: stop, abort: abort, serving: make(chan struct{}), exited: make(chan struct{})}
	nothing := func(*slog.Logger) func() { return func() {} }
	markServing := sync.OnceFunc(func() { close(p.serving) }) // a node may restart itself
	opt := boot.Options{
		Options: process.Options{
			Config: o.Config, Version: version.String(), Loops: max(1, o.Config.Threads), LogLevel: new(slog.LevelVar),
			FlushLog: func() {}, OnBusOpen: nothing, OnServing: nothing,
			OnKeyspace:        func(process.KeyspaceSize) func() { return func() {} },
			OnHandoffProgress: func(_ *slog.Logger, within time.Duration) { p.promisedExit = time.Now().Add(within) },
			OnStarted: func(*slog.Logger) {
				if o.OnStarted != nil {
					o.OnStarted()
				}
			},
		},
		Log: slog.NewTextHandler(o.Log, nil), JournalFS: o.Journal, Network: o.Network,
		Serving: func(boot.Addrs) { markServing() }, Ready: func() {},
	}
	go func() {
		defer close(p.exited)
		defer abort()
		p.err = boot.Run(stopped, aborted, opt)
	}()
	return p
}

// Signal begins a graceful shutdown, like SIGTERM.
func (p *Process) Signal() { p.stop() }

// Abort begins to stop the node without a handoff.
func (p *Process) Abort() { p.abort() }

// Wait returns the node's error once it has exited.
func (p *Process) Wait() error {
	<-p.exited
	return p.err
}

// HasExited reports whether Wait would return at once.
func (p *Process) HasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// AwaitServing waits until the client ports are open. It returns false if the node exits first.
func (p *Process) AwaitServing() bool {
	select {
	case <-p.serving:
		return true
	case <-p.exited:
		return false
	}
}

// PromisedExit returns the time until which the node has last asked its supervisor to wait. Call it after Wait.
func (p *Process) PromisedExit() time.Time { return p.promisedExit }
