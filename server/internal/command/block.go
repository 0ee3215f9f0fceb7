package command

import (
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/server/internal/datatype/longdouble"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// The API for handlers of blocking commands.
//
// The handler of a Blocking row finds its keys with LookupBlocking. If none can serve it, it calls [Ctx.Block] and
// writes no reply. The handler runs again from the start whenever one of its keys is created, is deleted, changes type,
// or is passed to SignalKey. The command is served once the handler returns without calling Block. It must replicate as
// its non-blocking equivalent (LPOP, not BLPOP), with [Ctx.ReplicateAs].
//
// Rejected alternatives:
//   - Serving waiters under the writer's latches: a multi-key waiter could violate the latch order.
//   - A separate mutex for the registry: checking a key and blocking would not be atomic.
//   - Signalling in every handler that creates a key: a forgotten call would lose wake-ups, unnoticed by tests.

// Wait describes what a blocked command waits for.
type Wait struct {
	Type   store.Type // required type of the keys
	Keys   []int      // argument positions of the keys
	Millis int64      // timeout; 0 for none
	// RetryAt, unless 0, retries the command at that time (Unix ms) even if no key changes. Each attempt sets it.
	RetryAt int64
	// WakeOnDelete also retries the command when a key is deleted or changes type.
	WakeOnDelete bool
	// Args, if set, replaces the command in retries, for example with XREAD's "$" resolved. The waiter retains it.
	Args [][]byte
	// Resolved is set if resending the original command later would not be equivalent to Args.
	Resolved bool
	// InitiallyReady is set if the wait only asks for a wake-up (see passive_waiter.go) and a key already has data.
	InitiallyReady bool
	passive        bool
}

// Block blocks the command, or writes the timeout reply if blocking is not allowed. The handler must then return
// without replying.
func (c *Ctx) Block(w Wait) {
	if !MayBlock(c) {
		c.Out.NullArray()
		return
	}
	c.wait.blocked, c.wait.Wait = true, w
}

// waitState is the blocking state of the current command.
type waitState struct {
	Wait
	blocked     bool // Block was called
	dryRun      bool // treat all keys as missing: see WaitsFor
	waiter      *Waiter
	retried     *Waiter       // the waiter being retried, or nil
	served      []*Waiter     // scratch: served duplicates of one request
	deferred    []*WaitQueue  // see RetryDeferredWaiters
	replicaWait *ReplicaWait  // set by WAIT
	replyDelay  time.Duration // set by DEBUG SLEEP
}

// MayBlock reports whether [Ctx.Block] would block the command.
func MayBlock(c *Ctx) bool { return c.Waiters != nil && !c.NoBlock && !c.nested() && !c.Applying() }

// WasBlocked reports whether the handler runs again for a command that has blocked.
func WasBlocked(c *Ctx) bool { return c.wait.retried != nil }

// LookupBlocking looks up the key in argument i for a blocking command. It returns no item if the command must wait for
// the key. If the key's type is not t, it replies with an error and ok is false.
func LookupBlocking(c *Ctx, i int, t store.Type) (r store.Ref, it store.Item, ok bool) {
	r = c.Ref(i)
	if c.wait.dryRun {
		return r, store.Item{}, true
	}
	it = c.LookupWrite(r)
	switch {
	case RejectWrongType(c, it, t):
		return r, store.Item{}, false
	case it.Exists() && (MustQueue(c, r) || fullyReserved(c, r, it)):
		it = store.Item{}
	}
	return r, it, true
}

// MustQueue reports whether the command must block behind earlier waiters that are being served from the key. As in
// Redis, a retried command may overtake them if its own event loop serves that queue.
func MustQueue(c *Ctx, r store.Ref) bool {
	if !MayBlock(c) {
		return false
	}
	q := c.Waiters.readyQueue(r)
	return q != nil && (!WasBlocked(c) || q.servedBy != c.Loop)
}

// SignalKey wakes the commands blocked on an existing key, as when a stream gains an entry or loses a group. Creation,
// deletion and type changes signal automatically. The caller must hold the key's latch.
func SignalKey(c *Ctx, r store.Ref) {
	if c.Waiters != nil && !c.Applying() {
		c.Waiters.KeyChanged(r.Slot, r.DB, r.Key())
	}
}

// Redis's errors for invalid timeouts.
const (
	errTimeoutNotFloat = "ERR timeout is not a float or out of range"
	errTimeoutNotInt   = "ERR timeout is not an integer or out of range"
	errTimeoutNegative = "ERR timeout is negative"
	errTimeoutRange    = "ERR timeout is out of range"
)

// TimeoutArg parses argument i as a timeout in milliseconds (0 for none), or replies with an error.
func TimeoutArg(c *Ctx, i int) (millis int64, ok bool) {
	millis, err := c.Row.timeout(c.Args[i])
	if err == "" && millis > math.MaxInt64-c.Now {
		err = errTimeoutRange
	}
	if err != "" {
		c.Out.Error(err)
	}
	return millis, err == ""
}

// timeout parses a timeout in the row's unit. Fractional seconds are rounded up to milliseconds.
func (r *Row) timeout(arg []byte) (millis int64, err string) {
	if r.Has(TimeoutMillis) {
		n, ok := store.ParseInt(arg)
		switch {
		case !ok:
			return 0, errTimeoutNotInt
		case n < 0:
			return 0, errTimeoutNegative
		}
		return n, ""
	}
	if n, ok := store.ParseInt(arg); ok && n >= 0 && n < math.MaxInt64/1000 { // fast path: whole seconds
		return n * 1000, ""
	}
	f, ok := longdouble.Parse(arg)
	switch {
	case !ok:
		return 0, errTimeoutNotFloat
	case f.IsInf() && f.Sign() > 0:
		return 0, errTimeoutRange
	case f.IsInf():
		return 0, errTimeoutNegative
	}
	f = new(big.Float).SetPrec(longdouble.MantissaBits).Mul(f, big.NewFloat(1000))
	millis, acc := f.Int64()
	switch {
	case millis == math.MaxInt64 && acc == big.Below:
		return 0, errTimeoutRange
	case millis < 0:
		return 0, errTimeoutNegative
	case acc == big.Below:
		millis++
	}
	return millis, ""
}

// MayBlock reports whether the call may block.
func (r *Row) MayBlock(args [][]byte) bool { return r.Has(Blocking) && r.TimeoutAt(args) > 0 }

// Consumes reports whether the call returns data that it removes, so that losing the reply loses the data.
func (r *Row) Consumes(args [][]byte) bool {
	if r.consumes != nil {
		return r.consumes(args)
	}
	const taking = KeyAccess | KeyDelete
	return r.Has(Write) && len(r.Specs) == 1 && r.Specs[0].Flags&taking == taking
}

// HasTimeout reports whether a blocking call has a finite timeout.
func (r *Row) HasTimeout(args [][]byte) bool {
	millis, _ := r.timeout(args[r.TimeoutAt(args)])
	return millis > 0
}

// AppendWithTimeout appends args as RESP, with the timeout replaced by millis, which must be at least 1.
func (r *Row) AppendWithTimeout(dst []byte, args [][]byte, millis int64) []byte {
	w := resp.Writer{B: dst}
	at := r.TimeoutAt(args)
	w.Array(len(args))
	for i, a := range args {
		switch {
		case i != at:
			w.Bulk(a)
		case r.Has(TimeoutMillis):
			w.Bulk(strconv.AppendInt(nil, millis, 10))
		default:
			w.Bulk(appendSeconds(nil, millis))
		}
	}
	return w.B
}

// appendSeconds formats millis as seconds with three decimals.
func appendSeconds(dst []byte, millis int64) []byte {
	dst = strconv.AppendInt(dst, millis/1000, 10)
	frac := millis % 1000
	return append(dst, '.', byte('0'+frac/100), byte('0'+frac/10%10), byte('0'+frac%10))
}

// LastArg is the Block.TimeoutAt of a command that ends with its timeout.
func LastArg(args [][]byte) int { return len(args) - 1 }

// FirstArg is the Block.TimeoutAt of a command that begins with its timeout.
func FirstArg([][]byte) int { return 1 }

// TimeoutLeft returns the call's timeout minus waited, in milliseconds.
func (r *Row) TimeoutLeft(args [][]byte, waited int64) int64 {
	millis, _ := r.timeout(args[r.TimeoutAt(args)])
	return millis - waited
}

// TakeReplyDelay returns and clears the delay set by DelayReply.
func (c *Ctx) TakeReplyDelay() time.Duration {
	d := c.wait.replyDelay
	c.wait.replyDelay = 0
	return d
}

// DelayReply delays the reply to the current call by d.
func DelayReply(c *Ctx, d time.Duration) { c.wait.replyDelay = d }
