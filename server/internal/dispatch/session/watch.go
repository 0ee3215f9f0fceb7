package session

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/resp"
)

// watchedKey is a key under WATCH, with the token from its primary by which EXEC detects a change.
type watchedKey struct {
	key  []byte
	db   uint8
	mark command.Mark
}

// watchedBytes is the approximate memory of a watched key, excluding its name.
const watchedBytes = 128

// watch implements WATCH. It registers the keys on their primaries, and other commands wait for that.
func (tx *multiState) watch(args [][]byte) delay {
	s := tx.s
	if s.out.mustWait(order.Watch) {
		return delay{why: wait.Order}
	}
	var names, pending map[string]struct{}
	count := 0
	if m := tx.multi; m != nil {
		names, pending, count = m.names, m.pending, len(m.watched)
	}
	w := &watchSink{ReplySink: s, s: s, db: uint8(s.caller.DB)}
	for _, key := range args[1:] {
		name := watchedName(w.db, key)
		if _, ok := pending[name]; ok {
			return delay{why: wait.Order}
		}
		if _, watched := names[name]; !watched {
			w.keys = append(w.keys, bytes.Clone(key))
		}
	}
	if len(w.keys) == 0 {
		s.out.reply(okReply)
		return delay{}
	}
	if len(pending) > 0 && count+len(pending)+len(w.keys) > maxWatched {
		return delay{why: wait.Order}
	}
	if count+len(w.keys) > maxWatched {
		s.fail(s.row, errWatchMany)
		return delay{}
	}
	raw := command.WatchRequest(nil, w.keys, false)
	parsed, _ := s.mgr.req.Parse(raw)
	r := request.Request{Row: s.mgr.req.Lookup(parsed), Args: parsed, Raw: raw, Caller: command.Caller{DB: s.caller.DB, Proto: 2}, Sink: w, Tag: s.ReserveReply()}
	r.Importer = s.caller.Importer
	d := s.delayFor(s.mgr.router.Dispatch(&r))
	switch {
	case d.why != wait.None || !s.out.unanswered(r.Tag):
	case s.rd.Buffered() == 0 || !s.usesBacklog(s.row):
		s.serial = true
	default:
		tx.transaction().addPending(w)
		s.out.record(order.Watch)
	}
	return d
}

// addPending records the keys of a WATCH that later calls of WATCH need not wait for.
func (m *multi) addPending(w *watchSink) {
	if m.pending == nil {
		m.pending = map[string]struct{}{}
	}
	for _, key := range w.keys {
		m.pending[watchedName(w.db, key)] = struct{}{}
	}
}

// maxWatched limits a client's watched keys. Registering each one occupies the event loop for microseconds.
const maxWatched = 1 << 14

const errWatchMany = "ERR too many keys are watched"

func watchedName(db uint8, key []byte) string { return string(rune(db)) + string(key) }

// watchSink receives the tokens for the keys of one WATCH.
type watchSink struct {
	request.ReplySink // the session
	s                 *Session
	db                uint8
	keys              [][]byte
}

func (w *watchSink) Complete(tag uint32, reply []byte) {
	if w.s.closed {
		return
	}
	if m := w.s.txn.multi; m != nil && len(m.pending) > 0 {
		for _, key := range w.keys {
			delete(m.pending, watchedName(w.db, key))
		}
	}
	if resp.IsError(reply) {
		w.s.Complete(tag, reply)
		return
	}
	marks := command.ParseMarks(reply, len(w.keys))
	if marks == nil {
		request.Fail(w.s, tag, resp.ErrInternal)
		return
	}
	m := w.s.txn.transaction()
	if m.names == nil {
		m.names = map[string]struct{}{}
	}
	for i, mark := range marks {
		m.watched = append(m.watched, watchedKey{w.keys[i], w.db, mark})
		m.names[watchedName(w.db, w.keys[i])] = struct{}{}
		m.nameBytes += len(w.keys[i])
	}
	w.s.Complete(tag, okReply)
	if m.bytes() > w.s.mgr.view.Settings.QueryBuffer {
		w.s.txn.closeOverLimit()
	}
}

// unwatch forgets the watched keys, and tells their primaries without waiting. If that fails, a primary merely keeps
// tracking the keys.
func (tx *multiState) unwatch() {
	if tx.multi == nil {
		return
	}
	watched := tx.multi.watched
	tx.multi.watched, tx.multi.names, tx.multi.nameBytes = nil, nil, 0
	for len(watched) > 0 {
		var keys [][]byte
		db := watched[0].db
		for len(watched) > 0 && watched[0].db == db {
			keys, watched = append(keys, watched[0].key), watched[1:]
		}
		raw := command.WatchRequest(nil, keys, true)
		args, _ := tx.s.mgr.req.Parse(raw)
		tx.s.mgr.router.Dispatch(&request.Request{Row: tx.s.mgr.req.Lookup(args), Args: args, Raw: raw, Caller: command.Caller{DB: int(db), Proto: 2}, Sink: discardSink{}})
	}
}

type discardSink struct{}

func (discardSink) Complete(uint32, []byte) {}

func (discardSink) Gone() bool { return true }

func (d discardSink) Requester(tag uint32) request.ID { return request.ID{Sink: d, Tag: tag} }
