package command

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// geoResults holds the members that a search found. Small instances are pooled.
type geoFindings struct {
	list    []geoFinding
	members []byte
}

type geoFinding struct {
	start, end int // the member's name in geoResults.members
	at         int // order of discovery, which breaks ties in distance
	score      float64
	place      geo.Point
	dist       float64 // metres
}

var findings = sync.Pool{New: func() any { return new(geoFindings) }}

const (
	keepFindings    = 4096
	keepFindingsMem = 256 << 10
)

// runGeoSearch runs a search of the key at argument source.
func runGeoSearch(c *Ctx, source int, kind searchKind) {
	q := geoQuery{kind: kind, it: c.read(c.ref(source))}
	if wrongType(c, q.it, store.TypeZset) || !q.parse(c, source+1) {
		return
	}
	f := findings.Get().(*geoFindings)
	if q.it.Exists() {
		if q.dest > 0 && storePrepared(c, c.ref(q.dest)) {
			return
		}
		if !q.any && f.loads(c, &q, source) {
			leaveSearch(c, q, f)
			return
		}
		f.search(&q)
	}
	if q.dest > 0 {
		storeFindings(c, &q, f)
	} else {
		writeFindings(c, &q, f)
	}
	if cap(f.list) <= keepFindings && cap(f.members) <= keepFindingsMem {
		f.list, f.members = f.list[:0], f.members[:0]
		findings.Put(f)
	}
}

// search collects the members inside the shape, sorted and limited as requested.
func (f *geoFindings) search(q *geoQuery) {
	enough := int64(-1)
	if q.any {
		enough = q.count
	}
	q.shape.Prepare()
	scores := store.ScoresOf(q.it)
	q.shape.EachCell(func(cell geo.Cell) bool {
		if enough >= 0 && int64(len(f.list)) >= enough {
			return false
		}
		f.searchCell(q, &scores, cell, enough)
		return true
	})
	f.sort(q)
}

// searchCell adds a cell's members that are inside the shape, up to limit results. A negative limit means all.
func (f *geoFindings) searchCell(q *geoQuery, scores *store.Scores, cell geo.Cell, enough int64) {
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
		start := len(f.members)
		f.members = member.Append(f.members)
		f.list = append(f.list, geoFinding{start, len(f.members), len(f.list), score, p, d})
		if enough >= 0 && int64(len(f.list)) >= enough {
			return
		}
	}
}

// sort orders and truncates the results. COUNT without ANY implies ascending order.
func (f *geoFindings) sort(q *geoQuery) {
	order, n := q.order, len(f.list)
	if q.count > 0 {
		n = int(min(q.count, int64(n)))
		if order == 0 && !q.any {
			order = 1
		}
	}
	switch {
	case order == 0 || n == 0:
	case n == len(f.list):
		slices.SortFunc(f.list, func(x, y geoFinding) int {
			if nearer := cmp.Compare(x.dist, y.dist); nearer != 0 {
				return order * nearer
			}
			return cmp.Compare(x.at, y.at)
		})
	default:
		partialSort(f.list, 0, n-1, func(x, y *geoFinding) int { return order * cmp.Compare(x.dist, y.dist) })
	}
	f.list = f.list[:n]
}

func (f *geoFindings) member(i int) []byte { return f.members[f.list[i].start:f.list[i].end] }

func writeFindings(c *Ctx, q *geoQuery, f *geoFindings) {
	more := count(q.withDist, q.withHash, q.withPlace)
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
			c.Out.Int(int64(geo.ScoreBits(e.score))) //nolint:gosec // as wide
		}
		if q.withPlace {
			writePlace(c, e.place)
		}
	}
}

// storeGeoResults stores the results, scored by geohash or distance, and replies with their number.
func storeFindings(c *Ctx, q *geoQuery, f *geoFindings) {
	for i := range f.list {
		if e := &f.list[i]; q.storeDist {
			e.score = e.dist / q.shape.Unit
		}
	}
	storeScores(c, c.ref(q.dest), f)
	c.Out.Int(int64(len(f.list)))
}
