package set

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// setToChange opens the set in argument i for writing, or replies with WRONGTYPE. A missing key is an empty set.
func setToChange(c *command.Ctx, i int) (s store.Set, r store.Ref, ok bool) {
	r = c.Ref(i)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeSet) {
		return s, r, false
	}
	return c.KS.OpenSet(r, it, c.Now), r, true
}

// setToRead is setToChange for reading.
func setToRead(c *command.Ctx, i int) (m store.Members, ok bool) {
	it := c.LookupRead(c.Ref(i))
	if command.RejectWrongType(c, it, store.TypeSet) {
		return m, false
	}
	return store.MembersOf(it), true
}

// sadd implements SADD.
func sadd(c *command.Ctx) {
	s, r, ok := setToChange(c, 1)
	if !ok {
		return
	}
	was := s.Item()
	if s.Expect(len(c.Args) - 2) {
		command.MarkChanged(c)
	}
	s.Reserve(c.Args[2:])
	added := int64(0)
	for _, member := range c.Args[2:] {
		if s.Add(member) {
			added++
		}
	}
	if added > 0 {
		command.MarkChanged(c)
		command.NotifyWrite(c, store.EventSet, "sadd", r, was)
	}
	c.Out.Int(added)
}

// srem implements SREM.
func srem(c *command.Ctx) {
	s, r, ok := setToChange(c, 1)
	if !ok {
		return
	}
	size, removed := int64(s.Len()), int64(0)
	for _, member := range c.Args[2:] {
		if !s.Remove(member) {
			continue
		}
		command.MarkChanged(c)
		if removed++; s.Len() == 0 {
			c.KS.Delete(r, s.Item())
			break
		}
	}
	if removed > 0 {
		command.NotifyRemoval(c, store.EventSet, "srem", r, removed == size)
	}
	c.Out.Int(removed)
}

// sismember implements SISMEMBER.
func sismember(c *command.Ctx) {
	if m, ok := setToRead(c, 1); ok {
		replyIsMember(c, &m, c.Args[2])
	}
}

func replyIsMember(c *command.Ctx, m *store.Members, member []byte) {
	if m.Has(member) {
		c.Out.Int(1)
		return
	}
	c.Out.Int(0)
}

// smismember implements SMISMEMBER.
func smismember(c *command.Ctx) {
	m, ok := setToRead(c, 1)
	if !ok {
		return
	}
	c.Out.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		replyIsMember(c, &m, member)
	}
}

// smembers implements SMEMBERS.
func smembers(c *command.Ctx) {
	if m, ok := setToRead(c, 1); ok && !replyIncrementally(c, m.Len()) {
		replySet(c, &m)
	}
}

func replySet(c *command.Ctx, m *store.Members) {
	c.Out.Set(m.Len())
	m.Each(func(e store.Element) bool {
		c.ReplyElement(e)
		return true
	})
}

// scard implements SCARD.
func scard(c *command.Ctx) {
	if m, ok := setToRead(c, 1); ok {
		c.Out.Int(int64(m.Len()))
	}
}

var (
	saddName = []byte("SADD")
	sremName = []byte("SREM")
)

// smove implements SMOVE.
func smove(c *command.Ctx) {
	from, to := c.Ref(1), c.Ref(2)
	it := c.LookupWrite(from)
	if !it.Exists() {
		c.LookupWrite(to) // expires the destination if it is due
		c.Out.Int(0)
		return
	}
	same := string(from.Key()) == string(to.Key())
	if command.RejectWrongType(c, it, store.TypeSet) || !same && command.RejectWrongType(c, c.LookupWrite(to), store.TypeSet) {
		return
	}
	member := c.Args[3]
	s := c.KS.OpenSet(from, it, c.Now)
	if same {
		replyIsMember(c, &s.Members, member)
		return
	}
	if !s.Remove(member) {
		c.Out.Int(0)
		return
	}
	command.NotifyRemoval(c, store.EventSet, "srem", from, s.Len() == 0)
	if s.Len() == 0 {
		c.KS.Delete(from, s.Item())
	}
	c.Emit(from.Slot, from.DB, sremName, from.Key(), member)
	was := c.LookupWrite(to)
	d := c.KS.OpenSet(to, was, c.Now)
	if d.Add(member) {
		c.Emit(to.Slot, to.DB, saddName, to.Key(), member)
		command.NotifyWrite(c, store.EventSet, "sadd", to, was)
	}
	c.Out.Int(1)
}

// spop implements SPOP. Being random, it replicates as SREM, as DEL, or as the remaining set if that is small.
func spop(c *command.Ctx) {
	if len(c.Args) > 3 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	count := int64(1)
	if len(c.Args) == 3 {
		n, ok := store.ParseInt(c.Args[2])
		if !ok || n < 0 {
			c.Out.Error(command.ErrCountPositive)
			return
		}
		count = n
	}
	s, r, ok := setToChange(c, 1)
	size := s.Len()
	switch n := int(min(count, int64(size))); {
	case n == 0:
	case command.RestartSliced(c, n):
		return
	case n < min(size, command.OffloadThreshold) && !c.MayReturn(command.WithCopy(s.Item().Size())):
		popPicked(c, r, &s, n)
		return
	case rejectRandomMembers(c, &s, n):
		return
	}
	if size > 0 && count > 0 {
		command.NotifyRemoval(c, store.EventSet, "spop", r, count >= int64(size))
	}
	switch {
	case !ok:
	case len(c.Args) == 2 && size == 0:
		c.Out.Null()
	case len(c.Args) == 2 && size > 1:
		popMany(c, r, &s, 1)
	case len(c.Args) == 2:
		c.ReplyElement(c.KS.RandomMember(&s.Members))
		c.ReplicateByValue()
		c.Del(r, s.Item())
	case count == 0 || size == 0:
		c.Out.Set(0)
	case count >= int64(size):
		c.ReplicateByValue()
		c.Del(r, replySetInSlices(c, r, &s))
	default:
		c.Out.Set(int(count))
		command.InSlices(c, r, s.Item(), int(count), func(it store.Item, n int) {
			s := c.KS.OpenSet(r, it, c.Now)
			popMany(c, r, &s, n)
		})
	}
}

