package geo

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// searchResults holds the members that a search found. Small instances are pooled.
type searchResults struct {
	list    []searchResult
	members []byte
}

type searchResult struct {
	start, end int // the member's name in searchResults.members
	seq        int // order of discovery, which breaks ties in distance
	score      float64
	point      geo.Point
	dist       float64 // distance from the search centre, in metres
}

var resultsPool = sync.Pool{New: func() any { return new(searchResults) }}

const (
	maxPooledResults     = 4096
	maxPooledResultBytes = 256 << 10
)

// runSearch runs a search of the key at argument source.
func runSearch(c *command.Ctx, source int, kind searchKind) {
	q := query{kind: kind, it: c.LookupRead(c.Ref(source))}
	if command.RejectWrongType(c, q.it, store.TypeZset) || !q.parse(c, source+1) {
		return
	}
	f := resultsPool.Get().(*searchResults)
	if q.it.Exists() {
		if q.dest > 0 && command.StorePrepared(c, c.Ref(q.dest)) || q.rejectExcessiveWork(c) {
			return
		}
		if f.copyForOffload(c, &q, source) {
			offloadSearch(c, q, f)
			return
		}
		f.search(&q)
	}
	if q.dest > 0 {
		storeResults(c, &q, f)
	} else {
		writeResults(c, &q, f)
	}
	if cap(f.list) <= maxPooledResults && cap(f.members) <= maxPooledResultBytes {
		f.list, f.members = f.list[:0], f.members[:0]
		resultsPool.Put(f)
	}
}

// search collects the members inside the shape, sorted and limited as requested.
func (res *searchResults) search(q *query) {
	limit := int64(-1)
	if q.any {
		limit = q.count
	}
	q.shape.Prepare()
	scores := store.ScoresOf(q.it)
	q.shape.EachCell(func(cell geo.Cell) bool {
		if limit >= 0 && int64(len(res.list)) >= limit {
			return false
		}
		res.searchCell(q, &scores, cell, limit)
		return true
	})
	res.sort(q)
}

// searchCell adds a cell's members that are inside the shape, up to limit results. A negative limit means all.
func (res *searchResults) searchCell(q *query, scores *store.Scores, cell geo.Cell, limit int64) {
	from, to := cell.Scores()
	rank, n := scores.ByScore(&store.ScoreRange{Min: from, Max: to, BeforeMax: true})
	if n == 0 {
		return
	}
	it := scores.Range(rank, n, false)
	for {
		member, score, ok := it.Next()
		if !ok {
			return
		}
		p := geo.Decode(score)
		d, inside := q.shape.Distance(p)
		if !inside {
			continue
		}
		start := len(res.members)
		res.members = member.Append(res.members)
		res.list = append(res.list, searchResult{start, len(res.members), len(res.list), score, p, d})
		if limit >= 0 && int64(len(res.list)) >= limit {
			return
		}
	}
}

// sort orders and truncates the results. COUNT without ANY implies ascending order.
func (res *searchResults) sort(q *query) {
	order, n := q.order, len(res.list)
	if q.count > 0 {
		n = int(min(q.count, int64(n)))
		if order == 0 && !q.any {
			order = 1
		}
	}
	switch {
	case order == 0 || n == 0:
	case n == len(res.list):
		slices.SortFunc(res.list, func(x, y searchResult) int {
			if nearer := cmp.Compare(x.dist, y.dist); nearer != 0 {
				return order * nearer
			}
			return cmp.Compare(x.seq, y.seq)
		})
	default:
		command.PartialSort(res.list, 0, n-1, func(x, y *searchResult) int { return order * cmp.Compare(x.dist, y.dist) })
	}
	res.list = res.list[:n]
}

func (res *searchResults) member(i int) []byte { return res.members[res.list[i].start:res.list[i].end] }

func writeResults(c *command.Ctx, q *query, f *searchResults) {
	more := command.CountTrue(q.withDist, q.withHash, q.withCoord)
	c.Out.Array(len(f.list))
	for i := range f.list {
		e := &f.list[i]
		if more > 0 {
			c.Out.Array(1 + more)
		}
		c.Out.Bulk(f.member(i))
		if q.withDist {
			writeDistance(c, e.dist/q.shape.Unit)
		}
		if q.withHash {
			c.Out.Int(int64(geo.ScoreBits(e.score)))
		}
		if q.withCoord {
			writePoint(c, e.point)
		}
	}
}

// storeResults stores the results, scored by geohash or distance, and replies with their number.
func storeResults(c *command.Ctx, q *query, f *searchResults) {
	names := 0
	for i := range f.list {
		names += len(f.member(i))
	}
	if command.RejectResult(c, command.ScoredBytes(len(f.list), names)) {
		return
	}
	for i := range f.list {
		if e := &f.list[i]; q.storeDist {
			e.score = e.dist / q.shape.Unit
		}
	}
	storeScores(c, c.Ref(q.dest), f)
	c.Out.Int(int64(len(f.list)))
}
