package persistence

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer/backup"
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
	pause(20 * time.Millisecond)
	return c.Conn.Write(p)
}

// A client writes more than a stream buffers, far faster than cachectl reads.
func TestVirtualBackupUnderSaturatingWrites(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendonly": "no"}, func(c *cluster) {
		n, set := c.nodes[0], nodetest.Encode("SET", "key", strings.Repeat("v", 512<<10))
		hooks := &markHooks{c: c, after: func() {}, before: func() {
			for range 80 {
				n.want("+OK|", set)
			}
		}}
		job := &backup.Backup{Target: n.target(distantDialer{hooks}), SpoolDir: c.t.TempDir(), Warn: func(err error) { c.t.Error(err) }}
		defer job.Close()
		_, err := job.Capture(c.t.Context())
		c.must(err)
		n.want("+OK|", set)
	})
}
