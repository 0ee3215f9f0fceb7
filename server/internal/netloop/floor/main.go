// Command floor is a node that does only I/O. bench runs it to measure what any server with ringcache's event loop and
// messages must cost.
//
//	floor ADDRESS [PEER...]
//
// It neither parses nor stores. It takes each "*2" in its input for a GET and each "*3" for a SET, which holds for
// redis-benchmark's requests with 32-byte values. Clients' requests go to this node and its peers in turn. A SET is
// also sent to a replica, and answered once that has acknowledged it. For pub/sub, see relay.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "floor:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("usage: floor ADDRESS [PEER...]")
	}
	n := &node{peers: len(args) - 1}
	g, err := netloop.New(netloop.Options{Loops: 1, NewConn: n.accept})
	if err != nil {
		return err
	}
	defer g.Close()
	g.Loops()[0].Post(func() { g.Loops()[0].SetBatchDelay(150 * time.Microsecond) }) // the default of cached
	if _, err := g.ListenTCP(args[0]); err != nil {
		return err
	}
	if n.peers > 0 {
		nc, err := dial(ctx, args[1])
		if err != nil {
			return err
		}
		g.Loops()[0].Adopt(nc, func(c *netloop.Conn) netloop.Handler {
			n.relay.c = c
			return &n.relay
		})
	}
	for _, peer := range args[1:] {
		for _, kind := range []byte{kindLink, kindStream} {
			nc, err := dial(ctx, peer)
			if err != nil {
				return err
			}
			g.Loops()[0].Adopt(nc, func(c *netloop.Conn) netloop.Handler { return n.connected(c, kind) })
		}
	}
	<-ctx.Done()
	return nil
}

// dial waits until the peer listens.
func dial(ctx context.Context, addr string) (net.Conn, error) {
	for {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return nc, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
