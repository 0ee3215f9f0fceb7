package session

import (
	"errors"
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// CLIENT TRACKING.
//
// Before a read, the session sends a mark: a request that registers this node for the key's invalidations on its
// primary. Requests for one slot stay in order, so the read does not wait for the mark's reply. A distributed
// transaction or a long MGET takes another path, and does wait.
//
// A command sends its marks once, however often it is parked. If a mark has ended by the time the command is
// dispatched, the client gets an invalidation after the reply.

// tracker is the CLIENT TRACKING state of a session.
type tracker struct {
	s      *Session
	client *tracking.Client // nil while tracking is off
	trying bool             // tryTracked is calling Session.try, which must not call it back

	// The keys of the current command, or of the whole transaction.
	reads, writes []usedKey
	slots         []uint16        // the slots of all keys, tracked or not
	marked        int             // number of reads that markKeys has handled
	marks         []*tracking.Key // keys whose primaries may not have confirmed tracking yet
}

type usedKey struct {
	name string
	slot uint16
}

// maxKeptKeys is the largest capacity of a tracker's slices that is kept for reuse.
const maxKeptKeys = 64

var errOldTracking = errors.New("ERR client tracking is unavailable until all nodes are upgraded")

// Tracker implements command.TrackingConn.
func (s *Session) Tracker() *tracking.Client {
	if s.subs.state == nil {
		return nil
	}
	return s.subs.state.client
}

// tracks reports whether CLIENT TRACKING is on.
func (sb *subscriptions) tracks() bool { return sb.state != nil && sb.state.client != nil }

// Track implements command.TrackingConn.
func (s *Session) Track(m *tracking.Mode) (err error) {
	switch {
	case m == nil || s.closed:
		s.subs.stopTracking()
		return nil
	case !s.mgr.broker.Broker().Supported():
		return errOldTracking
	}
	t := &s.subs.ensureState().tracker
	if t.client, err = s.mgr.tracking.On(invalidations{&s.pushes}, t.client, *m); err == nil && s.txn.inMulti() {
		c := t.client // reads in or just after this transaction may go untracked, so invalidate everything
		s.mgr.tracking.AfterSync(func() { s.mgr.tracking.InvalidateAll(c) })
	}
	return err
}

// Track implements command.TrackingConn. It returns when all nodes know of the change.
func (w *workerConn) Track(m *tracking.Mode) error {
	done := make(chan error, 1)
	w.post(func() {
		err := w.s.Track(m)
		w.s.mgr.tracking.AfterSync(func() { done <- err })
	})
	select {
	case err := <-done:
		return err
	case <-w.s.mgr.shared.Context.Done():
		return errors.New(resp.ErrInternal)
	}
}

// Tracker is never called: the commands that need it run on the loop.
func (w *workerConn) Tracker() *tracking.Client { return nil }

// runTracking runs CLIENT TRACKING. Its reply and the next command wait until all nodes know of the change.
func (sb *subscriptions) runTracking(row *command.Row, args [][]byte) delay {
	s := sb.s
	if !s.mgr.broker.Broker().Supported() && !s.mgr.view.Leased { // the cluster's protocol level may still be unknown
		return delay{why: wait.Unavailable}
	}
	tag := s.ReserveReply()
	s.runHere(row, args)
	s.mgr.tracking.AfterSync(func() { s.Complete(tag, nil) })
	s.serial = !s.pushes.RepliedUpTo(tag+1) && !s.out.at(tag).done
	return delay{}
}

func (sb *subscriptions) stopTracking() {
	if sb.tracks() {
		sb.s.mgr.tracking.Off(sb.state.client)
		sb.state.tracker = tracker{s: sb.s}
	}
}

// endTracking is stopTracking for a closed session, which also stops being a REDIRECT target.
func (sb *subscriptions) endTracking() {
	sb.stopTracking()
	sb.s.mgr.tracking.Closed(sb.s.id)
}

// SetRedirectTarget makes client id a REDIRECT target for the node from. It returns false if id is not on this loop.
func (mgr *Manager) SetRedirectTarget(id uint64, from ring.NodeID) (found bool) {
	mgr.eachSession(func(s *Session) {
		if s.id == id {
			found = true
			mgr.tracking.AddTarget(invalidations{&s.pushes}, from)
		}
	})
	return found
}

func (q *pushQueue) ID() uint64 { return q.s.id }

func (q *pushQueue) Subscribes() bool { return q.s.subs.subscribed() }

func (q invalidations) PushAhead(p []byte) {
	q.closeIfWithheld()
	s := q.s
	if !s.c.Closed() && !s.closing && s.out.checkLimits(len(p)) {
		s.mgr.counters.Count[stats.BytesOut] += int64(len(p))
		q.write(p, nil)
		s.c.Dirty()
	}
}

// needsPendingReply reports whether a short command must avoid the fast path, where a reply held for replicas would sit
// in the connection's output and delay invalidations.
func (t *tracker) needsPendingReply(key, raw []byte) bool {
	return len(raw) < replicator.ZeroCopyMin && t.s.mgr.view.Replicated(ring.SlotOf(key))
}

func (q *pushQueue) PendingEnd(waiting bool) uint32 {
	s := q.s
	if !waiting && s.awaitsLastReply() && s.row.Flags&(command.Blocking|command.WaitsForReplicas) != 0 {
		return s.out.tail - 1
	}
	return s.out.tail
}

func (q *pushQueue) PendingStart() uint32 { return q.s.out.head }

// RepliedUpTo reports whether all replies before end have been sent. The comparison is safe against wraparound.
func (q *pushQueue) RepliedUpTo(end uint32) bool {
	return end-1-q.s.out.head >= uint32(q.s.out.len())
}

// tryTracked wraps Session.try for a client with tracking on.
func (t *tracker) tryTracked(named *command.Row, args [][]byte, raw []byte) delay {
	s, row := t.s, named
	if row != nil && !row.ArityOK(len(args)) {
		row = nil
	}
	if s.parked.Why == wait.None {
		t.noteKeys(row, args)
	}
	runs := row != nil && (!s.txn.inMulti() || row.Op == command.OpExec)
	if runs && len(t.reads) > 0 {
		if d := t.markKeys(row, args); d.why != wait.None {
			s.row = row
			return d
		}
		if s.parked.Why != wait.None { // sending marks may have reused the parser that args alias
			args, _ = s.mgr.req.Parse(raw)
		}
	}
	hidesWrites := runs && t.client.NoLoop && t.mayWriteKeys(row)
	// NOLOOP: leftover work of other clients may run first, and must not be attributed to this client.
	tagWrites := hidesWrites && !s.mgr.exec.HasMore()
	from := s.mgr.proxy.NextNumber()
	if tagWrites {
		s.mgr.exec.Ctx.Request = command.LocalRequestID(s.id)
	}
	t.trying = true
	d := s.try(named, args, raw)
	t.trying, s.mgr.exec.Ctx.Request = false, command.RequestID{}
	if !runs || d.why != wait.None || t.client == nil {
		return d
	}
	if tagWrites {
		t.client.RecordWrites(from, s.mgr.proxy.NextNumber())
	}
	t.sentKeys(row)
	return d
}

// mayRunLater reports whether the current command may join the backlog. A read that the client may cache must follow
// its marks directly, and NOLOOP needs the ID of each write.
func (t *tracker) mayRunLater() bool { return len(t.reads) == 0 && !t.client.NoLoop }

// mayWriteKeys reports whether the current command or transaction has keys, and may change them.
func (t *tracker) mayWriteKeys(row *command.Row) bool {
	mayWrite := row.Has(command.Write) || row.RunsScript() || t.s.txn.inMulti()
	return mayWrite && len(t.slots) > 0
}

// noteKeys records the keys of a command on its first attempt. row is nil for an invalid command.
func (t *tracker) noteKeys(row *command.Row, args [][]byte) {
	s := t.s
	if t.client.SetBlockingKeys(nil); !s.txn.inMulti() {
		t.forgetKeys()
		// CLIENT CACHING applies only to the next command. s.row is still the previous one.
		if s.row == nil || s.row.Parent() == nil || s.row.Parent().Op != command.OpClient {
			t.client.Caching = false
		}
	}
	if row == nil {
		return
	}
	// Inside MULTI, CLIENT CACHING would run only after the reads, so apply it when it is queued.
	if s.txn.inMulti() && t.client.OptIn && row.Op == command.OpClientCaching {
		t.client.Caching = true
	}
	if row.Route != command.ByKey || s.txn.inMulti() && s.txn.multi.aborted {
		return
	}
	s.mgr.pos, _ = row.KeyPositions(args, s.mgr.pos[:0]) // running the command reports any error
	reads := (row.Has(command.ReadOnly) || row.RunsScript()) && t.client.MayCache()
	writes := isPlainWrite(row, args) && t.hearsOwnWrites()
	for n, i := range s.mgr.pos {
		slot := ring.SlotOf(args[i])
		written := writes && (n == 0 || writesLaterKeys(row))
		if t.slots = append(t.slots, slot); reads {
			t.reads = append(t.reads, usedKey{string(args[i]), slot})
		} else if written && len(args[i]) <= tracking.MaxKey {
			t.writes = append(t.writes, usedKey{string(args[i]), slot})
		}
	}
}

// writesLaterKeys reports whether a write may change the keys after its first, as MSET does and SUNIONSTORE does not.
func writesLaterKeys(row *command.Row) bool {
	return len(row.Specs) > 0 && row.Specs[len(row.Specs)-1].Flags&command.KeyRO == 0
}

// isPlainWrite reports whether a command writes, and neither runs a script nor blocks.
func isPlainWrite(row *command.Row, args [][]byte) bool {
	writes := row.Has(command.Write) && !row.IsReadOnly(args)
	return writes && !row.RunsScript() && !row.Has(command.Blocking)
}

// hearsOwnWrites reports whether this connection gets an invalidation when it writes a key that it has read.
func (t *tracker) hearsOwnWrites() bool {
	return !t.client.NoLoop && !t.client.Bcast && t.client.Redirect == 0
}

func (t *tracker) forgetKeys() {
	if cap(t.slots) > maxKeptKeys {
		t.reads, t.writes, t.slots, t.marks = nil, nil, nil, nil
	}
	clear(t.reads)
	clear(t.writes)
	clear(t.marks)
	t.reads, t.writes, t.slots, t.marks, t.marked = t.reads[:0], t.writes[:0], t.slots[:0], t.marks[:0], 0
}

// markKeys asks the primaries to track the keys that the command reads. It returns why it must wait, if it must.
func (t *tracker) markKeys(row *command.Row, args [][]byte) delay {
	mgr := t.s.mgr
	for ; t.marked < len(t.reads); t.marked++ {
		key := t.reads[t.marked]
		k := mgr.tracking.Read(t.client, key.name, key.slot)
		if k == nil {
			continue
		}
		if by := mgr.tracking.NeedsMark(t.client, k); by != nil {
			r := request.Request{Caller: command.Caller{DB: t.s.caller.DB, Proto: 2}, Sink: &markSink{mgr, k}}
			mgr.markRaw, mgr.markArgs = command.TrackRequest(mgr.markRaw[:0], mgr.markArgs[:0], key.name, by)
			r.Row, r.Raw, r.Args = mgr.req.Lookup(mgr.markArgs), mgr.markRaw, mgr.markArgs
			switch v, downSince := mgr.router.Dispatch(&r); v {
			case request.Finished:
				k.MarkSent(t.client)
			case request.LinkFull:
				return delay{why: wait.Busy}
			default:
				return delay{wait.Unavailable, downSince}
			}
		}
		if !k.Marked() {
			t.marks = append(t.marks, k)
		}
	}
	if t.marks = slices.DeleteFunc(t.marks, (*tracking.Key).Marked); len(t.marks) > 0 && (row.IsLongRead(args) || t.mayOvertakeMarks(row)) {
		mgr.awaitsMarks = true
		return delay{why: wait.Busy}
	}
	return delay{}
}

// mayOvertakeMarks reports whether a command could reach a primary before the requests to track its keys do.
func (t *tracker) mayOvertakeMarks(row *command.Row) bool {
	slots, of := t.slots, &t.s.mgr.view.Map.Slots
	elsewhere := func(slot uint16) bool { return of[slot].Primary != of[slots[0]].Primary }
	if t.s.txn.inMulti() && (t.s.txn.multi.queue.KeyspaceWide() || slices.ContainsFunc(t.s.txn.multi.watched, func(w watchedKey) bool { return elsewhere(ring.SlotOf(w.key)) })) {
		return true
	}
	atomic := row.Split == command.NoSplit || row.MayBeAtomic && t.s.mgr.view.Settings.AtomicMultiKey
	return atomic && slices.ContainsFunc(slots, elsewhere)
}

// sentKeys updates the tracking state after the command was dispatched.
func (t *tracker) sentKeys(row *command.Row) {
	mgr := t.s.mgr
	if row.Has(command.Blocking) && !t.s.out.empty() {
		names := make([]string, len(t.reads))
		for i, key := range t.reads {
			names[i] = key.name
		}
		t.client.SetBlockingKeys(names)
	}
	for _, key := range t.reads {
		mgr.tracking.AfterRead(t.client, key.name, key.slot, mgr.view.Leased)
	}
	for _, key := range t.writes {
		if runsLater := !mgr.view.Local(key.slot) || t.s.hasBacklog(); runsLater {
			mgr.tracking.AfterRemoteWrite(t.client, key.name, key.slot)
		}
	}
	t.forgetKeys()
}

// markSink receives the reply to a request to track a key. It is never gone, as other clients may rely on the request.
type markSink struct {
	mgr *Manager
	key *tracking.Key
}

func (m *markSink) Complete(_ uint32, reply []byte) {
	m.mgr.tracking.MarkDone(m.key, !resp.IsError(reply))
	if m.mgr.awaitsMarks {
		m.mgr.awaitsMarks, m.mgr.req.Wake = false, true
	}
}

func (m *markSink) Gone() bool { return false }

func (m *markSink) Requester(tag uint32) request.ID { return request.ID{Sink: m, Tag: tag} }
