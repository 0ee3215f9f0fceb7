package stream

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// infoStream returns the stream in argument 2, or replies with an error and returns nil.
func infoStream(c *command.Ctx) *store.Stream {
	it := c.LookupRead(c.Ref(2))
	if !it.Exists() {
		c.Out.Error(resp.ErrNoSuchKey)
		return nil
	}
	if command.RejectWrongType(c, it, store.TypeStream) {
		return nil
	}
	return asStream(it)
}

// writeName writes a map key, and returns the writer for its value.
func writeName(c *command.Ctx, name string) *resp.Writer {
	c.Out.BulkString(name)
	return &c.Out
}

func replyIntOrNull(c *command.Ctx, n int64, known bool) {
	if known {
		c.Out.Int(n)
	} else {
		c.Out.Null()
	}
}

// xinfoConsumers implements XINFO CONSUMERS.
func xinfoConsumers(c *command.Ctx) {
	s := infoStream(c)
	if s == nil {
		return
	}
	g := s.Group(c.Args[3])
	if g == nil {
		replyNoGroupInStream(c, c.Args[2], c.Args[3])
		return
	}
	c.Out.Array(len(g.Consumers()))
	for _, consumer := range g.Consumers() {
		c.Out.Map(4)
		writeName(c, "name").BulkString(consumer.Name)
		writeName(c, "pending").Int(int64(consumer.Pending()))
		writeName(c, "idle").Int(max(c.Now-consumer.Seen, 0))
		inactive := int64(store.NeverActive)
		if consumer.Active != store.NeverActive {
			inactive = max(c.Now-consumer.Active, 0)
		}
		writeName(c, "inactive").Int(inactive)
	}
}

// xinfoGroups implements XINFO GROUPS.
func xinfoGroups(c *command.Ctx) {
	s := infoStream(c)
	if s == nil {
		return
	}
	c.Out.Array(len(s.Groups()))
	for _, g := range s.Groups() {
		c.Out.Map(6)
		writeName(c, "name").BulkString(g.Name)
		writeName(c, "consumers").Int(int64(len(g.Consumers())))
		writeName(c, "pending").Int(int64(g.Pending()))
		c.Out.BulkString("last-delivered-id")
		writeID(c, g.Last)
		replyGroupProgress(c, g)
	}
}

func replyGroupProgress(c *command.Ctx, g *store.StreamGroup) {
	c.Out.BulkString("entries-read")
	replyIntOrNull(c, g.Read, g.Read != store.ReadUnknown)
	lag, known := g.Lag()
	c.Out.BulkString("lag")
	replyIntOrNull(c, lag, known)
}

// xinfoStream implements XINFO STREAM.
func xinfoStream(c *command.Ctx) {
	s := infoStream(c)
	if s == nil {
		return
	}
	count, full := int64(10), len(c.Args) > 3
	if full {
		n := len(c.Args)
		if n != 4 && n != 6 || !command.IsWord(c.Args[3], "full") || n == 6 && !command.IsWord(c.Args[4], "count") {
			command.ReplySubcommandSyntax(c)
			return
		}
		if n == 6 {
			var ok bool
			if count, ok = command.IntArg(c, 5); !ok {
				return
			}
			if count < 0 {
				count = 10
			}
		}
	}
	fields, extended := 10, showsExtendedInfo(c, s)
	if full {
		fields = 9
	}
	if extended {
		fields += idmpInfoFields
	}
	c.Out.Map(fields)
	writeName(c, "length").Int(int64(s.Len()))
	writeName(c, "radix-tree-keys").Int(int64(s.Nodes()))
	writeName(c, "radix-tree-nodes").Int(int64(s.RadixNodes()))
	c.Out.BulkString("last-generated-id")
	writeID(c, s.LastID())
	c.Out.BulkString("max-deleted-entry-id")
	writeID(c, s.MaxDeletedID())
	writeName(c, "entries-added").Int(int64(s.Added()))
	c.Out.BulkString("recorded-first-entry-id")
	writeID(c, s.FirstID())
	if extended {
		replyIdmpInfo(c, s)
	}
	if full {
		c.Out.BulkString("entries")
		replyEntries(c, s, store.StreamID{}, store.MaxStreamID, count, false)
		groupsInFull(c, s, count, extended)
		return
	}
	writeName(c, "groups").Int(int64(len(s.Groups())))
	for _, end := range []struct {
		name string
		rev  bool
	}{{"first-entry", false}, {"last-entry", true}} {
		c.Out.BulkString(end.name)
		if it := s.Iter(store.StreamID{}, store.MaxStreamID, end.rev); it.Next() {
			replyEntry(c, &it)
		} else {
			c.Out.Null()
		}
	}
}