// rejectRandomMembers is RejectReply for n members that are not chosen yet, and so have the size of some others.
func rejectRandomMembers(c *command.Ctx, s *store.Set, n int) bool {
	return command.RejectReply(c, 2*(s.Item().Size()/s.Len()+command.ElementFraming)*n, func() (bytes int) {
		seen := 0
		s.Each(func(e store.Element) bool {
			bytes, seen = bytes+command.ReplyBytes(e), seen+1
			return seen < command.OffloadThreshold
		})
		if bytes = int(int64(bytes) * int64(n) / int64(seen)); n < s.Len() { // the effect names the members
			return command.WithCopy(bytes)
		}
		return bytes
	})
}

// popPicked is SPOP of some members of a set that is too large to return. It picks them before it removes any, because
// a single one may be too large too.
func popPicked(c *command.Ctx, r store.Ref, s *store.Set, n int) {
	picked, size := make([]store.Element, 0, n), 0
	c.KS.PickMembers(&s.Members, n, func(e store.Element) { picked, size = append(picked, e), size+command.ReplyBytes(e) })
	if command.RejectBytes(c, command.WithCopy(size)) {
		return
	}
	if len(c.Args) == 3 {
		c.Out.Set(n)
	}
	from := len(c.Out.B)
	for _, e := range picked {
		c.ReplyElement(e)
	}
	command.Notify(c, store.EventSet, "spop", r)
	c.ReplicateByValue()
	for rest := c.Out.B[from:]; len(rest) > 0; {
		part := rest
		for i := 0; i < command.MaxMembersPerEffect && len(rest) > 0; i++ {
			var member []byte
			member, rest = resp.CutReply(rest)
			s.Remove(command.BulkText(member))
		}
		emitPopped(c, r, part[:len(part)-len(rest)])
	}
}

// replySetInSlices replies with all members, and returns the set's current item.
func replySetInSlices(c *command.Ctx, r store.Ref, s *store.Set) store.Item {
	left := s.Len()
	if left < command.OffloadThreshold {
		replySet(c, &s.Members)
		return s.Item()
	}
	c.Out.Set(left)
	from, done := uint64(0), false
	return command.InSlices(c, r, s.Item(), left, func(it store.Item, n int) {
		m := store.MembersOf(it)
		left -= n
		for more := true; more && !done; more = left == 0 { // Scan's count is approximate
			from, done = m.Scan(from, n, c.ReplyElement)
		}
	})
}

// popMany pops count members, which must be fewer than the set has.
func popMany(c *command.Ctx, r store.Ref, s *store.Set, count int) {
	rebuilds := s.PopRebuilds(count)
	c.ReplicateByValue()
	for count > 0 {
		n := count
		if !rebuilds {
			n = min(n, command.MaxMembersPerEffect)
		}
		from := len(c.Out.B)
		s.Pop(n, c.ReplyElement)
		if count -= n; rebuilds {
			command.EmitValue(c, r, s.Item())
		} else if c.KS.HasSink() {
			emitPopped(c, r, c.Out.B[from:])
		}
	}
}

// emitPopped emits an SREM of the members in an encoded part of the reply.
func emitPopped(c *command.Ctx, r store.Ref, replies []byte) {
	scratch := command.ScratchOf[[][]byte](c, store.TypeSet)
	args := append((*scratch)[:0], sremName, r.Key())
	for len(replies) > 0 {
		n, _, _ := resp.ReplyLen(replies)
		member, _ := resp.ParseBulk(replies[:n])
		args = append(args, member)
		replies = replies[n:]
	}
	c.Emit(r.Slot, r.DB, args...)
	clear(args)
	*scratch = args[:0]
}

// srandmember implements SRANDMEMBER.
func srandmember(c *command.Ctx) {
	if len(c.Args) > 3 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	if len(c.Args) == 2 {
		if m, ok := setToRead(c, 1); ok && m.Len() == 0 {
			c.Out.Null()
		} else if ok {
			c.ReplyElement(c.KS.RandomMember(&m))
		}
		return
	}
	count, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	if count == math.MinInt64 {
		c.Out.Error(command.ErrCountRange)
		return
	}
	m, ok := setToRead(c, 1)
	switch size := m.Len(); {
	case !ok:
	case count == 0 || size == 0:
		c.Out.Array(0)
	case count < 0:
		randomRepeats(c, &m, -count)
	default:
		if n := int(min(count, int64(size))); !sampleIncrementally(c, n, size, false) {
			c.Out.Array(n)
			c.KS.PickMembers(&m, n, c.ReplyElement)
		}
	}
}

// randomRepeats replies with n random members, which may repeat.
func randomRepeats(c *command.Ctx, m *store.Members, n int64) {
	if n > command.MaxRandomCount {
		c.Out.Error(command.ErrCountRepeats)
		return
	}
	if sampleIncrementally(c, int(n), m.Len(), true) {
		return
	}
	command.BeginRandomReply(c)
	c.Out.Array(int(n))
	c.KS.RandomMembers(m, int(n), func(e store.Element) bool {
		c.ReplyElement(e)
		return command.RandomReplyFits(c)
	})
	command.EndRandomReply(c)
}
