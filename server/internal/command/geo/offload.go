package geo

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/zset"
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The work of a polygon search is the product of its candidates and its edge tests per candidate. In a script or a
// local transaction, that work runs under the key's latch, so it has a limit.
const (
	freeEdgeTests       = 512     // per candidate: always allowed, because the search stays linear
	maxEdgeTests        = 1 << 26 // per search: a few hundred milliseconds of work
	edgeTestsPerElement = 32      // cost about as much CPU time as one element

	errPolygonWork = "ERR the polygon is too complex for the number of members near it; simplify or split it"
)

// intricate reports whether edge tests can dominate the search.
func (q *query) intricate() bool { return q.shape.Cost() > freeEdgeTests }

// rejectExcessiveWork replies with an error and returns true if the search exceeds both limits.
func (q *query) rejectExcessiveWork(c *command.Ctx) bool {
	if !q.intricate() {
		return false
	}
	if _, total := q.candidates(); total <= maxEdgeTests/q.shape.Cost() {
		return false
	}
	c.Out.Error(errPolygonWork)
	return true
}

// rankRun is n consecutive members of a sorted set.
type rankRun struct{ rank, n int }

// candidates returns the members of all cells that overlap the shape, and their number.
func (q *query) candidates() (runs []rankRun, total int) {
	scores := store.ScoresOf(q.it)
	q.shape.EachCell(func(cell geo.Cell) bool {
		from, to := cell.Scores()
		rank, n := scores.ByScore(&store.ScoreRange{Min: from, Max: to, BeforeMax: true})
		runs, total = append(runs, rankRun{rank, n}), total+n
		return true
	})
	return runs, total
}

// copyForOffload tries to reserve a worker for a search of the key in argument i. If it returns true, it has copied the
// candidates.
func (res *searchResults) copyForOffload(c *command.Ctx, q *query, i int) bool {
	scores, weight := store.ScoresOf(q.it), 1+q.shape.Cost()/edgeTestsPerElement
	// ANY usually ends sooner than the copy.
	if scores.Len()*weight < command.OffloadThreshold || q.any && !q.intricate() {
		return false
	}
	q.shape.Prepare()
	runs, total := q.candidates()
	may := c.TryOffload
	if q.dest > 0 {
		may = c.TryOffloadWrite
	}
	names := q.it.Size() / max(1, scores.Len()) * total
	fits := c.ReplyFits(total*resultBytes + 2*names) // with the reply; inline work needs no copy
	if total*weight < command.OffloadThreshold || !fits || !may(max(total, command.OffloadThreshold), i, i+1) {
		return false
	}
	if c.WillRestart() {
		return true
	}
	res.list, res.copies = make([]searchResult, 0, total), make([]byte, 0, names)
	for _, r := range runs {
		it := scores.Range(r.rank, r.n, false)
		for {
			member, score, ok := it.Next()
			if !ok {
				break
			}
			res.list = append(res.list, searchResult{member: res.copy(member), score: score})
		}
	}
	return true
}

// filter drops the results outside the shape, and those that ANY does not need.
func (res *searchResults) filter(q *query) {
	n := 0
	for _, e := range res.list {
		e.point, e.seq = geo.Decode(e.score), n
		var inside bool
		if e.dist, inside = q.shape.Distance(e.point); inside {
			res.list[n] = e
			if n++; q.any && int64(n) == q.count {
				break
			}
		}
	}
	res.list = res.list[:n]
}

// offloadSearch finishes a search on a worker. q is passed by value, so that it does not escape on the inline path.
func offloadSearch(c *command.Ctx, q query, f *searchResults) {
	q.it = store.Item{}
	if q.dest > 0 {
		slot := c.Ref(q.dest).Slot
		command.OffloadWrite(c, func(c *command.Ctx) any {
			f.filter(&q)
			f.sort(&q)
			members := make([]store.Scored, len(f.list))
			for i := range f.list {
				members[i] = store.Scored{Member: f.list[i].member, Score: f.list[i].score}
				if q.storeDist {
					members[i].Score = f.list[i].dist / q.shape.Unit
				}
			}
			return zset.Build(c, slot, members)
		})
		return
	}
	c.Offload(func(c *command.Ctx) {
		f.filter(&q)
		f.sort(&q)
		writeResults(c, &q, f)
	})
}
