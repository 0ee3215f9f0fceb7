package executor

import (
	"bytes"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Pre-sent values.
//
// Copying a 100 MB value into the keyspace would stall the event loop for tens of milliseconds, and the replication
// stream for longer. So a large argument is first copied in the background and sent to the replicas, interleaved with
// other effects. The write runs afterwards and is cheap. String values are streamed as they arrive (Receive); other
// arguments are buffered first (PreSend).
//
// Until the write runs, the key has its old value. The writer must not see that, so its session waits for the reply.

// MayPreSend reports whether the primary, on any node, may pre-send the argument of a write of that size.
func (l *Executor) Brings(row *command.Row, bytes int) bool {
	return bytes >= replicator.LendFrom && row.Has(command.Write) && row.OneKey() && l.n.Level() >= feature.PreSentValues
}

// PreSend is a write whose large argument is being copied to the keyspace and the replicas.
type Bringing struct {
	l     *Executor
	r     request.Request
	slot  uint16
	left  atomic.Int32 // unfinished steps: the local copy, and the transfer to the replicas
	ahead *replicator.Ahead
	draft *store.StagedValue // the argument in keyspace memory; nil if it is not stored verbatim
	came  int                // bytes of draft filled so far
	at    int                // position of the argument if r omits it; otherwise 0
	kind  int                // of the task permit held
}

// PreSend ships the large argument of r in the background, and then runs r, which must own its bytes. It returns false,
// having done nothing, if the caller should run r now.
func (l *Executor) Bring(r *request.Request, slot uint16) bool {
	if !l.Brings(r.Row, len(r.Raw)) {
		return false
	}
	arg := r.Args[0]
	for _, a := range r.Args[1:] {
		if len(a) > len(arg) {
			arg = a
		}
	}
	if len(arg) < replicator.LendFrom || !l.n.Tasks.beginKind(SlowData) {
		return false
	}
	b := &Bringing{l: l, r: *r, slot: slot, kind: SlowData}
	b.r.Args = nil
	b.left.Store(2)
	keeps := r.Row.ValueAt() > 0
	l.n.Go(func() {
		if keeps {
			b.draft = l.n.Keyspace.StageCopy(arg)
		}
		b.arrived()
	})
	b.ahead = l.n.Serving.Copies.SendAhead(slot, arg, len(arg), b.arrived)
	return true
}

// Receive allocates keyspace memory for a value that is still arriving. It returns nil if the caller should buffer the
// request instead. Otherwise the caller must call Add, and then Run, Assemble or Discard.
func (l *Executor) Receive(row *command.Row, slot uint16, size int) *Bringing {
	if !l.Brings(row, size) || !l.n.Tasks.beginKind(slowSenders) {
		return nil
	}
	b := &Bringing{l: l, slot: slot, at: row.ValueAt(), kind: slowSenders, draft: l.n.Keyspace.NewStagedValue(size)}
	b.draft.SetWritten(0)
	b.left.Store(2)
	b.ahead = l.n.Serving.Copies.SendAhead(slot, b.draft.Bytes(), 0, b.arrived)
	return b
}

// Add consumes the bytes of p that belong to the value, and returns the rest.
func (b *Bringing) Add(p []byte) (rest []byte) {
	n := longcopy.Copy(b.draft.Bytes()[b.came:], p[:min(len(p), b.Lacks())])
	b.came += n
	b.draft.SetWritten(b.came)
	b.ahead.More(b.came)
	return p[n:]
}

// Received returns how many bytes of the value have arrived.
func (b *Bringing) Came() int { return b.came }

// Remaining returns how many bytes of the value are missing.
func (b *Bringing) Lacks() int { return len(b.draft.Bytes()) - b.came }

// Run schedules the write after the whole value has arrived. r has an empty argument instead of the value.
func (b *Bringing) Run(r *request.Request) {
	b.r = *r
	b.r.Args, b.r.Raw = nil, bytes.Clone(r.Raw)
	b.l.n.Tasks[SlowData].Add(1) // the upload becomes a running command
	b.l.n.Tasks[b.kind].Add(-1)
	b.kind = SlowData
	b.arrived()
}

// Assemble abandons the pre-send, and returns the encoded request with its value, to be run normally.
func (b *Bringing) Whole(args [][]byte) (raw []byte) {
	defer b.Discard()
	return b.whole(args)
}

func (b *Bringing) whole(args [][]byte) []byte {
	args[b.at] = b.draft.Bytes()
	size := 0
	for _, arg := range args {
		size += len(arg) + bulkHead
	}
	w := resp.Writer{B: longcopy.Room(size)}
	w.Array(len(args))
	for _, arg := range args {
		w.Bulk(arg)
	}
	return w.B
}

// bulkOverhead is an upper bound on the RESP framing of one argument, in bytes.
const bulkHead = 32

// Discard releases the permit and the value, whether or not the write has run.
func (b *Bringing) Discard() {
	b.l.n.Tasks[b.kind].Add(-1)
	b.ahead.End()
	if b.draft != nil {
		b.draft.Discard()
	}
	b.l.req.Wake = true
}

// stepDone schedules the write after the last pending step. It may be called from any goroutine.
func (b *Bringing) arrived() {
	if b.left.Add(-1) == 0 && !b.l.ev.Post(b.run) {
		b.l.n.Go(func() { b.l.ev.PostWait(b.l.n.Context, b.run) })
	}
}

// run runs the write, or dispatches it again if it cannot run here now.
func (b *Bringing) run() {
	defer b.Discard()
	l, r := b.l, &b.r
	if request.PeerOf(r.To) != nil && r.To.Gone() {
		return // the peer retries the request
	}
	args, ok := l.req.Parse(r.Raw)
	if ok && b.at > 0 {
		if b.runInPlace(args) {
			return
		}
		args, _ = l.req.Parse(r.Raw)
		r.Raw = b.whole(args)
		args, ok = l.req.Parse(r.Raw)
	}
	if !ok {
		l.links.Finish(r.To, r.Tag, r.ID, request.ErrorReply(resp.ErrInternal))
		return
	}
	r.Args, r.Kept = args, true
	l.copies.Lend(r.Raw)
	v := l.onward.Dispatch(r)
	l.copies.Lend(nil)
	if v != request.Finished {
		l.onward.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// runInPlace runs the write without copying the value. It returns false if this node cannot run it now.
func (b *Bringing) runInPlace(args [][]byte) bool {
	l, r := b.l, &b.r
	if !r.Row.ArityOK(len(args)) || !l.view.Local(b.slot) {
		return false
	}
	r.Args = args
	if l.ReadBefore(r); l.onward.HoldsUp(r.Row, b.slot, r.Hops, b.came) {
		return false
	}
	args = r.Args // FinishEarlierReads may have copied the arguments
	args[b.at] = b.draft.Bytes()
	l.copies.LendPlace(args[b.at])
	defer l.copies.LendPlace(nil)
	l.usage.Commands.Placed(r.Row, args)
	defer l.usage.Commands.Unplace()
	return l.RunNow(r, b.slot) == request.Finished
}
