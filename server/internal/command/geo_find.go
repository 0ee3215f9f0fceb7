package command

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// geoResults holds the members that a search found. Small instances are pooled.
type geoResults struct {
	list    []geoResult
	members []byte
}

type geoResult struct {
	start, end int // the member's name in geoResults.members
	seq        int // order of discovery, which breaks ties in distance
	score      float64
	point      geo.Point
	dist       float64 // distance from the search centre, in metres
}

var geoResultsPool = sync.Pool{New: func() any { return new(geoResults) }}

const (
	maxPooledResults     = 4096
	maxPooledResultBytes = 256 << 10
)

// runGeoSearch runs a search of the key at argument source.
func runGeoSearch(c *Ctx, source int, kind searchKind) {
	q := geoQuery{kind: kind, it: c.lookupRead(c.ref(source))}
	if wrongType(c, q.it, store.TypeZset) || !q.parse(c, source+1) {
		return
	}
	f := geoResultsPool.Get().(*geoResults)
	if q.it.Exists() {
		if q.dest > 0 && storePrepared(c, c.ref(q.dest)) || q.rejectExcessiveWork(c) {
			return
		}
		if f.copyForOffload(c, &q, source) {
			offloadSearch(c, q, f)
			return
		}
		f.search(&q)
	}
	if q.dest > 0 {
		storeGeoResults(c, &q, f)
	} else {
		writeGeoResults(c, &q, f)
	}
	if cap(f.list) <= maxPooledResults && cap(f.members) <= maxPooledResultBytes {
		f.list, f.members = f.list[:0], f.members[:0]
		geoResultsPool.Put(f)
	}
}

// search collects the members inside the shape, sorted and limited as requested.
func (res *geoResults) search(q *geoQuery) {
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
func (res *geoResults) searchCell(q *geoQuery, scores *store.Scores, cell geo.Cell, limit int64) {
	from, to := cell.Scores()
	rank, n := scores.ByScore(&store.ScoreRange{Min: from, Max: to, BeforeMax: true})
	if n == 0 {
		return
	}
	for it := scores.Range(rank, n, false); ; {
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
		res.list = append(res.list, geoResult{start, len(res.members), len(res.list), score, p, d})
		if limit >= 0 && int64(len(res.list)) >= limit {
			return
		}
	}
}

// sort orders and truncates the results. COUNT without ANY implies ascending order.
func (res *geoResults) sort(q *geoQuery) {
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
		slices.SortFunc(res.list, func(x, y geoResult) int {
			if nearer := cmp.Compare(x.dist, y.dist); nearer != 0 {
				return order * nearer
			}
			return cmp.Compare(x.seq, y.seq)
		})
	default:
		partialSort(res.list, 0, n-1, func(x, y *geoResult) int { return order * cmp.Compare(x.dist, y.dist) })
	}
	res.list = res.list[:n]
}

func (res *geoResults) member(i int) []byte { return res.members[res.list[i].start:res.list[i].end] }

func writeGeoResults(c *Ctx, q *geoQuery, f *geoResults) {
	more := countTrue(q.withDist, q.withHash, q.withCoord)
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

// storeGeoResults stores the results, scored by geohash or distance, and replies with their number.
func storeGeoResults(c *Ctx, q *geoQuery, f *geoResults) {
	for i := range f.list {
		if e := &f.list[i]; q.storeDist {
			e.score = e.dist / q.shape.Unit
		}
	}
	storeScores(c, c.ref(q.dest), f)
	c.Out.Int(int64(len(f.list)))
}
