package stream

import (
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errClaimIdle      = "ERR Invalid min-idle-time argument for XCLAIM"
	errAutoIdle       = "ERR Invalid min-idle-time argument for XAUTOCLAIM"
	errClaimIDLE      = "ERR Invalid IDLE option argument for XCLAIM"
	errClaimTime      = "ERR Invalid TIME option argument for XCLAIM"
	errClaimCount     = "ERR Invalid RETRYCOUNT option argument for XCLAIM"
	errAutoCount      = "ERR COUNT must be > 0"
	claimAttempts     = 10 // XAUTOCLAIM scans up to this many times COUNT entries
	autoclaimCount    = 100
	maxAutoclaimCount = math.MaxInt64 / 16
)

// claimWriter replicates deliveries as XCLAIM effects, batching consecutive IDs with the same delivery count.
type claimWriter struct {
	c     *command.Ctx
	r     store.Ref
	g     *store.StreamGroup
	to    *store.StreamConsumer
	time  int64 // delivery time in Unix milliseconds
	count int64 // delivery count of the buffered IDs
	ids   []store.StreamID
}

// claimBatch is the most IDs in one effect.
const claimBatch = 1024

func (w *claimWriter) add(id store.StreamID, count int64) {
	if !w.c.KS.HasSink() || w.c.Applying() {
		return
	}
	if count != w.count || len(w.ids) == claimBatch {
		w.flush()
	}
	w.count = count
	w.ids = append(w.ids, id)
}

func (w *claimWriter) flush() {
	if len(w.ids) == 0 {
		return
	}
	args := append(scratchOf(w.c).args[:0], xclaimName, w.r.Key(), []byte(w.g.Name), []byte(w.to.Name), zero)
	args = appendIDs(args, w.ids)
	args = append(args, timeName, strconv.AppendInt(nil, w.time, 10), retriesName, strconv.AppendInt(nil, w.count, 10),
		forceName, justidName, lastidName, w.g.Last.Append(nil))
	w.c.ReplicateAs(w.r.Slot, w.r.DB, args...)
	recycleArgs(w.c, args)
	w.ids = w.ids[:0]
}

func appendIDs(args [][]byte, ids []store.StreamID) [][]byte {
	texts := make([]byte, 0, 24*len(ids))
	for _, id := range ids {
		from := len(texts)
		texts = id.Append(texts)
		args = append(args, texts[from:len(texts):len(texts)])
	}
	return args
}

// emitAck replicates the removal of pending entries as XACK.
func emitAck(c *command.Ctx, r store.Ref, g *store.StreamGroup, ids []store.StreamID) {
	if len(ids) > 0 && c.KS.HasSink() && !c.Applying() {
		c.ReplicateAs(r.Slot, r.DB, appendIDs([][]byte{xackName, r.Key(), []byte(g.Name)}, ids)...)
	}
}

// xack implements XACK.
func xack(c *command.Ctx) {
	r := c.Ref(1)
	it := lookupWriteNotifyMiss(c, r)
	if command.RejectWrongType(c, it, store.TypeStream) {
		return
	}
	s := asStream(it)
	if s == nil || s.Group(c.Args[2]) == nil {
		c.Out.Int(0)
		return
	}
	g := s.Group(c.Args[2])
	ids, ok := parseIDs(c, c.Args[3:])
	if !ok {
		return
	}
	slices.SortFunc(ids, store.StreamID.Compare) // so each chunk of pending entries is brought into the CPU cache once
	n := 0
	for _, id := range ids {
		if g.Ack(id) {
			n++
		}
	}
	if n > 0 {
		s.SyncUsage(r)
		command.MarkChanged(c)
	}
	c.Out.Int(int64(n))
}

type claimArgs struct {
	minIdle       int64
	ids           []store.StreamID
	time          int64 // delivery time in Unix milliseconds
	count         int64 // RETRYCOUNT; negative if not given
	force, justid bool
	last          store.StreamID
}

// takes reports whether XCLAIM claims an existing entry. p is valid if that is pending.
func (o *claimArgs) takes(p store.PendingEntry, pending bool, now int64) bool {
	if pending {
		return p.IdleFor(o.minIdle, now)
	}
	return o.force
}

