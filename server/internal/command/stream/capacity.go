package stream

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Bounds for the size of a pending stream entry, assuming half-full chunks.
const (
	idleIndexBytes    = 64                   // in the group's idle index
	pendingEntryBytes = 128 + idleIndexBytes // also in the lists of its group and consumer
)

// readGroupCost is the ExtraBytes of XREADGROUP: one pending entry per new or claimed entry, up to COUNT.
func readGroupCost(c *command.Ctx, it store.Item) int {
	s := asStream(it)
	if s == nil || !slices.ContainsFunc(c.Args, func(arg []byte) bool { return string(command.TruncateAtNUL(arg)) == ">" }) {
		return 0 // the call only reads entries that are already pending
	}
	g := s.Group(GroupOf(c.Args))
	if g == nil {
		return 0 // the handler reports the missing group
	}
	most, entries, index := math.MaxInt, 0, 0
	if at := readOptionAt(c.Args, "count"); at > 0 {
		if n, ok := store.ParseInt(c.Args[at]); ok && n > 0 {
			most = int(min(n, math.MaxInt))
		}
	}
	if readOptionAt(c.Args, "noack") == 0 {
		entries = estimateEntries(s, g.Last, store.MaxStreamID, most)
	}
	if hasClaim(c.Args) {
		if entries += g.Pending(); !g.HasIdleIndex() {
			index = g.Pending() * idleIndexBytes
		}
	}
	return index + min(most, entries)*pendingEntryBytes
}

// pendingPerArgCost is the ExtraBytes of commands that can make each argument a pending entry.
func pendingPerArgCost(c *command.Ctx, _ store.Item) int { return len(c.Args) * pendingEntryBytes }

// autoclaimCost is the ExtraBytes of XAUTOCLAIM, which transfers up to COUNT pending entries.
func autoclaimCost(c *command.Ctx, it store.Item) int {
	s := asStream(it)
	if s == nil || s.Group(c.Args[2]) == nil {
		return 0
	}
	most := int64(autoclaimCount)
	for i := 6; i < len(c.Args)-1; i++ {
		if n, ok := store.ParseInt(c.Args[i+1]); ok && command.IsWord(c.Args[i], "count") {
			most = max(n, 0)
		}
	}
	return int(min(most, int64(s.Group(c.Args[2]).Pending()))) * pendingEntryBytes
}
