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

// Writes with a long argument.
//
// To copy a value of 100 MB into the keyspace takes this loop tens of milliseconds, and to send it takes the stream to a replica longer. Everybody else would wait for both. So the argument is brought to its places
// first: it comes to the keyspace's memory by itself, and the streams carry it between the effects of others. Then the write runs, and there is little left to do.
//
// The value of a string is written to its place as it arrives, from a client or from another node, and leaves for the replicas at the same time (Receive). Other arguments
// are there as a whole first (Bring).
//
// Until then, others see the key as it was. The same client must not, so its session waits for the reply, on whatever node it is: see Brings.

// Brings reports whether a write of so many bytes may have to be brought first, here or by another node.
func (l *Executor) Brings(row *command.Row, bytes int) bool {
	return bytes >= replicator.LendFrom && row.Has(command.Write) && row.OneKey() && l.n.Level() >= feature.PreSentValues
}

// Bringing is a write whose argument is on its way.
type Bringing struct {
	l     *Executor
	r     request.Request
	slot  uint16
	left  atomic.Int32 // what it waits for
	ahead *replicator.Ahead
	draft *store.Draft // of the argument; nil = it is not kept as it is
	came  int          // bytes of the draft that have come
	at    int          // position of the argument, which is missing in r; 0 = it is there
	kind  int          // of the place that it has among the tasks
}

// Bring brings the long argument of a write to its places, and then runs the write. r has its bytes for itself. It answers false where it is better to run it now: nothing has been done then.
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
			b.draft = l.n.Keyspace.DraftOf(arg)
		}
		b.arrived()
	})
	b.ahead = l.n.Serving.Copies.SendAhead(slot, arg, len(arg), b.arrived)
	return true
}

// Receive makes a place for a value of so many bytes that a client or another node is sending, or answers nil where it is better to wait for the whole request. Add, and then Run or Discard, must follow.
func (l *Executor) Receive(row *command.Row, slot uint16, size int) *Bringing {
	if !l.Brings(row, size) || !l.n.Tasks.beginKind(slowSenders) {
		return nil
	}
	b := &Bringing{l: l, slot: slot, at: row.ValueAt(), kind: slowSenders, draft: l.n.Keyspace.NewDraft(size)}
	b.draft.Came(0)
	b.left.Store(2)
	b.ahead = l.n.Serving.Copies.SendAhead(slot, b.draft.Bytes(), 0, b.arrived)
	return b
}

// Add takes bytes of the value that have come, and answers what follows them.
func (b *Bringing) Add(p []byte) (rest []byte) {
	n := longcopy.Copy(b.draft.Bytes()[b.came:], p[:min(len(p), b.Lacks())])
	b.came += n
	b.draft.Came(b.came)
	b.ahead.More(b.came)
	return p[n:]
}

// Came is how many bytes of the value have come.
func (b *Bringing) Came() int { return b.came }

// Lacks is how many bytes of the value have not come.
func (b *Bringing) Lacks() int { return len(b.draft.Bytes()) - b.came }

// Run runs the write, whose value has come whole. In r an empty argument stands in its place.
func (b *Bringing) Run(r *request.Request) {
	b.r = *r
	b.r.Args, b.r.Raw = nil, bytes.Clone(r.Raw)
	b.l.n.Tasks[SlowData].Add(1) // it is owed from now on
	b.l.n.Tasks[b.kind].Add(-1)
	b.kind = SlowData
	b.arrived()
}

// Whole answers the request with its value in its place, and ends the bringing: it is to be run in another way.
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

// bulkHead is more than the bytes that an argument takes in a request besides its own.
const bulkHead = 32

// Discard gives up what has come: the write does not run, or has run.
func (b *Bringing) Discard() {
	b.l.n.Tasks[b.kind].Add(-1)
	b.ahead.End()
	if b.draft != nil {
		b.draft.Discard()
	}
	b.l.req.Wake = true
}

// arrived has the write run once all that it waits for has come.
func (b *Bringing) arrived() {
	if b.left.Add(-1) == 0 && !b.l.ev.Post(b.run) {
		b.l.n.Go(func() { b.l.ev.PostWait(b.l.n.Context, b.run) })
	}
}

// run runs the write, wherever its key is now.
func (b *Bringing) run() {
	defer b.Discard()
	l, r := b.l, &b.r
	if request.PeerOf(r.To) != nil && r.To.Gone() {
		return // its node asks again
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

// runInPlace runs the write with the value where it is, if this node can run it now.
func (b *Bringing) runInPlace(args [][]byte) bool {
	l, r := b.l, &b.r
	if !r.Row.ArityOK(len(args)) || !l.view.Local(b.slot) {
		return false
	}
	r.Args = args
	if l.ReadBefore(r); l.onward.HoldsUp(r.Row, b.slot, r.Hops, b.came) {
		return false
	}
	args = r.Args // they may have been copied
	args[b.at] = b.draft.Bytes()
	l.copies.LendPlace(args[b.at])
	defer l.copies.LendPlace(nil)
	l.usage.Commands.Placed(r.Row, args)
	defer l.usage.Commands.Unplace()
	return l.RunNow(r, b.slot) == request.Finished
}
