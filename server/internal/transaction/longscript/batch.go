package longscript

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Limits of a batch. A primary runs its share under the latches, and checks maxmemory once.
const (
	maxBatchCalls = 2048
	maxBatchBytes = 256 << 10 // of arguments and replies
	maxBatchSlow  = 16        // calls whose time may grow with the size of a large key
)

// batch is one round trip to the primaries: the queued calls, and then the keys to copy. The script
// fills it, and waits while the driver uses it.
type batch struct {
	calls      []call
	args       [][]byte // backs the arguments of calls
	data       []byte   // backs args and the replies of calls
	slow       int      // see maxBatchSlow
	awaitsLast bool     // the script waits for the reply to the last call
	predicts   bool     // a call has a predicted or guessed reply
	guesses    bool     // a call has a guessed reply

	peeks   [][]byte  // the keys to copy
	copies  []keyCopy // receives them
	db      uint8     // their database
	limit   int       // see command.PeekRequest
	lockAll bool

	shares []*share // one per step in flight
}

// share is the part of a batch for one primary.
type share struct {
	primary      int
	queue        command.Queue
	slots        []uint16
	args         [][]byte // its part of the call that is being added
	calls, peeks []int    // indexes into the batch
}

func (b *batch) empty() bool { return len(b.calls)+len(b.peeks) == 0 }

func (b *batch) full() bool {
	return len(b.calls) >= maxBatchCalls || b.slow >= maxBatchSlow || len(b.data)+len(b.args) >= maxBatchBytes
}

func (b *batch) reset() { *b = batch{calls: b.calls[:0], args: b.args[:0], data: b.data[:0]} }

// add queues a copy of a call and of its predicted reply, if any, which it returns.
func (b *batch) add(c *call, reply []byte) []byte {
	if b.data == nil {
		b.calls, b.args, b.data = make([]call, 0, 2), make([][]byte, 0, 8), make([]byte, 0, 128)
	}
	own, from := *c, len(b.args)
	for _, arg := range c.Args {
		b.args = append(b.args, b.keep(arg))
	}
	own.Args, own.reply = b.args[from:], b.keep(reply)
	b.calls, b.predicts = append(b.calls, own), b.predicts || reply != nil
	if (reply == nil || b.guesses) && c.mayBeSlow() {
		b.slow++
	}
	return own.reply
}

// mayBeSlow reports whether the call's work may grow with the size of a collection.
func (c *call) mayBeSlow() bool {
	return !c.Row.Has(command.Fast) && c.Row.Group != "string" && c.Row.Group != "generic"
}

func (b *batch) keep(text []byte) []byte {
	b.data = append(b.data, text...)
	return b.data[len(b.data)-len(text):]
}

// steps returns one step per primary, or nil if the script has exceeded maxWritten.
func (b *batch) steps(w *writes, client command.Caller, primaryOf func(slot uint16) int, speculative bool) []txn.Step {
	shareOf := func(slot uint16) *share {
		primary := primaryOf(slot)
		at := slices.IndexFunc(b.shares, func(s *share) bool { return s.primary == primary })
		if at < 0 {
			if at, b.shares = len(b.shares), append(b.shares, &share{primary: primary}); at == 0 {
				b.shares[0].queue.Reserve(len(b.data) + 2*argOverhead*len(b.args)) // it often gets all calls
			}
		}
		b.shares[at].slots = append(b.shares[at].slots, slot)
		return b.shares[at]
	}
	for i := range b.calls {
		c := &b.calls[i]
		w.beginCall(c.Row, c.by, c.Row.AllocatesUnbounded(c.Args))
		keys := c.Args[1:]
		if c.Row.OneKey() {
			keys = keys[:1]
		}
		for _, key := range keys {
			s := shareOf(ring.SlotOf(key))
			if len(s.args) == 0 {
				s.args = append(s.args, c.Args[0])
			}
			s.args = append(append(s.args, key), c.Args[1+len(keys):]...)
		}
		for _, s := range b.shares {
			if len(s.args) > 0 && !s.add(i, c, w) {
				return nil
			}
		}
		w.endCall(true)
	}
	for i, key := range b.peeks {
		s := shareOf(ring.SlotOf(key))
		s.peeks = append(s.peeks, i)
	}
	for slot := uint16(0); b.lockAll && slot < ring.Slots; slot++ {
		shareOf(slot)
	}
	steps := make([]txn.Step, len(b.shares))
	for i, s := range b.shares {
		if len(s.peeks) > 0 {
			args := slices.Grow(command.PeekRequest(b.limit), len(s.peeks))
			for _, at := range s.peeks {
				args = append(args, b.peeks[at])
			}
			s.queue.AddArgs(command.ReadOnly, args, b.db, 2, true)
		}
		slices.Sort(s.slots)
		if s.queue.SetCaller(client); speculative {
			s.queue.SetSpeculative() // its statistics need a commit
		}
		steps[i] = txn.Step{Slots: slices.Compact(s.slots), Command: s.queue.Request(), Reads: !s.queue.Writes() && !speculative}
	}
	return steps
}

