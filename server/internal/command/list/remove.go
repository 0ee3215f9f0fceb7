package list

import (
	"bytes"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// A long LREM works in slices. The count in a slice's effect has the form "count@skip", which tells a replica that the
// first skip elements do not match. Otherwise it would scan them again for every slice.

// longScan is the length of a list that takes a few milliseconds to search.
const longScan = 4 * command.OffloadThreshold

var lremName, skipMark = []byte("LREM"), []byte(command.SkipHintMark)

func lrem(c *command.Ctx) {
	text, hint := c.Args[2], []byte(nil)
	if c.Applying() {
		text, hint, _ = bytes.Cut(text, skipMark)
	}
	count, ok := store.ParseInt(text)
	if !ok {
		c.Out.Error(resp.ErrNotInteger)
		return
	}
	r, l, ok := listToChange(c, 1)
	if !ok {
		return
	}
	var removed int
	back, most := count < 0, int(max(count, -count))
	if most <= 0 { // 0, or MinInt64, whose negation overflows
		most = math.MaxInt
	}
	needsSlices := l.Len() >= longScan && maySendSkipHints(c) && !endsEarly(&l, back, most, c.Args[3])
	switch {
	case !needsSlices:
		skip, _ := store.ParseInt(hint)
		if removed = l.RemoveAfter(int(skip), int(count), c.Args[3]); removed > 0 {
			command.MarkChanged(c)
			tidyList(c, r, &l)
		}
	case command.RestartSliced(c, l.Len()):
		return
	default:
		removed = removeInSlices(c, r, &l, back, most)
	}
	if removed > 0 && c.KS.Events() != nil {
		command.NotifyRemoval(c, store.EventList, "lrem", r, !c.KS.Lookup(r, c.Now, store.Expired).Exists())
	}
	c.Out.Int(int64(removed))
}

// tidyList deletes or shrinks a list after a removal.
func tidyList(c *command.Ctx, r store.Ref, l *store.List) {
	if l.Len() == 0 {
		c.KS.Delete(r, l.Item())
	} else {
		l.Shrink()
	}
}

// maySendSkipHints reports whether this node is the primary, and its replicas understand the effect of a slice.
func maySendSkipHints(c *command.Ctx) bool {
	return !c.Applying() && c.SkipHints != nil && c.SkipHints()
}

// endsEarly reports whether an LREM finds all the matches that it may remove near the end at which it starts.
func endsEarly(l *store.List, back bool, most int, element []byte) bool {
	return countMatches(l, back, 0, command.OffloadThreshold, most, element) == most
}

// countMatches counts up to most occurrences of elem among n elements, which begin skip elements from an end.
func countMatches(l *store.List, back bool, skip, n, most int, elem []byte) (found int) {
	count := func(e store.Element) bool {
		if e.Is(elem) {
			found++
		}
		return found < most
	}
	switch {
	case most == 0:
	case back:
		l.ScanBack(l.Len()-1-skip, n, count)
	default:
		l.Scan(skip, n, count)
	}
	return found
}

func removeInSlices(c *command.Ctx, r store.Ref, all *store.List, back bool, most int) (removed int) {
	skip, elem := 0, c.Args[3]
	command.InSlices(c, r, all.Item(), all.Len(), func(it store.Item, n int) {
		l := c.KS.List(r, it, c.Now)
		found := countMatches(&l, back, skip, n, most-removed, elem)
		if count := found; found > 0 {
			if back {
				count = -count
			}
			removed += l.RemoveAfter(skip, count, elem)
			tidyList(c, r, &l)
			c.ReplicateAs(r.Slot, r.DB, lremName, r.Key(), fmt.Appendf(nil, "%d%s%d", count, skipMark, skip), elem)
		}
		skip += n - found
	})
	return removed
}
