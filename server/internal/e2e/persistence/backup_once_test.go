package persistence

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer/backup"
)

const backupKeys, backupValueBytes = 200, 50_000

// withBackupData calls test with keys whose primary is the second node, and whose replica is the third.
func withBackupData(t *testing.T, test func(c *cluster, key string)) {
	checkOnly(t)
	run(t, 3, settings{"appendonly": "no", "dbfilename": "dump.rdb"}, func(c *cluster) {
		key := c.keyOn("tag", c.nodes[1], c.nodes[2])
		for i := range backupKeys {
			c.nodes[1].want("+OK|", fmt.Sprintf("SET {%s}%d %s", key, i, strings.Repeat("v", backupValueBytes)))
		}
		test(c, key)
	})
}

// capture takes a backup of withBackupData's keys, and checks how many attempts and copies of the data that takes.
func (c *cluster) capture(d client.Dialer, attempts int, copies int64) {
	c.t.Helper()
	job := &backup.Backup{Target: c.nodes[0].target(d), SpoolDir: c.t.TempDir(), Warn: func(err error) { c.t.Log(err) }}
	defer job.Close()
	r, err := job.Capture(c.t.Context())
	c.must(err)
	if got := job.Progress().Received / (backupKeys * backupValueBytes); r.Keys != backupKeys || r.Attempts != attempts || got != copies {
		c.t.Errorf("%d keys, from %d copies in %d attempts", r.Keys, got, r.Attempts)
	}
}

func TestVirtualSaveSendsEachSlotOnceAsBytes(t *testing.T) {
	withBackupData(t, func(c *cluster, _ string) {
		const data = backupKeys * backupValueBytes
		before := c.sent.Load()
		c.nodes[0].want("+OK|", "SAVE")
		if sent := c.sent.Load() - before; sent < data || sent > data*5/4 { // base64 would take 4/3
			c.t.Errorf("the nodes have sent %d bytes for %d of data", sent, data)
		}
	})
}

// The new primary's first stream lacks the slot.
func TestVirtualBackupStartsAgainAfterHandoff(t *testing.T) {
	withBackupData(t, func(c *cluster, key string) {
		c.capture(&markHooks{c: c, after: func() {}, before: sync.OnceFunc(func() {
			c.nodes[1].wantNoError("CLUSTER HANDOVER " + c.nodes[1].ownStatus().ID)
			c.await("the handoff", func() bool { return c.nodes[0].holders(key)[0] == c.nodes[2] })
		})}, 2, 3)
	})
}

// olderNode is a client.Dialer whose nodes answer BACKUP-OPEN with an option as release 0.4.0 does.
type olderNode struct{ client.Dialer }

func (d olderNode) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := d.Dialer.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return olderConn{nc}, nil
}

type olderConn struct{ net.Conn }

func (c olderConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("PRIMARIES")) { // BACKUP-MARK has a fixed number of arguments
		p = bytes.Replace(p, []byte("BACKUP-OPEN"), []byte("BACKUP-MARK"), 1)
	}
	return c.Conn.Write(p)
}

func TestVirtualBackupThroughOlderNode(t *testing.T) {
	withBackupData(t, func(c *cluster, _ string) { c.capture(olderNode{c}, 1, 2) })
}
