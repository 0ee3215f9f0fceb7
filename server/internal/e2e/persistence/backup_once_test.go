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
	"github.com/ringcache/ringcache/server/internal/boottest"
)

const backupKeys, backupValueBytes = 200, 50_000

// withBackupData calls test with keys whose primary is the second node, and whose replica is the third.
func withBackupData(t *testing.T, test func(c *boottest.Cluster, key string)) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendonly": "no", "dbfilename": "dump.rdb"}, func(c *boottest.Cluster) {
		key := c.KeyOn("tag", c.Nodes[1], c.Nodes[2])
		for i := range backupKeys {
			c.Nodes[1].Want("+OK|", fmt.Sprintf("SET {%s}%d %s", key, i, strings.Repeat("v", backupValueBytes)))
		}
		test(c, key)
	})
}

// captureBackup backs up withBackupData's keys, and checks how many attempts and copies of the data that takes.
func captureBackup(c *boottest.Cluster, d client.Dialer, attempts int, copies int64) {
	c.T.Helper()
	job := &backup.Backup{Target: openTarget(c.Nodes[0], d), SpoolDir: c.T.TempDir(), Warn: func(err error) { c.T.Log(err) }}
	defer job.Close()
	r, err := job.Capture(c.T.Context())
	c.Must(err)
	if got := job.Progress().Received / (backupKeys * backupValueBytes); r.Keys != backupKeys || r.Attempts != attempts || got != copies {
		c.T.Errorf("%d keys, from %d copies in %d attempts", r.Keys, got, r.Attempts)
	}
}

func TestVirtualSaveSendsEachSlotOnceAsBytes(t *testing.T) {
	withBackupData(t, func(c *boottest.Cluster, _ string) {
		const data = backupKeys * backupValueBytes
		before := c.Sent.Load()
		c.Nodes[0].Want("+OK|", "SAVE")
		if sent := c.Sent.Load() - before; sent < data || sent > data*5/4 { // base64 would take 4/3
			c.T.Errorf("the nodes have sent %d bytes for %d of data", sent, data)
		}
	})
}

// The new primary's first stream lacks the slot.
func TestVirtualBackupStartsAgainAfterHandoff(t *testing.T) {
	withBackupData(t, func(c *boottest.Cluster, key string) {
		captureBackup(c, &markHooks{c: c, after: func() {}, before: sync.OnceFunc(func() {
			c.Nodes[1].WantNoError("CLUSTER HANDOVER " + c.Nodes[1].OwnStatus().ID)
			c.Await("the handoff", func() bool { return c.Nodes[0].Holders(key)[0] == c.Nodes[2] })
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
	withBackupData(t, func(c *boottest.Cluster, _ string) { captureBackup(c, olderNode{c}, 1, 2) })
}

func TestVirtualOlderNodeCannotYield(t *testing.T) {
	withBackupData(t, func(c *boottest.Cluster, _ string) {
		job := &backup.Backup{Target: openTarget(c.Nodes[0], olderNode{c}), SpoolDir: c.T.TempDir(), Warn: func(err error) { c.T.Error(err) }, Yield: true}
		defer job.Close()
		if _, err := job.Capture(c.T.Context()); err == nil || !strings.Contains(err.Error(), "--yield needs nodes later than 0.4.0") {
			c.T.Errorf("the backup ends with %v", err)
		}
	})
}
