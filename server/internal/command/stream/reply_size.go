package stream

import (
	"cmp"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The replies of writes to streams, as RejectReply needs them.

// streamExpansion is how much longer than its stream a reply is presumed to be at most. Streams store fields only once.
const streamExpansion = 8

// entriesBytes returns about how many bytes the reply has for up to count entries from lo to hi.
func entriesBytes(s *store.Stream, lo, hi store.StreamID, count int64) (bytes int) {
	for it := s.Iter(lo, hi, false); count > 0 && it.Next(); count-- {
		bytes += command.ElementFraming
		for range it.Fields() {
			field, value := it.Pair()
			bytes += command.ReplyBytes(field) + command.ReplyBytes(value)
		}
	}
	return bytes
}

// rejectDeliveries is RejectReply for XREADGROUP, whose streams and groups must exist.
func rejectDeliveries(c *command.Ctx, o *readArgs, ids []store.StreamID) bool {
	return command.RejectReply(c, streamExpansion*command.KeyBytes(c, o.keyAt, o.keyAt+o.keys), func() (bytes int) {
		for i, id := range ids {
			bytes += deliveryBytes(c, o, asStream(c.KS.Lookup(c.Ref(o.keyAt+i), c.Now, store.Expired)), id)
		}
		return bytes
	})
}

// deliveryBytes returns the size of what serveGroup would write.
func deliveryBytes(c *command.Ctx, o *readArgs, s *store.Stream, after store.StreamID) (bytes int) {
	g, left := s.Group(o.group), cmp.Or(o.count, math.MaxInt64)
	if after == store.MaxStreamID {
		for _, p := range idleEntries(c, g, o) {
			bytes, left = bytes+entriesBytes(s, p.ID, p.ID, 1), left-1
		}
		from, _ := g.Last.Next()
		return bytes + entriesBytes(s, from, store.MaxStreamID, left)
	}
	for of := g.Consumer(o.consumer); of != nil && left > 0; left-- {
		from, more := after.Next()
		p, found := g.NextPending(from, of)
		if !more || !found {
			break
		}
		bytes, after = bytes+entriesBytes(s, p.ID, p.ID, 1), p.ID
	}
	return bytes
}

// rejectClaim is RejectReply for XCLAIM.
func rejectClaim(c *command.Ctx, s *store.Stream, g *store.StreamGroup, o *claimArgs) bool {
	return command.RejectReply(c, streamExpansion*s.Size()*len(o.ids), func() (bytes int) {
		taken, staysIdle := map[store.StreamID]bool{}, c.Now-o.time >= o.minIdle
		for _, id := range o.ids {
			if p, pending := g.PendingOf(id); o.takes(p, pending, c.Now) && (staysIdle || !taken[id]) {
				bytes, taken[id] = bytes+entriesBytes(s, id, id, 1), true
			}
		}
		return bytes
	})
}

// rejectAutoclaim is RejectReply for XAUTOCLAIM.
func rejectAutoclaim(c *command.Ctx, s *store.Stream, g *store.StreamGroup, from store.StreamID, minIdle, count int64, justid bool) bool {
	const idBytes = 24 // as a bulk string, with a time of today
	return command.RejectReply(c, streamExpansion*s.Size(), func() (bytes int) {
		for attempts, more := count*claimAttempts, true; more && attempts > 0 && count > 0; attempts-- {
			p, found := g.NextPending(from, nil)
			if !found {
				break
			}
			switch from, more = p.ID.Next(); {
			case !p.IdleFor(minIdle, c.Now):
			case justid:
				bytes, count = bytes+idBytes, count-1
			default:
				bytes, count = bytes+entriesBytes(s, p.ID, p.ID, 1), count-1
			}
		}
		return bytes
	})
}

// rejectRepeatedClaims rejects an XCLAIM that repeats long entries too often. Call it before any change.
func rejectRepeatedClaims(c *command.Ctx, s *store.Stream, ids []store.StreamID) bool {
	if s.Size() <= c.Table.Limits.LongReply/max(1, len(ids)) { // no entry is larger than the stream
		return false
	}
	seen, left := make(map[store.StreamID]struct{}, len(ids)), c.Table.Limits.LongReply
	for _, id := range ids {
		if _, again := seen[id]; !again {
			seen[id] = struct{}{}
			continue
		}
		for it := s.Iter(id, id, false); it.Next(); {
			for range it.Fields() {
				field, val := it.Pair()
				left -= len(field.Str) + len(val.Str)
			}
		}
		if left < 0 {
			c.Out.Error(command.ErrTooManyRepeats)
			return true
		}
	}
	return false
}

// rejectRepeatedHistories rejects an XREADGROUP that scans the same pending entries too often, estimating their size by
// that of the stream. Call it before any change.
func rejectRepeatedHistories(c *command.Ctx, o *readArgs, ids []store.StreamID, guard *command.RepeatGuard) bool {
	var names [][]byte
	for i, id := range ids {
		if id != store.MaxStreamID || o.claims {
			names = append(names, c.Args[o.keyAt+i])
		}
	}
	return len(names) > 1 && guard.Reject(&c.Out, names, func(key []byte) int {
		if s := asStream(c.KS.Lookup(c.KS.Ref(c.SlotOf(key), c.DB, key), c.Now, store.Expired)); s != nil {
			return s.Size()
		}
		return 0
	})
}
