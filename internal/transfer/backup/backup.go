// Package backup writes a whole cluster, at one point in time, as one RDB file.
//
// Each node sends a stream: a snapshot of its slots, between the records of their changes (stream.go). The streams are
// spooled to disk, partitioned by slot (spool.go). Once all snapshots have ended, one transaction locks all slots, and
// returns each primary's slots and stream offset: its mark (mark.go). The partitions are then replayed up to the marks,
// one at a time, and written as RDB (rdb.go). See docs/reference/backup.md.
package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/transfer"
)

const (
	// maxAttempts is how often a backup opens the streams that it lacks, and tries to take the marks.
	maxAttempts = 5
	// attemptPause lets the cluster notice a dead node between two attempts.
	attemptPause = 500 * time.Millisecond
	pollInterval = 5 * time.Millisecond
)

// Backup is one run. Set its fields, call Capture and WriteTo once each, and then Close.
type Backup struct {
	Target   *transfer.Target
	SpoolDir string
	// Warn reports a fault that the backup works around.
	Warn func(error)
	// Yield makes an attempt fail if it cannot keep up with the clients' writes, instead of slowing them down.
	Yield bool

	// The other exported fields are optional, and for a backup that runs inside a node.

	// CheckSpace is asked before that many bytes are written to SpoolDir. Its error ends the backup.
	CheckSpace func(bytes int64) error
	// CompressSpool saves disk space in SpoolDir, at the cost of CPU time.
	CompressSpool bool
	// ScratchBytes is the memory above which even small keys are replayed in a mapped file.
	ScratchBytes int64

	id      string
	spool   *spool
	relays  chan struct{} // see maxRelays
	streams map[string]*stream
	opened  int64 // streams so far
	readers sync.WaitGroup
	body    *rdbBody

	counters
}

// Result describes a backup.
type Result struct {
	Time       time.Time `json:"time,omitzero"` // the point in time, by the clock of a node
	Keys       int64     `json:"keys"`
	WithTTL    int64     `json:"keys_with_ttl"`
	Functions  int64     `json:"function_libraries"`
	RDBVersion int       `json:"rdb_version,omitempty"`
	Attempts   int       `json:"attempts"`
}

// Capture copies the cluster into the spool directory. When it returns, the nodes have no more work.
func (b *Backup) Capture(ctx context.Context) (r Result, err error) {
	dir := b.tempDir()
	dir.compress = b.CompressSpool // the body needs none, because an RDB file's values are compressed
	if b.spool, err = newSpool(dir); err != nil {
		return r, err
	}
	if b.body, err = newRDBBody(b.tempDir()); err != nil {
		return r, err
	}
	point, err := b.record(ctx, &r)
	if err != nil {
		return r, err
	}
	r.Time = time.UnixMilli(point.now).UTC()
	return r, b.convert(ctx, point, &r)
}

// CaptureFunctions is Capture for a file without keys.
func (b *Backup) CaptureFunctions(ctx context.Context) (r Result, err error) {
	if b.body, err = newRDBBody(b.tempDir()); err != nil {
		return r, err
	}
	reply, err := b.Target.Do(ctx, "FUNCTION", "DUMP")
	if err == nil {
		r.Functions, err = b.body.addFunctions([]byte(reply.Str))
	}
	return r, err
}

func (b *Backup) tempDir() tempDir { return tempDir{path: b.SpoolDir, checkSpace: b.CheckSpace} }

// Size returns the number of bytes that WriteTo is going to write.
func (b *Backup) Size() int64 { return b.body.size() }

// WriteTo writes the RDB file after a successful Capture. It frees the temporary files as it reads them.
func (b *Backup) WriteTo(w io.Writer) (int64, error) {
	b.toWrite.Store(b.Size())
	return b.body.writeFile(countingWriter{w, &b.written})
}

// Close removes the temporary files. It may be called again.
func (b *Backup) Close() {
	if b.spool != nil {
		b.spool.close()
	}
	if b.body != nil {
		b.body.close()
	}
}

// retryError is a fault that another attempt may avoid.
type retryError struct{ error }

func isRetryable(err error) bool {
	_, ok := errors.AsType[retryError](err)
	return ok
}

