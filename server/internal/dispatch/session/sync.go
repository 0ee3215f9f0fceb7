package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// SYNC, for `redis-cli --rdb`. The reply may be larger than the node's memory, so a goroutine writes it to the
// connection piece by piece, while the session runs nothing else.

const (
	// syncKeepAlive is how often a client gets a newline while its snapshot is taken. That also detects its end.
	syncKeepAlive = time.Second
	// syncStallTimeout is how long a client may read nothing, like Redis's repl-timeout.
	syncStallTimeout = time.Minute
	// syncPoll is how often a transfer checks whether its client has caught up.
	syncPoll = 5 * time.Millisecond
)

var (
	errSyncEnded   = errors.New("the client has gone, or has lost the right to SYNC")
	errSyncStalled = errors.New("the client does not read the RDB file")
)

// RDBRequest returns what REPLCONF has asked for.
func (s *Session) RDBRequest() *command.RDBRequest { return &s.info().rdb }

func (s *Session) wantsRDB() bool { return s.details != nil && s.details.rdb.Wanted }

// rdbTransfer is one SYNC.
type rdbTransfer struct {
	s    *Session
	row  *command.Row
	args [][]byte
	ctx  context.Context
}

// startSync implements SYNC after REPLCONF rdb-only 1.
func (s *Session) startSync(row *command.Row) delay {
	switch {
	case s.out.mustWait(order.Alone) || !s.out.empty():
		return delay{why: wait.Order}
	case s.mgr.router.AwaitsUsers():
		return s.mgr.untilLeased()
	case s.subs.subscribed() || s.subs.tracks() || s.monitor.active():
		s.fail(row, "ERR SYNC needs a connection that receives no messages")
		return delay{}
	}
	mgr, began, functionsOnly := s.mgr, time.Now(), s.details.rdb.FunctionsOnly
	ctx, cancel := context.WithCancel(mgr.shared.Context)
	t := &rdbTransfer{s: s, row: row, args: [][]byte{[]byte(row.Name)}, ctx: ctx}
	s.beginAction(row, t.args)
	tag := s.ReserveReply()
	s.serial = true
	mgr.shared.Go(func() {
		defer cancel()
		sending, err := t.run(functionsOnly, cancel)
		var reply []byte
		if err != nil {
			reply = request.ErrorReply("ERR could not send an RDB file: " + command.OneLine(err.Error()))
		}
		mgr.loop.PostWait(mgr.shared.Context, func() {
			mgr.exec.Record(row, t.args, reply, time.Since(began), request.ID{Sink: s, Tag: tag})
			if s.endAction(reply); sending && err != nil {
				s.c.Close(err) // the client would take an error reply for a part of the file
				return
			}
			s.closing = s.closing || sending
			s.Complete(tag, reply)
		})
	})
	return delay{}
}

// run takes the snapshot and sends it. sending reports whether the file has begun.
func (t *rdbTransfer) run(functionsOnly bool, cancel func()) (sending bool, err error) {
	sh := t.s.mgr.shared
	waiting, taken := context.WithCancel(t.ctx)
	defer taken()
	quiet := make(chan struct{})
	sh.Go(func() {
		defer close(quiet)
		for sleep(waiting, syncKeepAlive) {
			if _, err := t.Write([]byte{'\n'}); err != nil {
				cancel()
			}
		}
	})
	err = sh.StreamRDB(t.ctx, functionsOnly, func(size int64, file io.WriterTo) error {
		taken()
		<-quiet
		sending = true
		if _, err := fmt.Fprintf(t, "$%d\r\n", size); err != nil {
			return err
		}
		_, err := file.WriteTo(t)
		return err
	})
	taken()
	<-quiet
	return sending, err
}

// Write waits until the client has read most of the earlier bytes, and then passes p to its connection.
func (t *rdbTransfer) Write(p []byte) (int, error) {
	type outcome struct {
		sent, ended bool
		written     int64
	}
	result, piece := make(chan outcome, 1), bytes.Clone(p) // the loop may still get to it after ctx has ended
	var last outcome
	for progressAt := time.Now(); ; sleep(t.ctx, syncPoll) {
		t.s.mgr.loop.PostWait(t.ctx, func() {
			s := t.s
			if gone := s.closed || s.closing || s.c.WasReset(); gone || !s.permits(t.row, t.args) {
				result <- outcome{ended: true}
			} else {
				result <- outcome{sent: s.sendPiece(piece), written: s.c.Written()}
			}
		})
		select {
		case <-t.ctx.Done():
			return 0, errSyncEnded
		case now := <-result:
			switch {
			case now.ended:
				return 0, errSyncEnded
			case now.sent:
				return len(p), nil
			case now != last:
				last, progressAt = now, time.Now()
			case time.Since(progressAt) > syncStallTimeout:
				return 0, errSyncStalled
			}
		}
	}
}

// sendPiece appends p to the output, unless too much of that is unread.
func (s *Session) sendPiece(p []byte) bool {
	if s.c.Backlog() > s.flow.unreadLimit()/2 {
		return false
	}
	s.mgr.counters.Count[stats.BytesOut] += int64(len(p))
	s.c.Append(p)
	s.c.Cork(false)
	s.c.Dirty()
	return true
}

// sleep reports whether d has passed before ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
