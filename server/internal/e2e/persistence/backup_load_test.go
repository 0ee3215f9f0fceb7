package persistence

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// distantDialer delays each request.
type distantDialer struct{ client.Dialer }

func (d distantDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := d.Dialer.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return distantConn{nc}, nil
}

type distantConn struct{ net.Conn }

func (c distantConn) Write(p []byte) (int, error) {
	boottest.Pause(20 * time.Millisecond)
	return c.Conn.Write(p)
}

// A client writes more than a stream buffers, far faster than cachectl reads.
func TestVirtualBackupUnderSaturatingWrites(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendonly": "no"}, func(c *boottest.Cluster) {
		n, set := c.Nodes[0], nodetest.Encode("SET", "key", strings.Repeat("v", 512<<10))
		hooks := &markHooks{c: c, after: func() {}, before: func() {
			for range 80 {
				n.Want("+OK|", set)
			}
		}}
		job := &backup.Backup{Target: openTarget(n, distantDialer{hooks}), SpoolDir: c.T.TempDir(), Warn: func(err error) { c.T.Error(err) }}
		defer job.Close()
		_, err := job.Capture(c.T.Context())
		c.Must(err)
		n.Want("+OK|", set)
	})
}

// The same writes do not wait for a backup that yields. They cost it an attempt instead.
func TestVirtualYieldingBackupSlowsNoWrite(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"appendonly": "no"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		set := nodetest.Encode("SET", "key", strings.Repeat("v", 512<<10))
		hooks := &markHooks{c: c, after: func() {}, before: sync.OnceFunc(func() {
			for range 160 {
				n.Want("+OK|", set)
			}
		})}
		var warnings string
		job := &backup.Backup{Target: openTarget(n, distantDialer{hooks}), SpoolDir: c.T.TempDir(), Warn: func(err error) { warnings += err.Error() }, Yield: true}
		defer job.Close()
		r, err := job.Capture(c.T.Context())
		if err != nil || r.Keys != 1 || r.Attempts < 2 {
			c.T.Errorf("%+v, %v, after the warnings %q", r, err, warnings)
		}
	})
}
