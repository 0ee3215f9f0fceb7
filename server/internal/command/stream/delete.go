package stream

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errDeleteNumIDs   = "ERR Number of IDs must be a positive integer"
	errDeleteMismatch = "ERR The `numids` parameter must match the number of arguments"
	errDeleteNoIDs    = "ERR IDS option is required"
)

// What XDELEX and XACKDEL reply for each ID.
const (
	entryNotFound   = -1
	entryDeleted    = 1
	entryReferenced = 2
)

var refPolicyNames = [...]string{store.KeepRefs: "keepref", store.DeleteRefs: "delref", store.OnlyAcked: "acked"}

// parseRefPolicy parses KEEPREF, DELREF or ACKED.
func parseRefPolicy(arg []byte) (policy store.RefPolicy, ok bool) {
	for i, name := range refPolicyNames {
		if command.IsWord(arg, name) {
			return store.RefPolicy(i), true
		}
	}
	return store.KeepRefs, false
}

func isRefPolicy(arg []byte) bool {
	_, ok := parseRefPolicy(arg)
	return ok
}

// parseDeleteArgs parses the options of XDELEX and XACKDEL from argument i on. It returns no IDs after an error reply.
func parseDeleteArgs(c *command.Ctx, i int) (policy store.RefPolicy, ids [][]byte) {
	for hasPolicy := false; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case !hasPolicy && isRefPolicy(arg):
			policy, hasPolicy = parseRefPolicy(arg)
		case command.IsWord(arg, "ids") && i+1 < len(c.Args):
			if ids = countedIDs(c, i+1, errDeleteNumIDs, errDeleteMismatch); ids == nil {
				return policy, nil
			}
			i += 1 + len(ids)
		default:
			c.Out.Error(resp.ErrSyntax)
			return policy, nil
		}
	}
	if ids == nil {
		c.Out.Error(errDeleteNoIDs)
	}
	return policy, ids
}

// xdelex implements XDELEX.
func xdelex(c *command.Ctx) {
	if s, _, ok := streamToChange(c); ok {
		deleteEntries(c, s, nil, 2)
	}
}

// xackdel implements XACKDEL.
func xackdel(c *command.Ctx) {
	it := lookupWriteNotifyMiss(c, c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeStream) {
		return
	}
	if s := asStream(it); s != nil && s.Group(c.Args[2]) != nil {
		deleteEntries(c, s, s.Group(c.Args[2]), 3)
	} else {
		deleteEntries(c, nil, nil, 3)
	}
}

// deleteEntries deletes the entries that the options name. With a group, it deletes only those that it can acknowledge
// there. Without a stream, it finds none.
func deleteEntries(c *command.Ctx, s *store.Stream, g *store.StreamGroup, optionsAt int) {
	policy, texts := parseDeleteArgs(c, optionsAt)
	if texts == nil {
		return
	}
	if s == nil {
		c.Out.Array(len(texts))
		for range texts {
			c.Out.Int(entryNotFound)
		}
		return
	}
	ids, ok := parseIDs(c, texts)
	if !ok {
		return
	}
	length, pending := s.Len(), pendingInAllGroups(s)
	c.Out.Array(len(ids))
	for _, id := range ids {
		switch {
		case g != nil && !g.Ack(id):
			c.Out.Int(entryNotFound)
		case !s.Unreference(id, policy):
			c.Out.Int(entryReferenced)
		case s.Delete(id), g != nil:
			c.Out.Int(entryDeleted)
		default:
			c.Out.Int(entryNotFound)
		}
	}
	if s.Len() < length || pendingInAllGroups(s) < pending {
		s.SyncUsage(c.Ref(1))
		command.MarkChanged(c)
	}
	if s.Len() < length {
		command.Notify(c, store.EventStream, "xdel", c.Ref(1))
	}
}

func pendingInAllGroups(s *store.Stream) (n int) {
	for _, g := range s.Groups() {
		n += g.Pending()
	}
	return n
}

// xdel implements XDEL.
func xdel(c *command.Ctx) {
	s, r, ok := streamToChange(c)
	if !ok {
		return
	}
	if s == nil {
		c.Out.Int(0)
		return
	}
	ids, ok := parseIDs(c, c.Args[2:])
	if !ok {
		return
	}
	n := 0
	for _, id := range ids {
		if s.Delete(id) {
			n++
		}
	}
	if n > 0 {
		s.SyncUsage(r)
		command.MarkChanged(c)
		command.Notify(c, store.EventStream, "xdel", r)
	}
	c.Out.Int(int64(n))
}