func parseClaimArgs(c *command.Ctx) (o claimArgs, ok bool) {
	if o.minIdle, ok = intArgOr(c, 4, errClaimIdle); !ok {
		return o, false
	}
	o.minIdle = max(o.minIdle, 0)
	i := 5
	o.ids = scratchOf(c).ids[:0]
	for ; i < len(c.Args); i++ {
		id, ok := parseID(c.Args[i], 0, true)
		if !ok {
			break
		}
		o.ids = append(o.ids, id)
	}
	recycleIDs(c, o.ids)
	o.time, o.count = -1, -1
	for ; i < len(c.Args); i++ {
		arg, more := c.Args[i], i < len(c.Args)-1
		switch {
		case command.IsWord(arg, "force"):
			o.force = true
			continue
		case command.IsWord(arg, "justid"):
			o.justid = true
			continue
		case command.IsWord(arg, "idle") && more:
			o.time, ok = intArgOr(c, i+1, errClaimIDLE)
			o.time = c.Now - o.time
		case command.IsWord(arg, "time") && more:
			o.time, ok = intArgOr(c, i+1, errClaimTime)
		case command.IsWord(arg, "retrycount") && more:
			if o.count, ok = intArgOr(c, i+1, errClaimCount); o.count < 0 && c.Applying() {
				o.count = math.MaxInt64 // the count overflowed on an older-version primary
			}
		case command.IsWord(arg, "lastid") && more:
			o.last, ok = idArg(c, i+1)
		default:
			c.Out.Error("ERR Unrecognized XCLAIM option '" + command.CString(arg) + "'")
			ok = false
		}
		if !ok {
			return o, false
		}
		i++
	}
	if !c.Applying() && (o.time < 0 || o.time > c.Now) { // Clamp a client's time, but trust the primary's.
		o.time = c.Now
	}
	return o, true
}

// groupOf returns the stream and group in arguments 1 and 2. If either is missing, it replies with an error.
func groupOf(c *command.Ctx, it store.Item) (s *store.Stream, g *store.StreamGroup) {
	if command.RejectWrongType(c, it, store.TypeStream) {
		return nil, nil
	}
	if s = asStream(it); s != nil {
		g = s.Group(c.Args[2])
	}
	if g == nil {
		replyNoGroup(c, c.Args[1], c.Args[2], "")
	}
	return s, g
}

// xclaim implements XCLAIM.
func xclaim(c *command.Ctx) {
	r := c.Ref(1)
	s, g := groupOf(c, lookupWriteNotifyMiss(c, r))
	if g == nil {
		return
	}
	o, ok := parseClaimArgs(c)
	if !ok {
		return
	}
	if !o.justid && (rejectRepeatedClaims(c, s, o.ids) || rejectClaim(c, s, g, &o)) {
		return
	}
	moved := g.Last.Less(o.last)
	if moved {
		g.Last = o.last
	}
	w := claimWriter{c: c, r: r, g: g, to: touchConsumer(c, r, g, c.Args[3]), time: o.time}
	var deleted []store.StreamID
	at, n := len(c.Out.B), 0
	for _, id := range o.ids {
		it := s.Iter(id, id, false)
		if !it.Next() {
			if g.Ack(id) {
				deleted = append(deleted, id)
			}
			continue
		}
		p, pending := g.PendingOf(id)
		if !o.takes(p, pending, c.Now) {
			continue
		}
		if !pending {
			p.Count = 1 // as in Redis, FORCE counts as a delivery
		}
		switch {
		case o.count >= 0:
			p.Count = o.count
		case !o.justid:
			p.Count = store.SaturatingInc(p.Count)
		}
		claimEntry(c, &w, id, p.Count, p.Consumer)
		replyClaimed(c, &it, o.justid)
		n++
	}
	c.Out.InsertArray(at, n)
	s.SyncUsage(r)
	w.flush()
	emitAck(c, r, g, deleted)
	if n > 0 {
		signalClaimers(c, r, g)
	} else if moved {
		emitGroup(c, r, g)
	}
}

