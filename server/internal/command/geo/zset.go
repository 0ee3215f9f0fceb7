package geo

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A geo index is a sorted set whose scores are geohashes.

func scoreOf(it store.Item, member []byte) (float64, bool) {
	if !it.Exists() {
		return 0, false
	}
	scores := store.ScoresOf(it)
	return scores.Score(member)
}

// addPoints assigns scores to every third argument, starting at first. ok is false after an error reply.
func addPoints(c *command.Ctx, scores []float64, first int, mode store.AddMode) (added, updated int64, ok bool) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeZset) {
		return 0, 0, false
	}
	z := c.KS.OpenZset(r, it, c.Now)
	for i, score := range scores {
		switch _, result := z.Add(c.Args[first+3*i], score, mode); result {
		case store.AddNew:
			added++
		case store.AddUpdated:
			updated++
		}
	}
	if added+updated > 0 {
		command.MarkChanged(c)
		command.NotifyWrite(c, store.EventZset, "zadd", r, it)
	}
	return added, updated, true
}

// storeScores overwrites the key with the results, or deletes it if there are none.
func storeScores(c *command.Ctx, r store.Ref, f *searchResults) {
	it := c.LookupWrite(r)
	command.NotifyStore(c, c.Row, r, it, len(f.list) == 0)
	if len(f.list) == 0 {
		if it.Exists() {
			c.Del(r, it)
		}
		return
	}
	members := make([]store.Scored, len(f.list))
	for i := range f.list {
		members[i] = store.Scored{Member: f.list[i].member, Score: f.list[i].score}
	}
	command.EmitValue(c, r, c.KS.StoreScored(r, it, members, false, 0, c.Now))
}
