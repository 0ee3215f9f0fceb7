package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// A geo index is a sorted set whose scores are geohashes.

func geoScoreOf(it store.Item, member []byte) (float64, bool) {
	if !it.Exists() {
		return 0, false
	}
	scores := store.ScoresOf(it)
	return scores.Score(member)
}

// addPoints assigns scores to every third argument, starting at first. ok is false after an error reply.
func addPoints(c *Ctx, scores []float64, first int, mode store.AddMode) (added, updated int64, ok bool) {
	r := c.ref(1)
	it := c.lookupWrite(r)
	if wrongType(c, it, store.TypeZset) {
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
		markChanged(c)
		notifyWrite(c, store.EventZset, "zadd", r, it)
	}
	return added, updated, true
}

// storeScores overwrites the key with the results, or deletes it if there are none.
func storeScores(c *Ctx, r store.Ref, f *geoResults) {
	it := c.lookupWrite(r)
	notifyStore(c, c.Row, r, it, len(f.list) == 0)
	if len(f.list) == 0 {
		if it.Exists() {
			c.del(r, it)
		}
		return
	}
	members := make([]store.Scored, len(f.list))
	for i := range f.list {
		members[i] = store.Scored{Member: f.member(i), Score: f.list[i].score}
	}
	emitValue(c, r, c.KS.StoreScored(r, it, members, false, 0, c.Now))
}
