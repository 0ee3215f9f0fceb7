package session

import (
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/migrate"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// migration connects the goroutine of a MIGRATE call to its session's event loop.
type migration struct {
	s      *Session
	tag    uint32
	caller command.Caller // of its requests, which need no rights of their own
}

// startMigration implements MIGRATE. The session's next command waits for it.
func (s *Session) startMigration(row *command.Row, raw []byte) delay {
	switch {
	case s.out.mustWait(order.Alone):
		return delay{why: wait.Order}
	case s.mgr.router.AwaitsUsers():
		return s.mgr.untilLeased()
	}
	m := &migration{s: s, tag: s.ReserveReply(), caller: command.Caller{DB: s.caller.DB, Proto: 2}}
	m.caller.NoTouch = s.caller.NoTouch
	s.serial = true
	mgr, owned, asking := s.mgr, longcopy.Append(nil, raw), !s.Standalone()
	mgr.shared.Go(func() {
		args, began := request.Parse(owned), time.Now()
		reply := m.run(args, asking)
		m.post(func() {
			mgr.exec.Record(row, args, reply, time.Since(began), request.ID{Sink: s, Tag: m.tag})
			s.WroteAny()
			s.Complete(m.tag, reply)
		})
	})
	return delay{}
}

func (m *migration) post(fn func()) { m.s.mgr.loop.PostWait(m.s.mgr.shared.Context, fn) }

func (m *migration) run(args [][]byte, asking bool) (reply []byte) {
	parsed, errText := command.ParseMigration(args)
	if errText != "" {
		return request.ErrorReply(errText)
	}
	sh := m.s.mgr.shared
	ctx, cancel := context.WithCancel(sh.Context)
	defer cancel()
	sh.Go(func() { m.cancelOnClose(ctx, cancel) })
	found, err := sh.Migrations.Run(ctx, migrate.Call{Migration: parsed, Asking: asking, Source: migrate.Source{DB: uint8(m.caller.DB), Do: m.do}})
	switch {
	case err != nil:
		return request.ErrorReply(err.Error())
	case !found:
		return []byte("+NOKEY\r\n")
	}
	return okReply
}

const (
	// migrationPoll is how often a migration checks whether its session has been closed, as by CLIENT KILL.
	migrationPoll = 250 * time.Millisecond
	// migrationAfterEOF is how long it goes on for a client that has stopped sending, and may or may not be gone.
	migrationAfterEOF = time.Minute
)

func (m *migration) cancelOnClose(ctx context.Context, cancel func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(migrationPoll):
		}
		m.post(func() {
			if s := m.s; s.closed || s.hangup.seen() && s.mgr.loop.Mono()-s.hangup.endAt > migrationAfterEOF {
				cancel()
			}
		})
	}
}

// do implements migrate.Source.Do.
func (m *migration) do(requests ...[]byte) [][]byte {
	if len(requests) == 0 {
		return nil
	}
	mgr := m.s.mgr
	sink := &migrationSink{m: m, replies: make([][]byte, len(requests)), missing: len(requests), done: make(chan struct{})}
	m.post(func() {
		for i, raw := range requests {
			args := request.Parse(raw)
			mgr.router.DispatchOrHold(request.Request{Row: mgr.req.Lookup(args), Args: args, Raw: raw, Caller: m.caller, Sink: sink, Tag: uint32(i)})
		}
	})
	select {
	case <-sink.done:
		return sink.replies
	case <-mgr.shared.Context.Done():
		return slices.Repeat([][]byte{request.ErrorReply("ERR the node is shutting down")}, len(requests))
	}
}

// migrationSink collects the replies of one migration.do, by tag.
type migrationSink struct {
	m       *migration
	replies [][]byte
	missing int
	done    chan struct{}
}

func (k *migrationSink) Complete(tag uint32, reply []byte) {
	k.replies[tag] = longcopy.Append(nil, reply)
	if k.missing--; k.missing == 0 {
		close(k.done)
	}
}

// Gone is false even without a client, because the goroutine waits for every reply.
func (k *migrationSink) Gone() bool { return false }

func (k *migrationSink) Requester(uint32) request.ID { return request.ID{Sink: k.m.s, Tag: k.m.tag} }
