package persistence

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/follow"
	"github.com/ringcache/ringcache/internal/transfer/psync"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// toolDialer connects a tool. To the cluster, a silent tool looks like one that was killed or paused.
type toolDialer struct {
	*cluster
	silent atomic.Bool
}

func (d *toolDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.silent.Load() {
		return nil, net.ErrClosed
	}
	return d.cluster.DialContext(ctx, network, addr)
}

// Two imports hold leases when the target loses power, and only one renews its lease with the next leader.
func TestVirtualImportLeases(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always"}, func(c *cluster) {
		n, ctx := c.nodes[0], c.t.Context()
		source := c.scriptedSource(expiringKeys(time.Now().Add(-time.Minute), "persisted", "overdue"), nodetest.Cmd("PERSIST persisted"))
		session, err := follow.Start(ctx, source, psync.Options{Follow: true, SpoolDir: c.t.TempDir()})
		c.must(err)
		defer session.Close()
		target := n.target(c)
		lease, err := target.Lease(ctx, session.Watermark, func(err error) { c.t.Error(err) })
		c.must(err)
		snapshot := transfer.Import{Target: target, KeepExpired: true}
		c.must(snapshot.Run(ctx, session.Sources()...))

		dialer, lost := &toolDialer{cluster: c}, make(chan error, 1)
		paused, err := n.target(dialer).Lease(ctx, nil, func(err error) { lost <- err })
		c.must(err)
		dialer.silent.Store(true)
		n.want("+OK|", "SAVE")
		c.restartAll()
		n.want(":0|", "EXISTS persisted overdue")
		n.want(":2|", "DBSIZE")

		cutOver, ended := make(chan struct{}), make(chan error, 1)
		go func() { ended <- session.Run(follow.Options{Target: target}, cutOver) }()
		c.await("the end of the silent import's lease", func() bool { return n.status().ImportLeases == 1 })
		dialer.silent.Store(false)
		if err := <-lost; !errors.Is(err, transfer.ErrLeaseLost) {
			c.t.Errorf("the paused import got %v", err)
		}
		c.must(paused.Release(ctx))

		n.awaitReply(":-1|", "TTL persisted")
		n.awaitReply(":2|", "DBSIZE") // the watermark has passed the overdue key, but not the checkpoint
		close(cutOver)
		c.must(errors.Join(<-ended, lease.Renew(ctx), lease.Release(ctx)))
		n.want(":1|", "DBSIZE")
		c.await("the end of all leases", func() bool { return n.status().ImportLeases == 0 })
	})
}

// `cachectl stop` is killed when it has paused writes and stopped one node.
func TestVirtualStopKilledHalfway(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{}, func(c *cluster) {
		stopped, n := c.nodes[0], c.nodes[1]
		key := c.keyOn("counter", stopped, n)
		n.want(":1|", "INCR "+key)
		n.want("+OK|", "SET lock holder PX 1000")
		stopped.want("+OK|", "CLIENT PAUSE 10000 WRITE")
		stopped.shutDown()
		n.want(":2|", "INCR "+key)
		n.awaitReply(":1|", "DBSIZE")
		start(stopped)
		c.awaitHealthy()
		stopped.want(":3|", "INCR "+key)
	})
}
