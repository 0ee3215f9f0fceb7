package list

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// listToRead opens the list in argument 1, or replies with WRONGTYPE. A missing key is an empty list.
func listToRead(c *command.Ctx) (l store.List, ok bool) {
	r := c.Ref(1)
	it := c.LookupRead(r)
	return c.KS.List(r, it, c.Now), !command.RejectWrongType(c, it, store.TypeList)
}

// listToChange opens the list in argument i for writing.
func listToChange(c *command.Ctx, i int) (r store.Ref, l store.List, ok bool) {
	r = c.Ref(i)
	it := c.LookupWrite(r)
	return r, c.KS.List(r, it, c.Now), !command.RejectWrongType(c, it, store.TypeList)
}

// replyElements writes n elements starting at index first, without an array header.
func replyElements(c *command.Ctx, l *store.List, first, n int) {
	l.Runs(first, n, func(p store.Packed, pos store.Pos, n int) {
		for range n {
			str, num, after := p.Take(pos)
			if str != nil {
				c.Out.Bulk(str)
			} else {
				c.Out.BulkInt(num)
			}
			pos = after
		}
	})
}

// listCut removes n existing elements from one end, and deletes an emptied key. It emits events, but no effect.
func listCut(c *command.Ctx, r store.Ref, l *store.List, left bool, n int) {
	command.NotifyRemoval(c, store.EventList, popEvent(left), r, n == l.Len())
	cutEnd(c, r, l, left, n)
}

// cutEnd is listCut without its events.
func cutEnd(c *command.Ctx, r store.Ref, l *store.List, left bool, n int) {
	if n == l.Len() {
		c.KS.Delete(r, l.Item())
		return
	}
	l.Cut(left, n)
	l.Shrink()
}

func lpush(c *command.Ctx)  { pushElements(c, true, false) }
func rpush(c *command.Ctx)  { pushElements(c, false, false) }
func lpushx(c *command.Ctx) { pushElements(c, true, true) }
func rpushx(c *command.Ctx) { pushElements(c, false, true) }

// pushElements implements LPUSH, RPUSH, LPUSHX and RPUSHX.
func pushElements(c *command.Ctx, left, ifExists bool) {
	r, l, ok := listToChange(c, 1)
	if !ok {
		return
	}
	if !l.Item().Exists() && ifExists {
		c.Out.Int(0)
		return
	}
	command.NotifyWrite(c, store.EventList, pushEvent(left), r, l.Item())
	l.Push(left, c.Args[2:]...)
	command.MarkChanged(c)
	c.Out.Int(int64(l.Len()))
}

func lpop(c *command.Ctx) { popElements(c, true) }
func rpop(c *command.Ctx) { popElements(c, false) }

// popElements implements LPOP and RPOP.
func popElements(c *command.Ctx, left bool) {
	if len(c.Args) > 3 {
		c.Out.Error("ERR wrong number of arguments for '" + c.Row.FullName() + "' command")
		return
	}
	count := int64(-1)
	if len(c.Args) == 3 {
		n, ok := store.ParseInt(c.Args[2])
		if !ok || n < 0 {
			c.Out.Error(command.ErrCountPositive)
			return
		}
		count = n
	}
	r, l, ok := listToChange(c, 1)
	switch {
	case !ok:
		return
	case !l.Item().Exists() && count >= 0:
		c.Out.NullArray()
		return
	case !l.Item().Exists():
		c.Out.Null()
		return
	case count == 0:
		c.Out.Array(0)
		return
	}
	if count < 0 {
		e := listEnd(&l, left)
		if command.RejectBytes(c, len(e.Str)) {
			return
		}
		if !c.Applying() { // a replica discards the reply
			c.ReplyElement(e)
		}
		listCut(c, r, &l, left, 1)
	} else {
		n := int(min(count, int64(l.Len())))
		if command.RestartSliced(c, n) || rejectListEnd(c, &l, left, n) {
			return
		}
		popListEnd(c, r, l.Item(), left, n)
	}
	command.MarkChanged(c)
}

func listEnd(l *store.List, left bool) store.Element {
	i := 0
	if !left {
		i = l.Len() - 1
	}
	e, _ := l.Index(i)
	return e
}

// rejectListEnd is RejectReply for the n elements at one end.
func rejectListEnd(c *command.Ctx, l *store.List, left bool, n int) bool {
	return command.RejectReply(c, l.Item().Size()+n*command.ElementFraming, func() (bytes int) {
		first := 0
		if !left {
			first = l.Len() - n
		}
		l.Scan(first, n, func(e store.Element) bool {
			bytes += command.ReplyBytes(e)
			return true
		})
		return bytes
	})
}

// popListEnd removes the n elements at one end, and replies with them, outermost first. Only the reply takes long.
func popListEnd(c *command.Ctx, r store.Ref, it store.Item, left bool, n int) {
	c.Out.Array(n)
	seen := 0
	it = command.InSlices(c, r, it, n, func(it store.Item, n int) {
		switch l := store.ListOf(it); {
		case c.Applying(): // a replica discards the reply
		case left:
			replyElements(c, &l, seen, n)
		default:
			l.ScanBack(l.Len()-1-seen, n, func(e store.Element) bool {
				c.ReplyElement(e)
				return true
			})
		}
		seen += n
	})
	l := c.KS.List(r, it, c.Now)
	listCut(c, r, &l, left, n)
}

