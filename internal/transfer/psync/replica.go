// Package psync reads a Redis or Valkey server as its replica does: first a snapshot in the RDB format, and then the
// replication stream.
//
// A source disconnects a replica that reads too slowly. So everything goes to a spool on disk as soon as it arrives,
// and the caller reads from there at the target's pace.
package psync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// DefaultSpoolBytes is the default of Options.SpoolBytes.
	DefaultSpoolBytes = 16 << 30

	// ackInterval is well below the lowest repl-timeout. After a diskless transfer, a source may ignore the first ACK.
	ackInterval       = 250 * time.Millisecond
	reconnectInterval = 250 * time.Millisecond
	reconnectTimeout  = 30 * time.Second
)

// Server is the source. An endpoint.Endpoint is one.
type Server interface {
	DialSocket(context.Context) (net.Conn, error)
	AuthCommand() []string
}

// Options configure a Replica.
type Options struct {
	Follow     bool   // also receive the writes after the snapshot
	SpoolDir   string // "" is the system's temporary directory
	SpoolBytes int64  // when the spool is this large, the replica stops reading from the source
}

// Replica receives one server's data in the background. If that fails, reading fails with the cause.
type Replica struct {
	server Server
	follow bool
	spool  *spool
	start  int64 // the snapshot's replication offset
	cancel context.CancelFunc
	done   chan struct{}

	id         atomic.Value // the replication ID, a string
	received   atomic.Int64 // the offset up to which the stream is spooled
	reconnects atomic.Int64
	offsets    offsets
}

// Start requests a snapshot, and returns when the source has begun to make it. The replica runs until ctx ends or Close
// is called.
func Start(ctx context.Context, server Server, o Options) (*Replica, error) {
	spool, err := newSpool(o.SpoolDir, cmp.Or(o.SpoolBytes, DefaultSpoolBytes))
	if err != nil {
		return nil, err
	}
	r := &Replica{server: server, follow: o.Follow, spool: spool, done: make(chan struct{})}
	ctx, r.cancel = context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { spool.close(context.Cause(ctx)) })
	l, err := r.connect(ctx, func(l *link) (id string, err error) {
		id, r.start, err = l.fullSync()
		return id, err
	})
	if err != nil {
		defer r.cancel()
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	r.received.Store(r.start)
	r.offsets.start = r.start
	go func() {
		defer close(r.done)
		if err := r.receive(ctx, l); err != nil && ctx.Err() == nil {
			if spool.wasFull() {
				err = fmt.Errorf("%w (the spool was full: raise --spool-limit)", err)
			}
			spool.close(err)
		}
	}()
	return r, nil
}

// Close disconnects, frees the spool, and interrupts reads.
func (r *Replica) Close() {
	r.cancel()
	<-r.done
}

// Snapshot returns the RDB file.
func (r *Replica) Snapshot() io.Reader { return r.spool }

// Stream returns the writes after the snapshot. Call it once, when the snapshot has been applied. db is the snapshot's
// repl-stream-db: a source that is itself a replica does not begin its stream with SELECT.
func (r *Replica) Stream(db int) (*Stream, error) {
	if _, err := io.Copy(io.Discard, r.spool); err != nil {
		return nil, err
	}
	r.spool.clearMark()
	r.Applied(r.start)
	return NewStream(r.spool, r.start, db), nil
}

// ID returns the replication ID that the offsets belong to.
func (r *Replica) ID() string { return r.id.Load().(string) }

// Received returns the offset up to which the stream can be read without waiting.
func (r *Replica) Received() int64 { return r.received.Load() }

// Reconnects counts the partial resynchronizations.
func (r *Replica) Reconnects() int64 { return r.reconnects.Load() }

// Applied reports that the target has everything up to offset.
func (r *Replica) Applied(offset int64) { r.offsets.apply(offset) }

// Observe reports that the source has reached offset, so that Lag includes what has not arrived yet.
func (r *Replica) Observe(offset int64) { r.offsets.observe(offset, time.Now()) }

// Lag says how far the target is behind.
func (r *Replica) Lag() Lag { return r.offsets.lag(time.Now()) }

// connect opens a link, on which request sends PSYNC.
func (r *Replica) connect(ctx context.Context, request func(*link) (id string, err error)) (*link, error) {
	conn, err := r.server.DialSocket(ctx)
	if err != nil {
		return nil, err
	}
	l := newLink(ctx, conn)
	var id string
	if err = l.handshake(r.server.AuthCommand(), r.follow); err == nil {
		id, err = request(l)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	r.id.Store(id)
	return l, nil
}

func (r *Replica) receive(ctx context.Context, l *link) error {
	defer l.close()
	if err := copySnapshot(r.spool, l.in); err != nil {
		return fmt.Errorf("receive the snapshot: %w", err)
	}
	r.spool.setMark()
	if !r.follow {
		return nil
	}
	for {
		err := r.receiveStream(l)
		if errors.As(err, new(spoolError)) {
			return err
		}
		if l, err = r.reconnect(ctx); err != nil {
			return fmt.Errorf("the replication connection broke, and cannot be resumed: %w", err)
		}
		r.reconnects.Add(1)
	}
}

// receiveStream spools the stream until l fails, and closes l.
func (r *Replica) receiveStream(l *link) error {
	stop := make(chan struct{})
	var acks sync.WaitGroup
	acks.Go(func() { sendAcks(l, ackOffset(r.start), stop) })
	defer acks.Wait()
	defer close(stop)
	defer l.close()
	buf := make([]byte, bufferBytes)
	for {
		n, readErr := l.in.Read(buf)
		if _, err := r.spool.Write(buf[:n]); err != nil {
			return err
		}
		r.Observe(r.received.Add(int64(n)))
		if readErr != nil {
			return readErr
		}
	}
}

// ackOffset returns all that is ever acknowledged of a stream that begins at start. A source counts a replica that has
// acknowledged a write for WAIT, and FAILOVER promotes the first whose offset equals the source's. No command ends at
// 1, but a stream can begin there: a source with an AOF counts one for each write before its first replica.
func ackOffset(start int64) string {
	if start == 1 {
		return "0"
	}
	return "1"
}

// sendAcks keeps the link alive. After a diskless transfer, the source sends nothing before the first ACK.
func sendAcks(l *link, offset string, stop <-chan struct{}) {
	tick := time.NewTicker(ackInterval)
	defer tick.Stop()
	for l.send("REPLCONF", "ACK", offset) == nil {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
	}
}

func (r *Replica) reconnect(ctx context.Context) (*link, error) {
	deadline := time.Now().Add(reconnectTimeout)
	for {
		// The first attempt does not wait: a busy source overwrites its default backlog of 1 MB within milliseconds.
		l, err := r.connect(ctx, func(l *link) (string, error) { return l.partialSync(r.ID(), r.Received()) })
		if err == nil || errors.Is(err, errNoBacklog) || time.Now().After(deadline) {
			return l, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(reconnectInterval):
		}
	}
}
