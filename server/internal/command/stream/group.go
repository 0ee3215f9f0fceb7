package stream

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errEntriesRead = "ERR value for ENTRIESREAD must be positive or -1"
	errGroupKey    = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option " +
		"to create an empty stream automatically."
	errGroupBusy = "BUSYGROUP Consumer Group name already exists"
)

// groupArgs are the options of XGROUP CREATE and SETID.
type groupArgs struct {
	mkstream bool
	read     int64
}

func parseGroupArgs(c *command.Ctx, create bool) (o groupArgs, ok bool) {
	o.read = store.ReadUnknown
	for i := 5; i < len(c.Args); i++ {
		switch {
		case create && command.IsWord(c.Args[i], "mkstream"):
			o.mkstream = true
		case command.IsWord(c.Args[i], "entriesread") && i+1 < len(c.Args):
			i++
			if o.read, ok = command.IntArg(c, i); !ok {
				return o, false
			}
			if o.read < store.ReadUnknown && c.Applying() {
				o.read = math.MaxInt64 // the counter overflowed on an older-version primary
			}
			if o.read < store.ReadUnknown {
				c.Out.Error(errEntriesRead)
				return o, false
			}
		default:
			command.ReplySubcommandSyntax(c)
			return o, false
		}
	}
	return o, true
}

// groupKey returns the stream in argument 2, or replies with an error. A missing key is an error only if needed is set.
func groupKey(c *command.Ctx, needed bool) (it store.Item, s *store.Stream, ok bool) {
	it = c.LookupWrite(c.Ref(2))
	if command.RejectWrongType(c, it, store.TypeStream) {
		return it, nil, false
	}
	if s = asStream(it); s == nil && needed {
		c.Out.Error(errGroupKey)
		return it, nil, false
	}
	return it, s, true
}

// groupNamed returns the stream in argument 2 and the group in argument 3, or replies with an error.
func groupNamed(c *command.Ctx) (s *store.Stream, g *store.StreamGroup, ok bool) {
	_, s, ok = groupKey(c, true)
	if !ok {
		return nil, nil, false
	}
	if g = s.Group(c.Args[3]); g == nil {
		replyNoGroupInStream(c, c.Args[2], c.Args[3])
		return nil, nil, false
	}
	return s, g, true
}

// xgroupCreate implements XGROUP CREATE.
func xgroupCreate(c *command.Ctx) {
	o, ok := parseGroupArgs(c, true)
	if !ok {
		return
	}
	it, s, ok := groupKey(c, !o.mkstream)
	if !ok {
		return
	}
	const most = 8 // more arguments could only repeat options
	if len(c.Args) > most {
		command.ReplySubcommandSyntax(c)
		return
	}
	var id store.StreamID
	if string(command.TruncateAtNUL(c.Args[4])) != "$" {
		if id, ok = idArg(c, 4); !ok {
			return
		}
	} else if s != nil {
		id = s.LastID()
	}
	r := c.Ref(2)
	if s == nil {
		s = newStream(c, r, it)
	}
	if s.Group(c.Args[3]) != nil {
		c.Out.Error(errGroupBusy)
		return
	}
	g := s.AddGroup(c.Args[3], id, o.read)
	s.SyncUsage(r)
	finishGroupChange(c, s, g)
	command.Notify(c, store.EventStream, "xgroup-create", r)
	c.Out.OK()
}

// finishGroupChange limits ENTRIESREAD to the entries ever added, and replicates the command. The limit is an effect
// of its own, because older nodes do not apply it.
func finishGroupChange(c *command.Ctx, s *store.Stream, g *store.StreamGroup) {
	if c.Applying() || g.Read == store.ReadUnknown || uint64(g.Read) <= s.Added() {
		command.MarkChanged(c)
		return
	}
	g.Read = int64(s.Added())
	r := c.Ref(2)
	c.ReplicateAs(r.Slot, r.DB, c.Args...)
	emitGroup(c, r, g)
}

// xgroupSetid implements XGROUP SETID.
func xgroupSetid(c *command.Ctx) {
	o, ok := parseGroupArgs(c, false)
	if !ok {
		return
	}
	s, g, ok := groupNamed(c)
	if !ok {
		return
	}
	if n := len(c.Args); n != 5 && n != 7 {
		command.ReplySubcommandSyntax(c)
		return
	}
	id := s.LastID()
	if string(command.TruncateAtNUL(c.Args[4])) != "$" {
		if id, ok = parseID(c.Args[4], 0, false); !ok {
			c.Out.Error(errStreamID)
			return
		}
	}
	g.Last, g.Read = id, o.read
	finishGroupChange(c, s, g)
	command.Notify(c, store.EventStream, "xgroup-setid", c.Ref(2))
	c.Out.OK()
}

