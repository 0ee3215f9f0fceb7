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

// An event loop must not compile a long script or query other nodes. So it calls a Ready method before it runs a
// script. If that returns false, a background lookup does the work, and the command is held as during a slot handoff.

// lookup is a background fetch or compilation that held commands wait for.
type search struct {
	busy  bool
	began time.Duration // start time of the last completed run, or 0
}

// lookups holds the running and recent lookups, keyed by digest.
type asked struct {
	sync.Mutex
	list  map[string]*search
	busy  int           // number of running lookups
	ended time.Duration // when the last lookup ended

	huge [hugeClasses]sync.Mutex // see throttle
}

const (
	// maxLookups limits concurrent lookups; further commands wait. A request uses one lookup for all its digests, so a
	// single client cannot exhaust them.
	maxSearches = 1000
	// maxCompiles is the limit for compile-only lookups. Further commands skip the lookup, and run off the event loop.
	maxCompiles = maxSearches / 2
	// maxKept is how many lookups are remembered.
	maxKept = 1 << 16
	// lookupRetention is how long completed lookups are remembered, unless there are more than maxKept.
	searchLasts = 10 * time.Second
	// longSource is the length in bytes from which a script is not compiled on an event loop.
	longSource = 2 << 10
	// hugeSource is the length in bytes from which compilation is throttled. Each doubling starts a new size class.
	hugeSource  = 32 << 10
	hugeClasses = 6
)

// AnyRecent is the since argument for a caller that accepts the result of any recent lookup.
const Always time.Duration = 1

// ready reports whether a command can run, and otherwise starts a lookup. since is the clock.Mono time at which the
// command began waiting, or 0. An earlier lookup does not count, since the script may have been loaded in between. A
// remote lookup queries other nodes, and cannot be skipped: the command would wrongly reply NOSCRIPT.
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
		return false // every finished lookup wakes the event loops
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

// expire removes old lookups. A transaction needs its first lookup until its last has ended, however long that takes.
// So while any are running, entries are removed only at capacity. An affected command repeats its lookup.
func (a *asked) forget(now time.Duration) {
	switch {
	case a.busy == 0 && now-a.ended > searchLasts && len(a.list) > 0:
		a.list = map[string]*search{}
	case len(a.list) >= maxKept:
		maps.DeleteFunc(a.list, func(_ string, s *search) bool { return !s.busy })
	}
}

// throttle calls compile, one at a time for huge scripts of the same size class. Compiling needs up to 100 times the
// source size in memory, and a transaction may request hundreds at once. No script waits for a much larger one.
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

// SlowSource reports whether [Registry.Compile] would take too long for an event loop. That can happen even after
// ReadySource, if the script does not compile or has since been evicted.
func (n *Registry) SlowSource(source []byte) bool {
	return len(source) >= longSource && len(source) <= engine.MaxSource && n.quick.Known(source) == nil
}

// SlowDigest is like SlowSource, for [Registry.Script].
func (n *Registry) SlowSum(sum []byte) bool {
	if n.quick.Script(sum) != nil {
		return false
	}
	src, known := n.sources.get(sum)
	return known && len(src.text) >= longSource && n.quick.Known([]byte(src.text)) == nil
}

// ReadySource reports whether EVAL can run now. since is the clock.Mono time at which it began waiting, or 0.
func (n *Registry) ReadySource(source []byte, since time.Duration) bool {
	if !n.SlowSource(source) {
		return true
	}
	kept := append([]byte(nil), source...)
	return n.ready(sumOf(source), since, false, func(ctx context.Context) {
		n.asked.inTurn(ctx, len(kept), func() { _, _ = n.Compile(kept) }) // the command reports compile errors
	})
}

// ReadyDigest is like ReadySource, for EVALSHA. It is also true once all nodes have been asked in vain.
func (n *Registry) ReadySum(sum []byte, since time.Duration) bool {
	return n.quick.Script(sum) != nil || n.ReadySums([][]byte{sum}, since)
}

// ReadyDigests is like ReadyDigest, for all digests of a transaction.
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
	var all []byte // a copy, because the lookup outlives the request's buffer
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

// scriptThrottled is like [Registry.Script], but may block in throttle.
func (n *Registry) scriptInTurn(ctx context.Context, sum []byte) *engine.Script {
	s := n.quick.Script(sum)
	if text, known := n.Source(sum); s == nil && known {
		n.asked.inTurn(ctx, len(text), func() { s = n.Script(sum) })
	}
	return s
}

// ReadyFunctions reports whether the functions have been synced since lost, and otherwise starts a sync. lost is the
// clock.Mono time at which the node last lost its lease, or 0.
func (n *Registry) ReadyFunctions(lost time.Duration) bool {
	if n.opt.Cluster == nil || time.Duration(n.gathered.Load()) > lost {
		return true
	}
	n.catchUp()
	return false
}
