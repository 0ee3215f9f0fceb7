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
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// toolDialer connects a tool. To the cluster, a silent tool looks like one that was killed or paused.
type toolDialer struct {
	*boottest.Cluster
	silent atomic.Bool
}

func (d *toolDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.silent.Load() {
		return nil, net.ErrClosed
	}
	return d.Cluster.DialContext(ctx, network, addr)
}

// Two imports hold leases when the target loses power, and only one renews its lease with the next leader.
func TestVirtualImportLeases(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n, ctx := c.Nodes[0], c.T.Context()
		source := scriptedSource(c, expiringKeys(time.Now().Add(-time.Minute), "persisted", "overdue"), nodetest.Cmd("PERSIST persisted"))
		session, err := follow.Start(ctx, source, psync.Options{Follow: true, SpoolDir: c.T.TempDir()})
		c.Must(err)
		defer session.Close()
		target := openTarget(n, c)
		lease, err := target.Lease(ctx, transfer.Filter{}, session.Watermark, func(err error) { c.T.Error(err) })
		c.Must(err)
		snapshot := transfer.Import{Target: target, KeepExpired: true}
		c.Must(snapshot.Run(ctx, session.Sources()...))

		dialer, lost := &toolDialer{Cluster: c}, make(chan error, 1)
		paused, err := openTarget(n, dialer).Lease(ctx, transfer.Filter{}, nil, func(err error) { lost <- err })
		c.Must(err)
		dialer.silent.Store(true)
		n.Want("+OK|", "SAVE")
		c.RestartAll()
		n.Want(":0|", "EXISTS persisted overdue")
		n.Want(":2|", "DBSIZE")

		cutOver, ended := make(chan struct{}), make(chan error, 1)
		go func() { ended <- session.Run(follow.Options{Target: target}, cutOver) }()
		c.Await("the end of the silent import's lease", func() bool { return n.Status().ImportLeases == 1 })
		dialer.silent.Store(false)
		if err := <-lost; !errors.Is(err, transfer.ErrLeaseLost) {
			c.T.Errorf("the paused import got %v", err)
		}
		c.Must(paused.Release(ctx))

		n.AwaitReply(":-1|", "TTL persisted")
		n.AwaitReply(":2|", "DBSIZE") // the watermark has passed the overdue key, but not the checkpoint
		close(cutOver)
		c.Must(errors.Join(<-ended, lease.Renew(ctx), lease.Release(ctx)))
		n.Want(":1|", "DBSIZE")
		c.Await("the end of all leases", func() bool { return n.Status().ImportLeases == 0 })
	})
}

// `cachectl stop` is killed when it has paused writes and stopped one node.
func TestVirtualStopKilledHalfway(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{}, func(c *boottest.Cluster) {
		stopped, n := c.Nodes[0], c.Nodes[1]
		key := c.KeyOn("counter", stopped, n)
		n.Want(":1|", "INCR "+key)
		n.Want("+OK|", "SET lock holder PX 1000")
		stopped.Want("+OK|", "CLIENT PAUSE 10000 WRITE")
		stopped.ShutDown()
		n.Want(":2|", "INCR "+key)
		n.AwaitReply(":1|", "DBSIZE")
		boottest.Start(stopped)
		c.AwaitHealthy()
		stopped.Want(":3|", "INCR "+key)
	})
}
