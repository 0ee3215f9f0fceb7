package control

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring"
)

const (
	// trailingBytes limits the entries that stay in the log after a snapshot, in addition to trailingEntries.
	trailingBytes = 4 << 20
	// checkpointPause lets a burst of updates share one snapshot.
	checkpointPause = 100 * time.Millisecond
	// bytesPerTimeout is how much a Raft message may carry for each I/O timeout, as in Raft's snapshot transfers.
	bytesPerTimeout = raft.DefaultTimeoutScale
)

// checkpoint takes a snapshot whenever Raft has changed a section. That bounds the log in bytes. It also lets a
// recovery find the change, because a node that restarts without a quorum applies only its snapshot.
func (c *Catalog) checkpoint(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.applied:
		}
		if err := errors.Join(c.plane.dir.markCatalogUsed(), c.plane.cons.Load().compact(ctx)); err != nil {
			c.plane.log.Debug("could not take a snapshot of the catalogue", "err", err)
			signal(c.applied)
			pause(ctx, snapshotInterval)
		}
		pause(ctx, checkpointPause)
	}
}

// compact takes a snapshot, and keeps at most trailingBytes of the log before it.
func (c *consensus) compact(ctx context.Context) error {
	last, size := c.LastIndex(), 0
	for kept := range min(last, trailingEntries) {
		var entry raft.Log
		if c.disk.GetLog(last-kept, &entry) != nil {
			break
		}
		if size += len(entry.Data); size > trailingBytes {
			c.setTrailing(max(1, kept)) // disk.DeleteRange takes the removal of the last entry for a divergence
			break
		}
	}
	defer c.setTrailing(trailingEntries)
	err := c.futures.do(ctx, func() raft.Future { return c.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}

// loggedChanges yields the changes in the log since its last gap, committed or not.
func (c *consensus) loggedChanges(yield func(ring.Change) bool) {
	var batches [][]byte
	for i := c.LastIndex(); i > 0; i-- {
		var entry raft.Log
		if c.disk.GetLog(i, &entry) != nil {
			break
		}
		if entry.Type == raft.LogCommand {
			batches = append(batches, entry.Data)
		}
	}
	for _, batch := range slices.Backward(batches) {
		changes, _ := ring.DecodeChanges(batch) // the state machine skips an invalid batch too
		for _, change := range changes {
			if !yield(change) {
				return
			}
		}
	}
}

func (c *consensus) setTrailing(entries uint64) {
	c.timing.Lock()
	defer c.timing.Unlock()
	now := c.ReloadableConfig()
	now.TrailingLogs = entries
	_ = c.ReloadConfig(now) // any number is valid
}

// scaledConn extends the deadlines of an outgoing Raft connection by the bytes that await a reply. Raft gives every
// batch of entries the same timeout, so a large library would never cross a slow link. Heartbeats are not affected.
type scaledConn struct {
	net.Conn
	timeout    time.Duration
	unanswered atomic.Int64 // bytes written since the last read
}

func (c *scaledConn) extra() time.Duration {
	return c.timeout * time.Duration(c.unanswered.Load()/bytesPerTimeout)
}

func (c *scaledConn) Write(p []byte) (int, error) {
	if c.unanswered.Add(int64(len(p))) >= bytesPerTimeout {
		_ = c.SetDeadline(time.Now().Add(c.timeout + c.extra())) // if the connection is closed, Write says so
	}
	return c.Conn.Write(p)
}

func (c *scaledConn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(c.extra())
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *scaledConn) Read(p []byte) (int, error) {
	defer c.unanswered.Store(0)
	return c.Conn.Read(p)
}
