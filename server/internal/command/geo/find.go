package geo

import (
	"cmp"
	"slices"
	"sync"
	"unsafe"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/zset"
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// searchResults holds the members that a search found. Small instances are pooled.
type searchResults struct {
	list   []searchResult
	copies []byte // the names that are not in the keyspace: those of integers, and all of an offloaded search
	found  int    // how many members were inside the shape
	sized  bool   // the list cannot grow any more
}

type searchResult struct {
	member []byte
	seq    int // order of discovery, which breaks ties in distance
	score  float64
	point  geo.Point
	dist   float64 // distance from the search centre, in metres
}

var resultsPool = sync.Pool{New: func() any { return new(searchResults) }}

const (
	maxPooledResults     = 4096
	maxPooledResultBytes = 256 << 10

	resultBytes = int(unsafe.Sizeof(searchResult{}))
	manyResults = 1 << 16 // from this length, the list must fit into the node's free memory
)

// runSearch runs a search of the key at argument source.
func runSearch(c *command.Ctx, source int, kind searchKind) {
	q := query{kind: kind, it: c.LookupRead(c.Ref(source))}
	if command.RejectWrongType(c, q.it, store.TypeZset) || !q.parse(c, source+1) {
		return
	}
	f := resultsPool.Get().(*searchResults)
	if q.it.Exists() {
		if q.dest > 0 && zset.StorePrepared(c, c.Ref(q.dest)) || q.rejectExcessiveWork(c) {
			return
		}
		if f.copyForOffload(c, &q, source) {
			offloadSearch(c, q, f)
			return
		}
		if !f.search(c, &q) {
			c.Out.Error(command.ErrNoMemoryForReply)
			return
		}
	}
	if q.dest > 0 {
		storeResults(c, &q, f)
	} else {
		writeResults(c, &q, f)
	}
	if cap(f.list) <= maxPooledResults && cap(f.copies) <= maxPooledResultBytes {
		clear(f.list[:min(f.found, cap(f.list))])
		*f = searchResults{list: f.list[:0], copies: f.copies[:0]}
		resultsPool.Put(f)
	}
}

// search collects the members inside the shape, sorted and limited as requested. It returns false if they do not fit
// into memory. The results are valid while the key's latch is held.
func (res *searchResults) search(c *command.Ctx, q *query) bool {
	q.shape.Prepare()
	scores, fits := store.ScoresOf(q.it), true
	q.shape.EachCell(func(cell geo.Cell) bool {
		fits = res.searchCell(c, q, &scores, cell)
		return fits && !res.hasEnough(q)
	})
	if fits {
		res.sort(q)
	}
	return fits
}

func (res *searchResults) hasEnough(q *query) bool { return q.any && int64(res.found) >= q.count }

// searchCell adds a cell's members that are inside the shape, and reports whether they fit.
func (res *searchResults) searchCell(c *command.Ctx, q *query, scores *store.Scores, cell geo.Cell) (fits bool) {
	from, to := cell.Scores()
	rank, n := scores.ByScore(&store.ScoreRange{Min: from, Max: to, BeforeMax: true})
	if n == 0 {
		return true
	}
	it := scores.Range(rank, n, false)
	for member, score, ok := it.Next(); ok && !res.hasEnough(q); member, score, ok = it.Next() {
		p := geo.Decode(score)
		d, inside := q.shape.Distance(p)
		if !inside {
			continue
		}
		if len(res.list) == cap(res.list) && len(res.list) >= manyResults && !res.reserve(c, q) {
			return false
		}
		name := member.Str
		if member.IsInt {
			name = res.copy(member)
		}
		res.list = append(res.list, searchResult{name, res.found, score, p, d})
		res.found++
	}
	return true
}

// reserve gives a long list all the capacity that it can need or get. After that, it drops what COUNT excludes.
func (res *searchResults) reserve(c *command.Ctx, q *query) (ok bool) {
	if !res.sized {
		_, total := q.candidates()
		res.sized = true
		if n := min(total, c.LargestReply(len(res.list)*resultBytes)/resultBytes); n > len(res.list) {
			res.list = append(make([]searchResult, 0, n), res.list...)
			return true
		}
	}
	if q.count == 0 || q.count > int64(len(res.list)/2) {
		return false
	}
	res.sort(q)
	return true
}

// copy returns a copy of a member's name.
func (res *searchResults) copy(member store.Element) []byte {
	start := len(res.copies)
	res.copies = member.Append(res.copies)
	return res.copies[start:]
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

func writeResults(c *command.Ctx, q *query, f *searchResults) {
	more := command.CountTrue(q.withDist, q.withHash, q.withCoord)
	c.Out.Array(len(f.list))
	for i := range f.list {
		e := &f.list[i]
		if more > 0 {
			c.Out.Array(1 + more)
		}
		c.Out.Bulk(f.list[i].member)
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
		names += len(f.list[i].member)
	}
	if command.RejectResult(c, zset.ScoredBytes(len(f.list), names)) {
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