// argOverhead is about what encoding adds to an argument, in bytes.
const argOverhead = 16

// add queues the share's part of call number i. It returns false if the script has exceeded maxWritten.
func (s *share) add(i int, c *call, w *writes) bool {
	flags := c.Row.Flags
	if c.Row.Has(command.Write) {
		exempt, ok := w.admitWrite(s.primary, sizeOf(s.args)+argOverhead*len(s.args))
		if !ok {
			return false
		}
		if exempt {
			flags &^= command.DenyOOM
		}
	}
	s.queue.AddArgs(flags, s.args, c.DB, c.Proto, false)
	s.calls, s.args = append(s.calls, i), s.args[:0]
	return true
}

// accept takes the results of the steps, and returns the awaited reply. ok is false if the script has assumed wrongly:
// a call has not got its predicted reply, or one whose reply it has skipped has failed.
func (b *batch) accept(results [][]byte) (awaited []byte, ok bool) {
	replies := append(make([][]byte, 0, 8), make([][]byte, len(b.calls))...)
	for i, s := range b.shares {
		_, rest, ok := resp.ParseArray(results[i])
		for n := 0; ok && n < len(s.calls); n++ {
			var reply []byte
			reply, rest = resp.CutReply(rest)
			at := s.calls[n]
			replies[at] = joinCounts(replies[at], reply)
			ok = replies[at] != nil
		}
		if !ok || len(s.peeks) > 0 && !b.acceptCopies(s, rest) {
			return nil, false
		}
	}
	if last := len(replies) - 1; b.awaitsLast {
		replies, awaited = replies[:last], replies[last]
	}
	for i, reply := range replies {
		if want := b.calls[i].reply; !bytes.Equal(reply, want) && (len(want) > 0 || resp.IsError(reply)) {
			return nil, false
		}
	}
	return awaited, true
}

// joinCounts adds one primary's reply to those of the others, if any. It returns nil if they cannot be added.
func joinCounts(others, reply []byte) []byte {
	if others == nil {
		return reply
	}
	var sum resp.Writer
	a, okA := resp.ParseInt(others)
	if b, okB := resp.ParseInt(reply); okA && okB {
		sum.Int(a + b)
	}
	return sum.B
}

// acceptCopies splits the reply to a command.PeekRequest, and reports whether it is well formed.
func (b *batch) acceptCopies(s *share, reply []byte) bool {
	now, rest, ok := cutHead(reply)
	for n := 0; ok && n < len(s.peeks); n++ {
		var image []byte
		var omitted int64
		image, rest = resp.CutReply(rest)
		omitted, image, ok = cutHead(image)
		b.copies[s.peeks[n]] = keyCopy{image: image, now: now, size: max(int(omitted), len(image)), db: b.db, valid: true, omitted: omitted > 0}
	}
	return ok
}

// cutHead splits an array into its first element, an integer, and the others.
func cutHead(array []byte) (head int64, rest []byte, ok bool) {
	if _, rest, ok = resp.ParseArray(array); !ok {
		return 0, nil, false
	}
	first, rest := resp.CutReply(rest)
	head, ok = resp.ParseInt(first)
	return head, rest, ok
}