func linsert(c *command.Ctx) {
	before := command.IsWord(c.Args[2], "before")
	if !before && !command.IsWord(c.Args[2], "after") {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	r, l, ok := listToChange(c, 1)
	switch {
	case !ok:
	case !l.Item().Exists():
		c.Out.Int(0)
	case !l.Insert(before, c.Args[3], c.Args[4]):
		c.Out.Int(-1)
	default:
		command.MarkChanged(c)
		command.Notify(c, store.EventList, "linsert", r)
		c.Out.Int(int64(l.Len()))
	}
}

func lset(c *command.Ctx) {
	r, l, ok := listToChange(c, 1)
	if !ok {
		return
	}
	if !l.Item().Exists() {
		c.Out.Error(resp.ErrNoSuchKey)
		return
	}
	index, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	n := int64(l.Len())
	if index < 0 {
		index += n
	}
	if index < 0 || index >= n {
		c.Out.Error("ERR index out of range")
		return
	}
	l.Set(int(index), c.Args[3])
	l.Shrink()
	command.MarkChanged(c)
	command.Notify(c, store.EventList, "lset", r)
	c.Out.OK()
}

func ltrim(c *command.Ctx) {
	start, end, ok := command.RangeArgs(c, 2)
	if !ok {
		return
	}
	r, l, ok := listToChange(c, 1)
	if !ok {
		return
	}
	if !l.Item().Exists() {
		c.Out.OK()
		return
	}
	first, n := clampRange(start, end, l.Len())
	command.NotifyRemoval(c, store.EventList, "ltrim", r, n == 0)
	switch size := l.Len(); {
	case n == 0:
		c.KS.Delete(r, l.Item())
		command.MarkChanged(c)
	case n < size:
		l.Cut(true, first)
		l.Cut(false, size-first-n)
		l.Shrink()
		command.MarkChanged(c)
	}
	c.Out.OK()
}

// clampRange converts inclusive, possibly negative indexes to an offset and a count within size elements.
func clampRange(start, end int64, size int) (first, n int) {
	start = command.FromStart(start, int64(size))
	if end < 0 {
		end += int64(size)
	}
	end = min(end, int64(size)-1)
	if start > end {
		return 0, 0
	}
	return int(start), int(end - start + 1)
}

// sideArg parses LEFT or RIGHT, or replies with an error.
func sideArg(c *command.Ctx, i int) (left, ok bool) { return command.EitherArg(c, i, "left", "right") }

func lmove(c *command.Ctx) {
	from, ok := sideArg(c, 3)
	if !ok {
		return
	}
	if to, ok := sideArg(c, 4); ok && !moveElement(c, from, to) {
		c.Out.Null()
	}
}

func rpoplpush(c *command.Ctx) {
	if !moveElement(c, false, true) {
		c.Out.Null()
	}
}

// moveElement moves an element from the list in argument 1 to the list in argument 2, and replies with it or an error.
// If the source is missing, it returns false without replying.
func moveElement(c *command.Ctx, fromLeft, toLeft bool) bool {
	r, l, ok := listToChange(c, 1)
	if !ok {
		return true
	}
	if !l.Item().Exists() {
		return false
	}
	to := c.Ref(2)
	was := c.LookupWrite(to)
	if command.RejectWrongType(c, was, store.TypeList) {
		return true
	}
	at, e := len(c.Out.B), listEnd(&l, fromLeft)
	if command.RejectBytes(c, command.WithCopy(len(e.Str))) {
		return true
	}
	c.ReplyElement(e)
	stays := l.Len() == 1 && bytes.Equal(c.Args[1], c.Args[2])
	command.NotifyWrite(c, store.EventList, pushEvent(toLeft), to, was)
	command.NotifyRemoval(c, store.EventList, popEvent(fromLeft), r, l.Len() == 1 && !stays)
	if stays {
		return true
	}
	elem := command.BulkText(c.Out.B[at:])
	cutEnd(c, r, &l, fromLeft, 1)
	c.Emit(r.Slot, r.DB, popName(fromLeft), r.Key())
	dst := c.KS.List(to, c.LookupWrite(to), c.Now)            // the pop may have changed the same list
	pushed := command.ScratchOf[[1][]byte](c, store.TypeList) // saves an allocation
	pushed[0] = elem
	dst.Push(toLeft, pushed[:]...)
	pushed[0] = nil
	c.Emit(to.Slot, to.DB, pushName(toLeft), to.Key(), elem)
	return true
}

var (
	lpopName  = []byte("LPOP")
	rpopName  = []byte("RPOP")
	lpushName = []byte("LPUSH")
	rpushName = []byte("RPUSH")
)

func popName(left bool) []byte {
	if left {
		return lpopName
	}
	return rpopName
}

func pushName(left bool) []byte {
	if left {
		return lpushName
	}
	return rpushName
}

func popEvent(left bool) string {
	if left {
		return "lpop"
	}
	return "rpop"
}

func pushEvent(left bool) string {
	if left {
		return "lpush"
	}
	return "rpush"
}