// showsExtendedInfo reports whether XINFO STREAM includes the fields of Redis 8.6 and 8.8. They stand in the middle of
// the reply, which breaks scripts and programs that read it by position, and older go-redis fails on any unknown field.
// So they appear only if they have something to tell, or if the client's library is known to take them.
func showsExtendedInfo(c *command.Ctx, s *store.Stream) bool {
	return c.ExtendedInfo && !c.InScript() || s.UsesIdmp() || s.HasNacked()
}

const idmpInfoFields = 6

func replyIdmpInfo(c *command.Ctx, s *store.Stream) {
	h := s.Idmp()
	producers, iids := s.TrackedIIDs(c.Now)
	writeName(c, "idmp-duration").Int(h.Seconds)
	writeName(c, "idmp-maxsize").Int(h.Size)
	writeName(c, "pids-tracked").Int(int64(producers))
	writeName(c, "iids-tracked").Int(int64(iids))
	writeName(c, "iids-added").Int(int64(h.Added))
	writeName(c, "iids-duplicates").Int(int64(h.Duplicates))
}

// groupsInFull writes the groups for XINFO STREAM FULL, with up to count pending entries each (0 for all).
func groupsInFull(c *command.Ctx, s *store.Stream, count int64, extended bool) {
	c.Out.BulkString("groups")
	c.Out.Array(len(s.Groups()))
	for _, g := range s.Groups() {
		if extended {
			c.Out.Map(8)
		} else {
			c.Out.Map(7)
		}
		writeName(c, "name").BulkString(g.Name)
		c.Out.BulkString("last-delivered-id")
		writeID(c, g.Last)
		replyGroupProgress(c, g)
		writeName(c, "pel-count").Int(int64(g.Pending()))
		if extended {
			writeName(c, "nacked-count").Int(int64(g.Nacked()))
		}
		c.Out.BulkString("pending")
		pendingInFull(c, g, nil, count)
		writeName(c, "consumers").Array(len(g.Consumers()))
		for _, consumer := range g.Consumers() {
			c.Out.Map(5)
			writeName(c, "name").BulkString(consumer.Name)
			writeName(c, "seen-time").Int(consumer.Seen)
			writeName(c, "active-time").Int(consumer.Active)
			writeName(c, "pel-count").Int(int64(consumer.Pending()))
			c.Out.BulkString("pending")
			pendingInFull(c, g, consumer, count)
		}
	}
}

// pendingInFull writes the pending entries of a group, or of one consumer if of is set.
func pendingInFull(c *command.Ctx, g *store.StreamGroup, of *store.StreamConsumer, count int64) {
	at, n := len(c.Out.B), 0
	p, found := g.NextPending(store.StreamID{}, of)
	for ; found && (count == 0 || int64(n) < count); n++ {
		if of == nil {
			c.Out.Array(4)
		} else {
			c.Out.Array(3)
		}
		writeID(c, p.ID)
		if of == nil {
			c.Out.BulkString(p.ConsumerName())
		}
		c.Out.Int(p.Time)
		c.Out.Int(p.Count)
		var next store.StreamID
		if next, found = p.ID.Next(); found {
			p, found = g.NextPending(next, of)
		}
	}
	c.Out.InsertArray(at, n)
}
