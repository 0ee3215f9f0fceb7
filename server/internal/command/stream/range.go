package stream

import (
	"math"
	"sort"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// xlen implements XLEN.
func xlen(c *command.Ctx) {
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeStream) {
		return
	}
	n := 0
	if s := asStream(it); s != nil {
		n = s.Len()
	}
	c.Out.Int(int64(n))
}

// xrange implements XRANGE.
func xrange(c *command.Ctx) { replyRange(c, 2, 3, false) }

// xrevrange implements XREVRANGE.
func xrevrange(c *command.Ctx) { replyRange(c, 3, 2, true) }

// replyRange replies with the entries between the IDs in arguments loAt and hiAt.
func replyRange(c *command.Ctx, loAt, hiAt int, rev bool) {
	lo, ok := startArg(c, loAt)
	if !ok {
		return
	}
	hi, ok := endArg(c, hiAt)
	if !ok {
		return
	}
	count := int64(-1)
	for i := 4; i < len(c.Args); i += 2 {
		if !command.IsWord(c.Args[i], "count") || i == len(c.Args)-1 {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		if count, ok = command.IntArg(c, i+1); !ok {
			return
		}
		count = max(count, 0)
	}
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeStream) {
		return
	}
	s := asStream(it)
	switch {
	case s == nil:
		c.Out.Array(0)
	case count == 0:
		c.Out.NullArray()
	case !replyIncrementally(c, s, lo, hi, max(count, 0), rev):
		replyEntries(c, s, lo, hi, max(count, 0), rev)
	}
}

// replyIncrementally tries to start an incremental reply of up to count entries (0 = all) from lo to hi.
func replyIncrementally(c *command.Ctx, s *store.Stream, lo, hi store.StreamID, count int64, rev bool) bool {
	if s.Len() < command.OffloadThreshold || count > 0 && count < command.OffloadThreshold {
		return false
	}
	most := estimateEntries(s, lo, hi, math.MaxInt)
	if count > 0 {
		most = int(min(int64(most), count))
	}
	if most < command.OffloadThreshold {
		return false
	}
	n, from, to := 0, lo, hi
	return command.ReplyIncrementally(c, most, s.Len(), func(c *command.Ctx, it store.Item) (done bool) {
		entries := asStream(it).Iter(from, to, rev)
		for some := 0; some < command.StepElements && !done; some++ {
			if done = !entries.Next(); !done {
				replyEntry(c, &entries)
				n++
				done = int64(n) == count
			}
		}
		more := false
		switch {
		case done:
		case rev:
			to, more = entries.ID().Prev()
		default:
			from, more = entries.ID().Next()
		}
		if !more {
			c.Out.InsertArray(0, n)
		}
		return !more
	})
}

// estimateEntries counts the entries of the stream nodes that overlap lo..hi, which overestimates by about a hundred.
// It stops at limit.
func estimateEntries(s *store.Stream, lo, hi store.StreamID, limit int) (n int) {
	first := sort.Search(s.Nodes(), func(i int) bool {
		id, _ := s.Node(i)
		return lo.Less(id)
	})
	for i := max(0, first-1); i < s.Nodes() && n < limit; i++ {
		if id, _ := s.Node(i); hi.Less(id) {
			break
		}
		n += s.NodeLive(i)
	}
	return n
}
