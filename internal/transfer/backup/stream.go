package backup

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/transfer"
)

const (
	// directAfterBytes is how much a stream delivers before its node's announced address is tried. Relaying costs CPU
	// time on two nodes, but a small backup is not worth a connection to an address that may lead elsewhere.
	directAfterBytes = 4 << 20
	// maxRelays limits the concurrent requests that one node relays, which each take one of its workers.
	maxRelays = 8

	requestTimeout = 10 * time.Second
	// streamRetryTimeout is how long a stream's request is repeated. A node closes a stream after 30 s without one.
	streamRetryTimeout = 25 * time.Second
	retryPause         = 100 * time.Millisecond
	closeTimeout       = 2 * time.Second
)

// stream copies one node's records into the spool.
type stream struct {
	backup        *Backup
	node, addr    string
	number        int64 // unique within the backup
	primariesOnly bool  // the snapshot may lack the slots of which the node was a replica

	copied  atomic.Int64  // slots of the node's snapshot
	spooled atomic.Int64  // offset after the last record in the spool
	ended   chan struct{} // closed once err is set
	err     error

	// Only run uses the other fields.
	dial   func(context.Context) (*client.Conn, error)
	conn   *client.Conn
	direct bool // conn leads to the stream's node
}

// failure returns why the stream has ended, or nil.
func (s *stream) failure() error {
	select {
	case <-s.ended:
		return s.err
	default:
		return nil
	}
}

// run reads until the stream fails or ctx ends, and then closes it.
func (s *stream) run(ctx context.Context) {
	s.dial = s.backup.Target.Dialer()
	s.err = s.read(ctx)
	close(s.ended)
	s.dial = s.backup.Target.Dialer() // a canceled request is no reason to avoid its node
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_, _ = s.try(ctx, "BACKUP-CLOSE") // otherwise the stream times out
	s.hangUp()
}

// open falls back to a snapshot of all slots if a node up to 0.4.0 receives the request.
func (s *stream) open(ctx context.Context) error {
	var options []string
	if s.primariesOnly {
		options = append(options, "PRIMARIES")
	}
	if s.backup.Yield {
		options = append(options, "YIELD")
	}
	_, err := s.request(ctx, "BACKUP-OPEN", options...)
	switch {
	case !strings.HasPrefix(replyText(err), "ERR wrong number of arguments"):
	case s.backup.Yield:
		err = errCannotYield
	default:
		_, err = s.request(ctx, "BACKUP-OPEN")
	}
	return err
}

var errCannotYield = errors.New("--yield needs nodes later than 0.4.0")

func (s *stream) read(ctx context.Context) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	var direct *directDial
	w := s.backup.spool.newWriter(s.number)
	defer w.close()
	for ctx.Err() == nil {
		reply, err := s.request(ctx, "BACKUP-READ", strconv.FormatInt(w.received(), 10))
		if err != nil {
			return err
		}
		before := w.received()
		copied, err := w.addReply(reply)
		if err != nil {
			return fmt.Errorf("spool the data of %s: %w", s.addr, err)
		}
		s.backup.received.Add(w.received() - before)
		s.spooled.Store(w.offset)
		s.copied.Store(copied)
		if direct == nil && w.received() >= directAfterBytes {
			direct = s.dialDirect(ctx)
			defer direct.stop() //nolint:gocritic // once
		}
		if c := direct.take(); c != nil {
			s.hangUp()
			s.conn, s.direct = c, true
		}
	}
	return ctx.Err()
}

// addReply spools a reply of CLUSTER BACKUP-READ, and returns the number of slots in the snapshot.
func (w *spoolWriter) addReply(reply client.Value) (copied int64, err error) {
	if len(reply.Elems) == 0 || reply.Elems[0].Int < 0 || reply.Elems[0].Int > slots.Count {
		return 0, errReply
	}
	for _, piece := range reply.Elems[1:] {
		if err := w.add(piece.Str); err != nil {
			return 0, err
		}
	}
	return reply.Elems[0].Int, nil
}

var errReply = errors.New("unexpected reply")

// directDial connects in the background, because the node's buffer would overflow during a timeout.
type directDial struct {
	result chan *client.Conn // at most one, then closed
	cancel context.CancelFunc
}

func (s *stream) dialDirect(ctx context.Context) *directDial {
	ctx, cancel := context.WithCancel(ctx)
	d := &directDial{result: make(chan *client.Conn, 1), cancel: cancel}
	go func() {
		defer close(d.result)
		if c, err := s.backup.Target.DialNode(ctx, s.node); err == nil {
			d.result <- c
		}
	}()
	return d
}

// take returns the connection once, or nil. d may be nil.
func (d *directDial) take() (c *client.Conn) {
	if d != nil {
		select {
		case c = <-d.result:
		default:
		}
	}
	return c
}

func (d *directDial) stop() {
	d.cancel()
	if c := <-d.result; c != nil {
		_ = c.Close()
	}
}

// request repeats a subcommand of CLUSTER until it succeeds or the stream is lost.
func (s *stream) request(ctx context.Context, name string, more ...string) (client.Value, error) {
	for deadline := time.Now().Add(streamRetryTimeout); ; pause(ctx, retryPause) {
		reply, err := s.try(ctx, name, more...)
		if err == nil || ctx.Err() != nil {
			return reply, err
		}
		switch why, lost := strings.CutPrefix(replyText(err), "NOSTREAM "); {
		case lost:
			return reply, retryError{fmt.Errorf("lost the stream of %s: %s", s.addr, why)}
		case transfer.Refused(err):
			return reply, fmt.Errorf("back up %s: %w", s.addr, err)
		case time.Now().After(deadline):
			return reply, retryError{fmt.Errorf("lost the stream of %s: %w", s.addr, err)}
		}
	}
}

func replyText(err error) string {
	if reply, ok := errors.AsType[*client.ServerError](err); ok {
		return reply.Text
	}
	return ""
}

func (s *stream) try(ctx context.Context, name string, more ...string) (reply client.Value, err error) {
	if !s.direct {
		select {
		case s.backup.relays <- struct{}{}:
			defer func() { <-s.backup.relays }()
		case <-ctx.Done():
			return reply, ctx.Err()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if s.conn == nil {
		if s.conn, err = s.dial(ctx); err != nil {
			return reply, err
		}
	}
	reply, err = s.conn.Do(ctx, append([]string{"CLUSTER", name, s.backup.id, s.node, strconv.FormatInt(s.number, 10)}, more...)...)
	relayWorks := strings.HasPrefix(replyText(err), "TRYAGAIN")
	if err != nil && !transfer.Refused(err) && !relayWorks {
		if s.direct {
			s.dial = s.backup.Target.Dialer() // it has no reason to avoid the last relay
		}
		s.hangUp()
	}
	return reply, err
}

func (s *stream) hangUp() {
	if s.conn != nil {
		_ = s.conn.Close()
	}
	s.conn, s.direct = nil, false
}