// xgroupDestroy implements XGROUP DESTROY.
func xgroupDestroy(c *command.Ctx) {
	_, s, ok := groupKey(c, true)
	if !ok {
		return
	}
	g := s.Group(c.Args[3])
	if g == nil {
		c.Out.Int(0)
		return
	}
	s.DeleteGroup(g)
	s.SyncUsage(c.Ref(2))
	command.SignalKey(c, c.Ref(2)) // unblock the group's readers with an error
	command.MarkChanged(c)
	command.Notify(c, store.EventStream, "xgroup-destroy", c.Ref(2))
	c.Out.Int(1)
}

// xgroupCreateconsumer implements XGROUP CREATECONSUMER.
func xgroupCreateconsumer(c *command.Ctx) {
	s, g, ok := groupNamed(c)
	if !ok {
		return
	}
	if g.Consumer(c.Args[4]) != nil {
		c.Out.Int(0)
		return
	}
	g.AddConsumer(c.Args[4], c.Now)
	s.SyncUsage(c.Ref(2))
	command.MarkChanged(c)
	command.Notify(c, store.EventStream, "xgroup-createconsumer", c.Ref(2))
	c.Out.Int(1)
}

// xgroupDelconsumer implements XGROUP DELCONSUMER.
func xgroupDelconsumer(c *command.Ctx) {
	s, g, ok := groupNamed(c)
	if !ok {
		return
	}
	consumer := g.Consumer(c.Args[4])
	if consumer == nil {
		c.Out.Int(0)
		return
	}
	c.Out.Int(int64(consumer.Pending()))
	g.DeleteConsumer(consumer)
	s.SyncUsage(c.Ref(2))
	command.MarkChanged(c)
	command.Notify(c, store.EventStream, "xgroup-delconsumer", c.Ref(2))
}

type pendingArgs struct {
	minIdle  int64
	from, to store.StreamID
	count    int64
	consumer []byte // nil for all consumers
}

func parsePendingArgs(c *command.Ctx) (o pendingArgs, ok bool) {
	at := 3
	if command.IsWord(c.Args[at], "idle") {
		if o.minIdle, ok = command.IntArg(c, at+1); !ok {
			return o, false
		}
		if at += 2; len(c.Args) < at+3 {
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	if o.count, ok = command.IntArg(c, at+2); !ok {
		return o, false
	}
	if o.from, ok = startArg(c, at); !ok {
		return o, false
	}
	if o.to, ok = endArg(c, at+1); !ok {
		return o, false
	}
	if at+3 < len(c.Args) {
		o.consumer = c.Args[at+3]
	}
	return o, true
}

// xpending implements XPENDING.
func xpending(c *command.Ctx) {
	summary := len(c.Args) == 3
	if n := len(c.Args); !summary && (n < 6 || n > 9) {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	var o pendingArgs
	if !summary {
		var ok bool
		if o, ok = parsePendingArgs(c); !ok {
			return
		}
	}
	_, g := groupOf(c, c.LookupRead(c.Ref(1)))
	switch {
	case g == nil:
	case summary:
		pendingSummary(c, g)
	default:
		pendingEntries(c, g, &o)
	}
}

func pendingSummary(c *command.Ctx, g *store.StreamGroup) {
	c.Out.Array(4)
	c.Out.Int(int64(g.Pending()))
	if g.Pending() == 0 {
		c.Out.Null()
		c.Out.Null()
		c.Out.NullArray()
		return
	}
	first, last := g.PendingEnds()
	writeID(c, first)
	writeID(c, last)
	at, n := len(c.Out.B), 0
	for _, consumer := range g.Consumers() {
		if consumer.Pending() > 0 {
			c.Out.Array(2)
			c.Out.BulkString(consumer.Name)
			c.Out.BulkInt(int64(consumer.Pending()))
			n++
		}
	}
	c.Out.InsertArray(at, n)
}

func pendingEntries(c *command.Ctx, g *store.StreamGroup, o *pendingArgs) {
	var of *store.StreamConsumer
	if o.consumer != nil {
		if of = g.Consumer(o.consumer); of == nil {
			c.Out.Array(0)
			return
		}
	}
	at, n := len(c.Out.B), 0
	for from, more := o.from, true; more && int64(n) < o.count; {
		p, found := g.NextPending(from, of)
		if !found || o.to.Less(p.ID) {
			break
		}
		from, more = p.ID.Next()
		if p.IdleFor(o.minIdle, c.Now) {
			idle := max(c.Now-p.Time, 0)
			if p.Consumer == nil {
				idle = -1
			}
			c.Out.Array(4)
			writeID(c, p.ID)
			c.Out.BulkString(p.ConsumerName())
			c.Out.Int(idle)
			c.Out.Int(p.Count)
			n++
		}
	}
	c.Out.InsertArray(at, n)
}
