package stream

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errReadGroupOption = "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead."
	errReadNoack       = "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead."
	errReadUnbalanced  = "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified."
	errGroupUnbalanced = "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."
	errReadNoGroup     = "ERR Missing GROUP option for XREADGROUP"
	errReadDollar      = "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by " +
		"specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set."
	errReadPlus = "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by " +
		"specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set."
	errReadNew = "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
)

// readArgs are the arguments of XREAD and XREADGROUP.
type readArgs struct {
	ofGroup         bool // the command is XREADGROUP, not XREAD
	group, consumer []byte
	count           int64 // COUNT; 0 = no limit
	noack           bool
	claims          bool
	minIdle         int64 // of CLAIM, in milliseconds
	blocks          bool
	millis          int64 // timeout; 0 for none
	keyAt, keys     int   // position of the first key, and their number; as many ids follow them
}

func parseReadArgs(c *command.Ctx, ofGroup bool) (o readArgs, ok bool) {
	o.ofGroup = ofGroup
	ok = true
	for i := 1; ok && i < len(c.Args) && o.keyAt == 0; i++ {
		arg, more := c.Args[i], len(c.Args)-i-1
		switch {
		case command.IsWord(arg, "block") && more > 0 && c.InScript():
			c.Out.Error(errNoBlock(c.Args[0]))
			return o, false
		case command.IsWord(arg, "block") && more > 0:
			i++
			o.blocks = true
			o.millis, ok = command.TimeoutArg(c, i)
		case command.IsWord(arg, "claim") && more > 0:
			i++
			ok = claimArg(c, &o, i)
		case command.IsWord(arg, "count") && more > 0:
			i++
			o.count, ok = command.IntArg(c, i)
			o.count = max(o.count, 0)
		case command.IsWord(arg, "streams") && more > 0:
			if more%2 != 0 {
				if ofGroup {
					c.Out.Error(errGroupUnbalanced)
				} else {
					c.Out.Error(errReadUnbalanced)
				}
				return o, false
			}
			o.keyAt, o.keys = i+1, more/2
		case command.IsWord(arg, "group") && more > 1:
			if !ofGroup {
				c.Out.Error(errReadGroupOption)
				return o, false
			}
			o.group, o.consumer = c.Args[i+1], c.Args[i+2]
			i += 2
		case command.IsWord(arg, "noack"):
			if !ofGroup {
				c.Out.Error(errReadNoack)
				return o, false
			}
			o.noack = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	switch {
	case !ok:
	case o.keyAt == 0:
		c.Out.Error(resp.ErrSyntax)
	case ofGroup && o.group == nil:
		c.Out.Error(errReadNoGroup)
	default:
		return o, true
	}
	return o, false
}

// readIDs resolves the ID after which each stream is read, or replies with an error. MaxStreamID stands for ">".
func readIDs(c *command.Ctx, o *readArgs) (ids []store.StreamID, ok bool) {
	ids = scratchOf(c).ids[:0]
	for i := o.keyAt; i < o.keyAt+o.keys; i++ {
		r := c.Ref(i)
		it := c.LookupRead(r)
		if command.RejectWrongType(c, it, store.TypeStream) {
			return nil, false
		}
		s := asStream(it)
		if o.ofGroup && (s == nil || s.Group(o.group) == nil) {
			replyNoGroup(c, c.Args[i], o.group, " in XREADGROUP with GROUP option")
			return nil, false
		}
		id, ok := readID(c, o, i+o.keys, s)
		if !ok {
			return nil, false
		}
		ids = append(ids, id)
	}
	recycleIDs(c, ids)
	return ids, true
}

func readID(c *command.Ctx, o *readArgs, i int, s *store.Stream) (id store.StreamID, ok bool) {
	switch arg := command.TruncateAtNUL(c.Args[i]); {
	case bytes.Equal(arg, []byte("$")):
		if o.ofGroup {
			c.Out.Error(errReadDollar)
			return id, false
		}
		if s != nil {
			id = s.LastID()
		}
		return id, true
	case isLastEntryID(arg):
		if o.ofGroup {
			c.Out.Error(errReadPlus)
			return id, false
		}
		return beforeLastEntry(s), true
	case bytes.Equal(arg, []byte(">")):
		if !o.ofGroup {
			c.Out.Error(errReadNew)
			return id, false
		}
		return store.MaxStreamID, true
	}
	return idArg(c, i)
}

// isLastEntryID reports whether an id of XREAD is "+", which asks for the last entry of a stream.
func isLastEntryID(arg []byte) bool { return string(command.TruncateAtNUL(arg)) == "+" }

// beforeLastEntry returns the id after which s has only its last entry, or 0-0 if s is nil or empty.
func beforeLastEntry(s *store.Stream) (id store.StreamID) {
	if s == nil {
		return id
	}
	if last, filled := s.LastEntry(); filled {
		id, _ = last.Prev() // cannot fail, because no entry has the ID 0-0
	}
	return id
}

// xread implements XREAD.
func xread(c *command.Ctx) { readStreams(c, false) }

// xreadgroup implements XREADGROUP.
func xreadgroup(c *command.Ctx) { readStreams(c, true) }

// readStreams implements XREAD and XREADGROUP.
func readStreams(c *command.Ctx, ofGroup bool) {
	o, ok := parseReadArgs(c, ofGroup)
	if !ok {
		return
	}
	ids, ok := readIDs(c, &o)
	if !ok {
		return
	}
	at, served := len(c.Out.B), 0
	guard := command.NewRepeatGuard(c)
	// Check for repeats now, because deliveries cannot be undone once the reply is long.
	if ofGroup && slices.Contains(ids, store.MaxStreamID) {
		if o.keys > 2 && rejectRepeatedHistories(c, &o, ids, &guard) {
			return
		}
		guard.MarkChecked()
	}
	if ofGroup && rejectDeliveries(c, &o, ids) {
		return
	}
	for i, id := range ids {
		if ofGroup && o.blocks && id == store.MaxStreamID && command.MustQueue(c, c.Ref(o.keyAt+i)) {
			continue // new entries go to earlier waiters first
		}
		if serveStream(c, &o, o.keyAt+i, id) {
			served++
		}
		if guard.NeedsCheck(&c.Out) && guard.RejectByAverage(&c.Out, c.Args[o.keyAt:o.keyAt+o.keys], i+1) {
			return
		}
	}
	switch {
	case served > 0:
	case o.blocks:
		blockRead(c, &o, ids)
		return
	default:
		c.Out.NullArray()
		return
	}
	c.Out.InsertArray(at, served)
	if c.Out.Proto == 3 {
		c.Out.B[at] = '%' // turn the array header into a map header
	}
}

// serveStream writes the entries that follow after in the stream in argument i, and reports whether it wrote anything.
func serveStream(c *command.Ctx, o *readArgs, i int, after store.StreamID) bool {
	if o.ofGroup {
		return serveGroup(c, o, i, after)
	}
	return serveRead(c, o, i, after)
}

// hasNew reports whether a stream has an entry after an id.
func hasNew(s *store.Stream, after store.StreamID) bool {
	last, filled := s.LastEntry()
	return filled && after.Less(last)
}

// blockRead blocks the call, with "$" resolved to the current last ID. As in Redis, "+" stays unresolved, so that it
// means the last entry at the time of serving.
func blockRead(c *command.Ctx, o *readArgs, ids []store.StreamID) {
	if !command.MayBlock(c) || command.WasBlocked(c) {
		c.Block(command.Wait{RetryAt: nextClaimTime(c, o)}) // no waiter is registered, so the other fields are unused
		return
	}
	w := command.Wait{
		Type: store.TypeStream, Millis: o.millis, WakeOnDelete: o.ofGroup, Keys: make([]int, o.keys), Args: make([][]byte, len(c.Args)),
	}
	for i, arg := range c.Args {
		w.Args[i] = bytes.Clone(arg)
	}
	for i := range w.Keys {
		w.Keys[i] = o.keyAt + i
		if at := o.keyAt + o.keys + i; !o.ofGroup && !isLastEntryID(c.Args[at]) {
			w.Args[at] = ids[i].Append(nil)
			w.Resolved = w.Resolved || string(command.TruncateAtNUL(c.Args[at])) == "$"
		}
	}
	w.RetryAt = nextClaimTime(c, o)
	c.Block(w)
}

// readHead begins the reply for one stream.
func readHead(c *command.Ctx, key []byte) {
	if c.Out.Proto != 3 {
		c.Out.Array(2)
	}
	c.Out.Bulk(key)
}

// serveRead is serveStream for XREAD.
func serveRead(c *command.Ctx, o *readArgs, i int, after store.StreamID) bool {
	s := asStream(lookupWriteNotifyMiss(c, c.Ref(i)))
	if s == nil || !hasNew(s, after) {
		return false
	}
	readHead(c, c.Args[i])
	from, _ := after.Next()
	replyEntries(c, s, from, store.MaxStreamID, o.count, false)
	return true
}

// serveGroup is serveStream for XREADGROUP. It delivers new entries or the consumer's history, and replicates that.
func serveGroup(c *command.Ctx, o *readArgs, i int, after store.StreamID) bool {
	r := c.Ref(i)
	s := asStream(c.LookupWrite(r))
	g := s.Group(o.group)
	consumer := touchConsumer(c, r, g, o.consumer)
	defer s.SyncUsage(r)
	if after != store.MaxStreamID {
		o.claims = false // as in Redis, also for the streams that follow
		readHead(c, c.Args[i])
		serveHistory(c, r, s, g, consumer, after, o.count)
		return true
	}
	idle := idleEntries(c, g, o)
	if len(idle) == 0 && !hasNew(s, g.Last) {
		return false
	}
	readHead(c, c.Args[i])
	serveNew(c, r, s, g, consumer, idle, o)
	return true
}

// serveNew delivers the idle entries, and then those that the group has not read.
func serveNew(c *command.Ctx, r store.Ref, s *store.Stream, g *store.StreamGroup, to *store.StreamConsumer, idle []store.PendingEntry, o *readArgs) {
	w := claimWriter{c: c, r: r, g: g, to: to, time: c.Now}
	at, n := len(c.Out.B), int64(len(idle))
	for _, p := range idle {
		it := s.Iter(p.ID, p.ID, false)
		it.Next()
		replyDelivery(c, &it, max(c.Now-p.Time, 0), p.Count)
		claimEntry(c, &w, p.ID, store.SaturatingInc(p.Count), p.Consumer)
	}
	moved := false
	from, more := g.Last.Next()
	for it := s.Iter(from, store.MaxStreamID, false); more && (o.count == 0 || n < o.count) && it.Next(); n++ {
		id := it.ID()
		if g.Last.Less(id) {
			g.Delivered(id)
			moved = true
		}
		if o.claims {
			replyDelivery(c, &it, 0, 0)
		} else {
			replyEntry(c, &it)
		}
		if !o.noack {
			g.Deliver(id, to, c.Now, 1)
			w.add(id, 1)
			to.Active = c.Now
		}
	}
	c.Out.InsertArray(at, int(n))
	w.flush()
	if moved {
		emitGroup(c, r, g)
		signalClaimers(c, r, g)
	}
}

// serveHistory writes the consumer's pending entries that follow after. Each counts as another delivery.
func serveHistory(c *command.Ctx, r store.Ref, s *store.Stream, g *store.StreamGroup, of *store.StreamConsumer, after store.StreamID, count int64) {
	w := claimWriter{c: c, r: r, g: g, to: of, time: c.Now}
	at, n := len(c.Out.B), int64(0)
	for more := true; more && (count == 0 || n < count); n++ {
		if after, more = after.Next(); !more {
			break
		}
		p, found := g.NextPending(after, of)
		if !found {
			break
		}
		after = p.ID
		if it := s.Iter(p.ID, p.ID, false); it.Next() {
			replyEntry(c, &it)
			count := store.SaturatingInc(p.Count)
			g.Deliver(p.ID, of, c.Now, count)
			w.add(p.ID, count)
			continue
		}
		c.Out.Array(2) // the entry has been deleted
		writeID(c, p.ID)
		c.Out.NullArray()
	}
	c.Out.InsertArray(at, int(n))
	w.flush()
}

// emitGroup replicates the group's last delivered ID and read counter.
func emitGroup(c *command.Ctx, r store.Ref, g *store.StreamGroup) {
	if !c.KS.HasSink() || c.Applying() {
		return
	}
	c.Emit(r.Slot, r.DB, xgroupName, setidName, r.Key(), []byte(g.Name), g.Last.Append(nil), entriesreadName, strconv.AppendInt(nil, g.Read, 10))
}

func errNoBlock(name []byte) string {
	return command.OneLine("ERR " + command.CString(name) + " command is not allowed with BLOCK option from scripts")
}

// refuseBlock returns a handler that replies with the error for BLOCK in a script, or for an earlier argument.
func refuseBlock(ofGroup bool) command.Func {
	return func(c *command.Ctx) { parseReadArgs(c, ofGroup) }
}
