package command

import (
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyForOffload tries to reserve a worker for a search of the key in argument i. If it returns true, it has copied the
// members of all cells that overlap the shape.
func (res *geoResults) copyForOffload(c *Ctx, q *geoQuery, i int) bool {
	scores := store.ScoresOf(q.it)
	if scores.Len() < offloadThreshold {
		return false
	}
	q.shape.Prepare()
	type run struct{ rank, n int }
	var runs []run
	total := 0
	q.shape.EachCell(func(cell geo.Cell) bool {
		from, to := cell.Scores()
		rank, n := scores.ByScore(&store.ScoreRange{Min: from, Max: to, BeforeMax: true})
		runs, total = append(runs, run{rank, n}), total+n
		return true
	})
	may := c.tryOffload
	if q.dest > 0 {
		may = c.tryOffloadWrite
	}
	if !may(total, i, i+1) {
		return false
	}
	res.list, res.members = make([]geoResult, 0, total), make([]byte, 0, q.it.Size())
	for _, r := range runs {
		for it := scores.Range(r.rank, r.n, false); ; {
			member, score, ok := it.Next()
			if !ok {
				break
			}
			start := len(res.members)
			res.members = member.Append(res.members)
			res.list = append(res.list, geoResult{start: start, end: len(res.members), score: score})
		}
	}
	return true
}

// filter drops the results outside the shape.
func (res *geoResults) filter(q *geoQuery) {
	n := 0
	for _, e := range res.list {
		e.point, e.seq = geo.Decode(e.score), n
		var inside bool
		if e.dist, inside = q.shape.Distance(e.point); inside {
			res.list[n] = e
			n++
		}
	}
	res.list = res.list[:n]
}

// offloadSearch finishes a search on a worker. q is passed by value, so that it does not escape on the inline path.
func offloadSearch(c *Ctx, q geoQuery, f *geoResults) {
	q.it = store.Item{}
	if q.dest > 0 {
		slot := c.ref(q.dest).Slot
		offloadWrite(c, func(c *Ctx) any {
			f.filter(&q)
			f.sort(&q)
			members := make([]store.Scored, len(f.list))
			for i := range f.list {
				members[i] = store.Scored{Member: f.member(i), Score: f.list[i].score}
				if q.storeDist {
					members[i].Score = f.list[i].dist / q.shape.Unit
				}
			}
			return buildZset(c, slot, members)
		})
		return
	}
	c.offload(func(c *Ctx) {
		f.filter(&q)
		f.sort(&q)
		writeGeoResults(c, &q, f)
	})
}
