package registry

import (
	"context"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// An event loop must neither compile a long script nor ask other nodes. So before it runs a command, it asks whether all is at hand. If not, somebody else sees to that, and
// the command waits in its place, as for a slot that is being handed over.

// search is the work for commands that wait.
type search struct {
	busy  bool
	began time.Duration // of the last one that has ended; 0 = there was none
}

// asked are searches, by what is searched.
type asked struct {
	sync.Mutex
	list  map[string]*search
	busy  int           // how many are under way
	ended time.Duration // when the last one ended

	huge [hugeClasses]sync.Mutex // see inTurn
}

const (
	// maxSearches is how many searches may run at a time. Further commands wait. A request needs one search for all its
	// sums, so a single client cannot take them all.
	maxSearches = 1000
	// maxCompiles is the limit for searches that only compile. Further commands do without, and leave the event loop.
	maxCompiles = maxSearches / 2
	// maxKept is how many searches are remembered.
	maxKept = 1 << 16
	// searchLasts is for how long a search is remembered, unless there are more than maxKept.
	searchLasts = 10 * time.Second
	// longSource is the length in bytes from which a script is not compiled on an event loop.
	longSource = 2 << 10
	// hugeSource is the length in bytes from which scripts take turns in being compiled. Each doubling of it is another one of hugeClasses.
	hugeSource  = 32 << 10
	hugeClasses = 6
)

// Always is since when a caller waits to whom any recent search will do.
const Always time.Duration = 1

// ready reports whether a command need not wait for a search. It has waited since then, on the clock of clock.Mono; 0 = not so far. A search that has begun earlier
// does not count: the script may have come between the two. asks says whether the search asks other nodes: without it,
// the command would answer NOSCRIPT wrongly.
func (n *Registry) ready(key string, since time.Duration, asks bool, look func(ctx context.Context)) bool {
	a := &n.asked
	a.Lock()
	defer a.Unlock()
	now := clock.Mono()
	a.forget(now)
	s := a.list[key]
	switch {
	case s != nil && since > 0 && s.began >= since:
		return true
	case s != nil && s.busy:
		return false
	case !asks && a.busy >= maxCompiles:
		return true
	case a.busy >= maxSearches:
		return false // the end of each search wakes the event loops
	case s == nil:
		s = &search{}
		a.list[key] = s
	}
	s.busy = true
	a.busy++
	n.opt.Go(func() {
		look(n.opt.Context)
		a.Lock()
		a.ended = clock.Mono()
		*s = search{began: now}
		a.busy--
		a.Unlock()
		n.opt.Wake()
	})
	return false
}

// forget removes old searches. A transaction needs its first search until its last one has ended, however long that takes. So while searches go on, only a lack
// of capacity removes any. A command that still needs one of those searches again.
func (a *asked) forget(now time.Duration) {
	switch {
	case a.busy == 0 && now-a.ended > searchLasts && len(a.list) > 0:
		a.list = map[string]*search{}
	case len(a.list) >= maxKept:
		maps.DeleteFunc(a.list, func(_ string, s *search) bool { return !s.busy })
	}
}

// inTurn has a script of so many bytes compiled, which takes up to a hundred times as much memory. A transaction may ask for hundreds at once, so huge ones of about
// the same length wait for each other. No script waits for a much longer one.
func (a *asked) inTurn(ctx context.Context, size int, compile func()) {
	if size >= hugeSource {
		turn := &a.huge[min(bits.Len(uint(size/hugeSource)), hugeClasses)-1] //nolint:gosec // a length
		turn.Lock()
		defer turn.Unlock()
	}
	if ctx.Err() == nil {
		compile()
	}
}

// SlowSource reports whether [Registry.Compile] would take too long for an event loop. That may be so although the script has been ready: it has a fault, or was dropped since.
func (n *Registry) SlowSource(source []byte) bool {
	return len(source) >= longSource && len(source) <= engine.MaxSource && n.quick.Known(source) == nil
}

// SlowSum is SlowSource for [Registry.Script].
func (n *Registry) SlowSum(sum []byte) bool {
	if n.quick.Script(sum) != nil {
		return false
	}
	src, known := n.sources.get(sum)
	return known && len(src.text) >= longSource && n.quick.Known([]byte(src.text)) == nil
}

// ReadySource reports whether EVAL can run a script at once. It has waited since then, on the clock of clock.Mono; 0 = not so far.
func (n *Registry) ReadySource(source []byte, since time.Duration) bool {
	if !n.SlowSource(source) {
		return true
	}
	kept := append([]byte(nil), source...)
	return n.ready(sumOf(source), since, false, func(ctx context.Context) {
		n.asked.inTurn(ctx, len(kept), func() { _, _ = n.Compile(kept) }) // the command says what is wrong with it
	})
}

// ReadySum reports whether EVALSHA can run a script at once, or all nodes have been asked for it. since is as for ReadySource.
func (n *Registry) ReadySum(sum []byte, since time.Duration) bool {
	return n.quick.Script(sum) != nil || n.ReadySums([][]byte{sum}, since)
}

// ReadySums is ReadySum for all sums of a transaction.
func (n *Registry) ReadySums(sums [][]byte, since time.Duration) bool {
	unknown, slow := false, false
	for _, sum := range sums {
		if len(sum) == sumLen && n.quick.Script(sum) == nil {
			src, known := n.sources.get(sum)
			unknown, slow = unknown || !known, slow || len(src.text) >= longSource
		}
	}
	asks := unknown && n.opt.Cluster != nil && len(n.opt.Cluster.Others()) > 0
	if !asks && !slow {
		return true
	}
	var all []byte // a copy, because the search outlives the request's buffer
	for _, sum := range sums {
		if len(sum) == sumLen {
			all = append(all, sum...)
		}
	}
	return n.ready(sumOf(all), since, asks, func(ctx context.Context) {
		sums := slices.Collect(slices.Chunk(all, sumLen))
		n.find(ctx, sums)
		for _, sum := range sums {
			n.scriptInTurn(ctx, sum)
		}
	})
}

// scriptInTurn is [Registry.Script] for those who can wait for their turn.
func (n *Registry) scriptInTurn(ctx context.Context, sum []byte) *engine.Script {
	s := n.quick.Script(sum)
	if text, known := n.Source(sum); s == nil && known {
		n.asked.inTurn(ctx, len(text), func() { s = n.Script(sum) })
	}
	return s
}

// ReadyFunctions reports whether this node knows all functions. lost is when its lease was lost last, on the clock of clock.Mono; 0 = never. Since then, it may have missed a change.
func (n *Registry) ReadyFunctions(lost time.Duration) bool {
	if n.opt.Cluster == nil || time.Duration(n.gathered.Load()) > lost {
		return true
	}
	n.catchUp()
	return false
}