// record spools streams until they reach the marks of one point in time.
func (b *Backup) record(ctx context.Context, r *Result) (*pointInTime, error) {
	b.id, b.streams, b.relays = rand.Text(), map[string]*stream{}, make(chan struct{}, maxRelays)
	ctx, cancel := context.WithCancel(ctx)
	defer b.readers.Wait()
	defer cancel()
	for r.Attempts = 1; ; r.Attempts++ {
		point, err := b.attempt(ctx, r.Attempts)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case !isRetryable(err):
			return point, err
		case r.Attempts == maxAttempts:
			return nil, fmt.Errorf("giving up after %d attempts: %w", maxAttempts, err)
		}
		b.Warn(fmt.Errorf("%w; trying again", err))
		pause(ctx, attemptPause)
	}
}

// attempt tries to reach a point in time. If a stream fails, only the last attempt pauses the cluster's clients for the
// marks: they are of use only if that node has no primary slots.
func (b *Backup) attempt(ctx context.Context, number int) (*pointInTime, error) {
	streams, err := b.openStreams(ctx, number == 1)
	if err != nil {
		return nil, err
	}
	lost := b.awaitSnapshots(ctx, streams)
	if lost != nil && (number < maxAttempts || !isRetryable(lost)) {
		return nil, lost
	}
	point, err := b.takeMarks(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range point.marks {
		s := b.streams[m.node]
		switch {
		case s == nil:
			return nil, retryError{fmt.Errorf("node %s has become a primary without a stream", m.node)}
		case m.stream != s.number && s.failure() == nil && s.primariesOnly:
			return nil, retryError{fmt.Errorf("%s has taken over slots, or lost its stream", s.addr)}
		case m.stream != s.number && s.failure() == nil:
			return nil, retryError{fmt.Errorf("%s has lost its stream", s.addr)}
		}
		for m.stream != s.number || s.spooled.Load() < m.offset {
			if err := s.failure(); err != nil {
				return nil, err
			}
			pause(ctx, pollInterval)
		}
	}
	return point, nil
}

// openStreams returns a working or new stream of each node that is alive.
//
// The first attempt in a stable cluster copies each slot once, from its primary, and fails if a slot moves. All others
// copy the replicas too, which may take over, and keep such streams of earlier attempts.
func (b *Backup) openStreams(ctx context.Context, first bool) (streams []*stream, err error) {
	var status *client.Status
	err = b.call(ctx, func(ctx context.Context, c *client.Conn) error {
		status, err = c.Status(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	primariesOnly := first && isStable(status)
	for _, n := range status.Nodes {
		if !n.Alive() {
			continue
		}
		s := b.streams[n.ID]
		if s == nil || s.failure() != nil || s.primariesOnly {
			b.opened++
			s = &stream{backup: b, node: n.ID, addr: n.Addr, number: b.opened, primariesOnly: primariesOnly, ended: make(chan struct{})}
			b.streams[n.ID] = s
			b.readers.Go(func() { s.run(ctx) })
		}
		streams = append(streams, s)
	}
	return streams, nil
}

// isStable reports whether no slot is expected to change its primary.
func isStable(s *client.Status) bool { return s.Settled(0) && s.Rebalance.Slots == 0 }

// awaitSnapshots waits until each stream has its snapshot or has failed, and returns one of the failures.
func (b *Backup) awaitSnapshots(ctx context.Context, streams []*stream) (lost error) {
	for {
		var copied int64
		for _, s := range streams {
			if err := s.failure(); err == nil {
				copied += s.copied.Load()
			} else if copied, lost = copied+slots.Count, err; !isRetryable(err) {
				return err
			}
		}
		all := int64(len(streams)) * slots.Count
		b.copied.Store(copied)
		if b.toCopy.Store(all); copied == all {
			return lost
		}
		pause(ctx, pollInterval)
	}
}

// callTimeout bounds one attempt of call. A node may hold a request during a failover.
const callTimeout = 30 * time.Second

// call runs fn on a new connection to any node, and retries while nodes fail.
func (b *Backup) call(ctx context.Context, fn func(context.Context, *client.Conn) error) error {
	dial := b.Target.Dialer()
	return transfer.Retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		c, err := dial(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		return fn(ctx, c)
	})
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
