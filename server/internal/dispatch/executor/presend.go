package executor

import (
	"bytes"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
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

// IsLongWrite reports whether the primary, on any node, may pre-send the argument of a write of that size. It ignores
// the protocol level, because the primary can learn of a higher one sooner.
func IsLongWrite(row *command.Row, bytes int) bool {
	return bytes >= replicator.ZeroCopyMin && row.Has(command.Write) && row.OneKey()
}

// MayPreSend reports whether this node may treat the argument of a write of that size as pre-sent.
func (e *Executor) MayPreSend(row *command.Row, bytes int) bool {
	return IsLongWrite(row, bytes) && e.shared.Level() >= feature.PreSentValues
}

// PreSend is a write whose large argument is being copied to the keyspace and the replicas.
type PreSend struct {
	*job
	slot     uint16
	transfer *replicator.PreSend
	staged   *store.StagedValue // the argument in keyspace memory; nil if it is not stored verbatim
	received int                // bytes of staged filled so far
	argIndex int                // index of the argument if it was streamed and is missing from r; otherwise 0
}

// PreSend ships the large argument of r in the background, and then runs r, which must own its bytes. It returns false,
// having done nothing, if the caller should run r now.
func (e *Executor) PreSend(r *request.Request, slot uint16) bool {
	if !e.MayPreSend(r.Row, len(r.Raw)) {
		return false
	}
	arg, others := r.Args[0], r.Args[1:]
	if at := r.Row.ValueAt; at > 0 {
		others = others[:at] // the operand of IFEQ may be longer, but is neither stored nor replicated
	}
	for _, a := range others {
		if len(a) > len(arg) {
			arg = a
		}
	}
	if len(arg) < replicator.ZeroCopyMin || !e.shared.Tasks.begin(SlowData) {
		return false
	}
	ps := &PreSend{job: e.newJob(SlowData, r), slot: slot}
	e.req.Memory.Add(ledger.Forwarding, len(r.Raw))
	if !e.Ctx.Table.IsSlowEffect(r.Args) { // otherwise storeOffloaded sends the payload while it is being decoded
		ps.transfer = e.shared.Ownership.Replicator.PreSend(slot, arg, len(arg), ps.expectTransfer())
	}
	ps.onWorker(func(*command.Ctx) {
		if ps.r.Row.ValueAt > 0 {
			ps.staged = e.shared.Keyspace.StageCopy(arg)
		}
	}, ps.run)
	return true
}

// Receive allocates keyspace memory for a value that is still arriving. It returns nil if the caller should buffer the
// request instead. Otherwise the caller must call Add, and then Run, Assemble or Discard.
func (e *Executor) Receive(row *command.Row, slot uint16, size int) *PreSend {
	if !e.MayPreSend(row, size) || !e.shared.Tasks.begin(slowUploads) {
		return nil
	}
	ps := &PreSend{job: e.newJob(slowUploads, &request.Request{}), slot: slot, argIndex: row.ValueAt, staged: e.shared.Keyspace.NewStagedValue(size)}
	ps.staged.SetWritten(0)
	ps.transfer = e.shared.Ownership.Replicator.PreSend(slot, ps.staged.Bytes(), 0, ps.expectTransfer())
	return ps
}

// Add consumes the bytes of p that belong to the value, and returns the rest.
func (ps *PreSend) Add(p []byte) (rest []byte) {
	n := min(len(p), ps.Remaining())
	ps.staged.SetWritten(ps.received + n)
	ps.received += longcopy.Copy(ps.staged.Bytes()[ps.received:], p[:n])
	ps.transfer.Extend(ps.received)
	return p[n:]
}

// Received returns how many bytes of the value have arrived.
func (ps *PreSend) Received() int { return ps.received }

// Remaining returns how many bytes of the value are missing.
func (ps *PreSend) Remaining() int { return len(ps.staged.Bytes()) - ps.received }

// Run schedules the write after the whole value has arrived. r has an empty argument instead of the value.
func (ps *PreSend) Run(r *request.Request) {
	ps.r = *r
	ps.r.Args, ps.r.Raw = nil, bytes.Clone(r.Raw)
	ps.exec.shared.Tasks[SlowData].Add(1) // the upload becomes a running command
	ps.exec.shared.Tasks[ps.kind].Add(-1)
	ps.kind = SlowData
	ps.onWorker(func(*command.Ctx) {}, ps.run) // only the transfer remains
}

// Assemble abandons the pre-send, and returns the encoded request with its value, to be run normally.
func (ps *PreSend) Assemble(args [][]byte) (raw []byte) {
	ps.end()
	return streamedValue{ps}.Assemble(args)
}

// bulkOverhead is an upper bound on the RESP framing of one argument, in bytes.
const bulkOverhead = 32

// Discard abandons a value that Run has not been called for.
func (ps *PreSend) Discard() {
	ps.end()
	ps.releaseValue()
}

func (ps *PreSend) releaseValue() {
	ps.transfer.End()
	if ps.staged != nil {
		ps.staged.Discard()
	}
}

// run dispatches the write, now that the replicas have its argument.
func (ps *PreSend) run() {
	e, r := ps.exec, &ps.r
	if ps.argIndex > 0 {
		r.Staged = streamedValue{ps}
		e.dispatchAgain(r, nil)
		return
	}
	defer ps.releaseValue()
	defer e.req.Memory.Add(ledger.Forwarding, -len(r.Raw))
	r.OwnsRaw = true
	e.dispatchAgain(r, nil)
}

// streamedValue is the request.StagedValue of a PreSend whose job has ended.
type streamedValue struct{ ps *PreSend }

func (v streamedValue) Received() int { return v.ps.received }

func (v streamedValue) Discard() { v.ps.releaseValue() }

func (v streamedValue) RunInPlace(r *request.Request) request.Verdict {
	e, value := v.ps.exec, v.ps.staged.Bytes()
	r.Args[v.ps.argIndex] = value
	e.repl.ShareValue(value)
	defer e.repl.ShareValue(nil)
	e.counters.Commands.BeginInPlace(r.Row, r.Args)
	defer e.counters.Commands.EndInPlace()
	return e.RunNow(r, v.ps.slot)
}

func (v streamedValue) Assemble(args [][]byte) []byte {
	ps := v.ps
	ps.transfer.End() // the streams must stop reading the value before it moves
	args[ps.argIndex] = nil
	size := ps.received
	for _, arg := range args {
		size += len(arg) + bulkOverhead
	}
	w := resp.Writer{B: longcopy.Alloc(size)}
	w.Array(len(args))
	for _, arg := range args[:ps.argIndex] {
		w.Bulk(arg)
	}
	w.BulkHead(ps.received)
	w.B = append(ps.staged.MoveTo(w.B), "\r\n"...)
	for _, arg := range args[ps.argIndex+1:] {
		w.Bulk(arg)
	}
	return w.B
}
