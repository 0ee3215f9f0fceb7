package command

import (
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Blocking commands, as their handlers see them.
//
// A row with the flag Blocking may make its caller wait. Its handler runs under the locks of all its keys and finds them
// with awaitKey. If it can serve the caller, it replies like any other handler. If not, it calls [Ctx.Block] and
// appends nothing. The command then waits in the registry (waiters.go). Whenever one of its keys is created, deleted or
// changes its type, or a handler calls signalKey, the handler runs again, under the same locks. It looks at all keys
// again, as if the command had just come: the first one that can serve it does, and a key of another type is an error.
// The command is served when its handler does not call Block again.
//
// Such a handler emits its changes under the name of the command that does not wait (LPOP, not BLPOP), with
// [Ctx.ReplicateAs].
//
// Rejected: to serve whoever waits while the writer still has its locks, because a waiter of several keys may need locks that come earlier in their order; a lock of
// the registry's own, because looking for an element and beginning to wait would be two steps; and a call in each handler that makes a key, because a handler that
// forgot it would lose a wake-up, and no test of that handler would show it.

// Wait is what a command that cannot be served waits for.
type Wait struct {
	Type   store.Type // of a key that can serve it
	Keys   []int      // positions of the keys that can serve it
	Millis int64      // how long, 0 = for ever
	// Gone has the handler run as well when a key is deleted or gets another type.
	Gone bool
	// Args is the command to run from now on, where it is not the one that was sent: XREAD's "$" means what it meant when the
	// waiting began. It may be kept.
	Args [][]byte
	// Resolved says that Args means something else than the command that was sent would mean later.
	Resolved bool
	// Offered is for lookouts: the key has something for it already.
	Offered bool
	lookout bool
}

// Block makes the command wait. If it may not, because an effect is being applied or NoBlock is set, the reply is the one
// for a time-out, at once. The handler returns without a reply of its own.
func (c *Ctx) Block(w Wait) {
	if !mayBlock(c) {
		c.Out.NullArray()
		return
	}
	c.wait.asked, c.wait.Wait = true, w
}

// waitState is what a [Ctx] knows of the waiting of the run under way.
type waitState struct {
	Wait
	asked   bool // Block was called
	blind   bool // no key is looked at: see WaitsFor
	waiter  *Waiter
	retried *Waiter       // whose command runs again; nil in a first run
	served  []*Waiter     // scratch: by one run, the copies of a request
	later   []*WaitQueue  // see MarkLater
	await   *Await        // of WAIT
	asleep  time.Duration // of DEBUG SLEEP
}

func mayBlock(c *Ctx) bool { return c.Waiters != nil && !c.NoBlock && !c.nested() && !c.Applying() }

// hasWaited reports whether the command runs again after it has waited.
func hasWaited(c *Ctx) bool { return c.wait.retried != nil }

// awaitKey finds a key of type t at position i of the arguments of a command that may wait. It returns no item if the command
// has to wait for the key. A value of another type is an error, and ok is false.
func awaitKey(c *Ctx, i int, t store.Type) (r store.Ref, it store.Item, ok bool) {
	r = c.ref(i)
	if c.wait.blind {
		return r, store.Item{}, true
	}
	it = c.find(r)
	switch {
	case wrongType(c, it, t):
		return r, store.Item{}, false
	case it.Exists() && (queuesUp(c, r) || isPromised(c, r, it)):
		it = store.Item{}
	}
	return r, it, true
}

// queuesUp reports whether the command has to wait although the key r could serve it: the key is just being given to
// commands that wait for it, and this one stands behind them. One that has waited passes them if its own loop serves them
// all: this is the order of Redis.
func queuesUp(c *Ctx, r store.Ref) bool {
	if !mayBlock(c) {
		return false
	}
	q := c.Waiters.busy(r)
	return q != nil && (!hasWaited(c) || q.by != c.Loop)
}

// signalKey says that commands which wait for the key r may be served now although the key was there before: a stream has got
// an entry, or has lost a group. It is not needed when a key is created, deleted or changes its type. The caller holds the
// key's lock. It costs next to nothing if no command waits.
func signalKey(c *Ctx, r store.Ref) {
	if c.Waiters != nil && !c.Applying() {
		c.Waiters.KeyChanged(r.Slot, r.DB, r.Key)
	}
}

// The errors of a time-out, as Redis words them.
const (
	errTimeoutNotFloat = "ERR timeout is not a float or out of range"
	errTimeoutNotInt   = "ERR timeout is not an integer or out of range"
	errTimeoutNegative = "ERR timeout is negative"
	errTimeoutRange    = "ERR timeout is out of range"
)

// timeoutArg reads the time-out at position i in the row's unit, or replies the error. The result is in milliseconds, 0 =
// for ever.
func timeoutArg(c *Ctx, i int) (millis int64, ok bool) {
	millis, err := c.Row.timeout(c.Args[i])
	if err == "" && millis > math.MaxInt64-c.Now {
		err = errTimeoutRange // its end is no time
	}
	if err != "" {
		c.Out.Error(err)
	}
	return millis, err == ""
}

// timeout reads a time-out in the row's unit: seconds with a fraction, rounded up to milliseconds, or milliseconds.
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
	if n, ok := store.ParseInt(arg); ok && n >= 0 && n < math.MaxInt64/1000 { // nearly all
		return n * 1000, ""
	}
	f, ok := parseLongDouble(arg)
	switch {
	case !ok:
		return 0, errTimeoutNotFloat
	case f.IsInf() && f.Sign() > 0:
		return 0, errTimeoutRange
	case f.IsInf():
		return 0, errTimeoutNegative
	}
	f = new(big.Float).SetPrec(mantissaBits).Mul(f, big.NewFloat(1000))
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

// Waits reports whether a call of the row may wait.
func (r *Row) Waits(args [][]byte) bool { return r.Has(Blocking) && r.TimeoutAt(args) > 0 }

// Takes reports whether a call of the row replies with what it removes, so that this is lost if the reply is.
func (r *Row) Takes(args [][]byte) bool {
	if r.takes != nil {
		return r.takes(args)
	}
	const taking = KeyAccess | KeyDelete
	return r.Has(Write) && len(r.Specs) == 1 && r.Specs[0].Flags&taking == taking
}

// TimesOut reports whether a call of the row that may wait has a time-out.
func (r *Row) TimesOut(args [][]byte) bool {
	millis, _ := r.timeout(args[r.TimeoutAt(args)])
	return millis > 0
}

// AppendWithTimeout appends, as RESP, the command args with another time-out, at least one millisecond.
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

// appendSeconds appends milliseconds as seconds with three places.
func appendSeconds(dst []byte, millis int64) []byte {
	dst = strconv.AppendInt(dst, millis/1000, 10)
	frac := millis % 1000
	return append(dst, '.', byte('0'+frac/100), byte('0'+frac/10%10), byte('0'+frac%10))
}

// lastArg is the TimeoutAt of a row whose time-out is the last argument.
func lastArg(args [][]byte) int { return len(args) - 1 }

// firstArg is the TimeoutAt of a row whose time-out is the first argument.
func firstArg([][]byte) int { return 1 }

// TimeoutLeft is what is left, in milliseconds, of the time-out of a call that has already waited for some time.
func (r *Row) TimeoutLeft(args [][]byte, waited int64) int64 {
	millis, _ := r.timeout(args[r.TimeoutAt(args)])
	return millis - waited
}

// Asleep is for how long the reply of the last run has to be held back.
func (c *Ctx) Asleep() time.Duration {
	d := c.wait.asleep
	c.wait.asleep = 0
	return d
}

// DelayReply has the node hold back the reply of the current call for d.
func DelayReply(c *Ctx, d time.Duration) { c.wait.asleep = d }
