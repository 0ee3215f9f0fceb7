// Package process is the contract between a node and the program that it runs in.
//
// A node is a library, so it must not change process-wide state. cmd/cached owns its process, and uses the hooks here
// for the PID file, crash reports and systemd. The package is internal so that other programs cannot depend on them.
package process

import (
	"io"
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/internal/config"
)

// Options are what a node gets from its program. All fields but DryRun, OnHandoffProgress and OnRemoved must be set.
// The hooks that take a logger run again when the node restarts itself, and the logger is the node's own.
type Options struct {
	Config  config.Config
	Version string
	Loops   int // number of event loops

	// DryRun, if set, gets a report of what a start would load. The node then stops without having started, and needs
	// only Config.
	DryRun io.Writer

	LogLevel *slog.LevelVar // the node keeps it equal to the loglevel setting
	FlushLog func()         // writes buffered log lines; called before a panic ends the process
	// QuietFailure keeps the error that ends the node out of the log, because the program prints it there itself.
	QuietFailure bool

	// OnBusOpen runs once the node holds its data directory and bus port. undo runs before it releases the port.
	OnBusOpen func(log *slog.Logger) (undo func())
	// OnKeyspace runs once the keyspace exists.
	OnKeyspace func(KeyspaceSize) (undo func())
	// OnStarted runs once the node's components are running, before the node joins its cluster.
	OnStarted func(log *slog.Logger)
	// OnServing runs once the client ports are open. undo runs after the clients have been disconnected.
	OnServing func(log *slog.Logger) (undo func())
	// OnHandoffProgress runs about once a second while a graceful shutdown makes progress. Unless it runs again, the
	// node expects to have stopped within that time.
	OnHandoffProgress func(log *slog.Logger, within time.Duration)
	// OnRemoved runs when a running node has been removed from its cluster, before it releases its data directory. The
	// node then stops without an error. If OnRemoved is nil, it stops with ErrRemoved.
	OnRemoved func(log *slog.Logger)
}

// KeyspaceSize returns the keyspace's resident bytes outside the Go heap, and as much as they may soon be. Any
// goroutine may call it.
type KeyspaceSize func() (offHeap, expected int64)
