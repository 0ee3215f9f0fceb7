// Package server runs a ringcache node inside a Go program. The cached command is a thin caller of it.
//
// [Start] starts a node, which founds a cluster or joins one. Embedded nodes and cached processes can be members of the
// same cluster. Programs use the node through any Redis client, at [Node.Addr]. Package servertest starts a whole
// cluster for a test.
//
// Any number of nodes can run in one process. A node must not change process-wide state: it does not exit, handle
// signals, set GOMAXPROCS or read settings from the environment. A node that has stopped leaves no goroutine, socket or
// mapped memory behind. The one exception is a gossip probe of an unreachable peer, which hashicorp/memberlist cannot
// cancel: its goroutine ends within 3 times the node-timeout setting.
//
// A panic in a node is not recovered, because the node's data may be corrupt afterwards. It ends the program.
package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node/boot"
)

// ErrRemoved is wrapped by the error of a node that was removed from its cluster.
var ErrRemoved = control.ErrRemoved

// ErrStopped is returned by [Node.WaitReady] for a node that has stopped without an error.
var ErrStopped = errors.New("the node has stopped")

// A Node is a running node. Its methods are safe for concurrent use.
type Node struct {
	addrs boot.Addrs

	stop  context.CancelFunc // begins a graceful shutdown
	abort context.CancelFunc // stops the node without a handover

	ready chan struct{}
	done  chan struct{}
	err   error // written before done is closed
}

// Start starts a node and returns once it accepts clients. A node that joins a running cluster accepts clients only
// after the cluster has admitted it, and keeps trying until ctx ends. A new node that joins none first loads the files
// that Redis has left in its directory. The caller must end the node with [Node.Shutdown] or [Node.Close].
//
// If ctx ends first, Start shuts the node down gracefully and returns the node's error, or else ctx.Err(). After Start
// has returned, ctx has no effect. When Start fails, nothing is left to clean up.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	opts, release, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	n := &Node{ready: make(chan struct{}), done: make(chan struct{})}
	aborted, abort := context.WithCancel(context.Background())
	stopped, stop := context.WithCancel(aborted)
	n.stop, n.abort = stop, abort

	serving := make(chan struct{})
	var first sync.Once // a node can restart itself, and then reports again
	go func() {
		defer close(n.done)
		defer release()
		defer abort()
		n.err = boot.Run(stopped, aborted, boot.Options{
			Options: opts,
			Log:     cmp.Or(cfg.Logger, slog.Default()).Handler(),
			Serving: func(addrs boot.Addrs) {
				first.Do(func() {
					n.addrs = addrs
					close(serving)
				})
			},
			Ready: sync.OnceFunc(func() { close(n.ready) }),
		})
	}()
	select {
	case <-serving:
		return n, nil
	case <-n.done:
	case <-ctx.Done():
		stop()
		<-n.done
	}
	return nil, cmp.Or(n.err, ctx.Err(), ErrStopped)
}

// Addr returns the host:port at which clients reach the node, and which other nodes can list in [Config.Join]. For a
// node that serves only a Unix socket, it returns the socket's path. With only a TLS port, it equals TLSAddr.
func (n *Node) Addr() string { return n.addrs.Client }

// TLSAddr returns the host:port for TLS clients, or "" if the node was started without [Config.TLSPort].
func (n *Node) TLSAddr() string { return n.addrs.TLS }

// HTTPAddr returns the host:port of the dashboard, the metrics and the health checks, or "" without [Config.HTTPPort].
func (n *Node) HTTPAddr() string { return n.addrs.HTTP }

// WaitReady waits until the node is a member of a cluster that has a quorum, so that it can serve requests. Slots may
// still be moving to the node. WaitReady returns an error if ctx ends first, or if the node has stopped.
func (n *Node) WaitReady(ctx context.Context) error {
	select {
	case <-n.ready:
	case <-n.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-n.done:
		return cmp.Or(n.err, ErrStopped)
	default:
		return nil
	}
}

// Shutdown stops the node gracefully, as SIGTERM stops cached: the node hands its slots over, and waits until other
// nodes have all its data, or have made no progress for the shutdown-timeout setting. It returns [Node.Err], which says
// whether data was lost. If ctx ends first, Shutdown closes the node and returns ctx.Err(). In both cases the node has
// stopped.
func (n *Node) Shutdown(ctx context.Context) error {
	n.stop()
	select {
	case <-n.done:
		return n.err
	case <-ctx.Done():
		return cmp.Or(n.Close(), ctx.Err())
	}
}

// Close stops the node at once and returns [Node.Err]. To the other nodes this looks like a crash: they fail over, and
// without appendonly, keys without an in-sync replica are lost. Close may be called more than once, and after Shutdown.
func (n *Node) Close() error {
	n.abort()
	<-n.done
	return n.err
}

// Done returns a channel that is closed when the node has stopped and released its resources. A node also stops when a
// client sends SHUTDOWN, when it is removed from its cluster, and when it fails.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns why the node failed. It returns nil while the node runs, and after a clean stop.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.err
	default:
		return nil
	}
}