// touchConsumer creates the consumer if needed, and updates its seen time even if it receives nothing. The caller must
// then update the stream's memory accounting.
func touchConsumer(c *command.Ctx, r store.Ref, g *store.StreamGroup, name []byte) *store.StreamConsumer {
	consumer := g.Consumer(name)
	if consumer == nil {
		consumer = g.AddConsumer(name, c.Now)
		command.Notify(c, store.EventStream, "xgroup-createconsumer", r)
		c.ReplicateAs(r.Slot, r.DB, xgroupName, createconsumerName, r.Key(), []byte(g.Name), name)
	}
	consumer.Seen = c.Now
	return consumer
}

// claimEntry assigns an entry, currently pending for the consumer of, to w.to. History reads replicate as claims by the
// same consumer, which must not update its active time.
func claimEntry(c *command.Ctx, w *claimWriter, id store.StreamID, count int64, of *store.StreamConsumer) {
	if of != w.to || !c.Applying() {
		w.to.Active = c.Now
	}
	w.g.Deliver(id, w.to, w.time, count)
	w.add(id, count)
}

func replyClaimed(c *command.Ctx, it *store.StreamIter, justid bool) {
	if justid {
		writeID(c, it.ID())
	} else {
		replyEntry(c, it)
	}
}

// autoclaimArgs parses the arguments of XAUTOCLAIM, or replies with an error.
func autoclaimArgs(c *command.Ctx) (minIdle int64, start store.StreamID, count int64, justid, ok bool) {
	count = autoclaimCount
	if minIdle, ok = intArgOr(c, 4, errAutoIdle); !ok {
		return
	}
	if start, ok = startArg(c, 5); !ok {
		return
	}
	for i := 6; i < len(c.Args); i++ {
		switch {
		case command.IsWord(c.Args[i], "count") && i < len(c.Args)-1:
			i++
			if count, ok = intArgOr(c, i, errAutoCount); !ok {
				return
			}
			if count < 1 || count > maxAutoclaimCount {
				c.Out.Error(errAutoCount)
				return minIdle, start, count, justid, false
			}
		case command.IsWord(c.Args[i], "justid"):
			justid = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return minIdle, start, count, justid, false
		}
	}
	return minIdle, start, count, justid, true
}

// xautoclaim implements XAUTOCLAIM.
func xautoclaim(c *command.Ctx) {
	r := c.Ref(1)
	it := lookupWriteNotifyMiss(c, r) // the keymiss event is emitted even if the arguments are invalid
	minIdle, from, count, justid, ok := autoclaimArgs(c)
	if !ok {
		return
	}
	s, g := groupOf(c, it)
	if g == nil || rejectAutoclaim(c, s, g, from, minIdle, count, justid) {
		return
	}
	w := claimWriter{c: c, r: r, g: g, to: touchConsumer(c, r, g, c.Args[3]), time: c.Now}
	var deleted []store.StreamID
	begin := len(c.Out.B)
	n := 0
	p, more := g.NextPending(from, nil)
	for attempts := count * claimAttempts; more && attempts > 0 && count > 0; attempts-- {
		it := s.Iter(p.ID, p.ID, false)
		switch {
		case !it.Next():
			g.Ack(p.ID)
			deleted = append(deleted, p.ID)
			count--
		case p.IdleFor(minIdle, c.Now):
			if !justid {
				p.Count = store.SaturatingInc(p.Count)
			}
			claimEntry(c, &w, p.ID, p.Count, p.Consumer)
			replyClaimed(c, &it, justid)
			n++
			count--
		}
		if from, more = p.ID.Next(); more {
			p, more = g.NextPending(from, nil)
		}
	}
	if !more {
		p.ID = store.StreamID{}
	}
	head := resp.Writer{B: scratchOf(c).buf[:0]} // the cursor comes first in the reply, but is known only now
	head.Array(3)
	head.BulkString(p.ID.String())
	head.Array(n)
	c.Out.B = slices.Insert(c.Out.B, begin, head.B...)
	c.Out.Array(len(deleted))
	for _, id := range deleted {
		writeID(c, id)
	}
	s.SyncUsage(r)
	w.flush()
	emitAck(c, r, g, deleted)
}

// lookupWriteNotifyMiss is LookupWrite with a keymiss event, for commands whose lookup Redis treats as a read.
func lookupWriteNotifyMiss(c *command.Ctx, r store.Ref) store.Item {
	it := c.LookupWrite(r)
	command.NotifyMiss(c, r, it)
	return it
}
