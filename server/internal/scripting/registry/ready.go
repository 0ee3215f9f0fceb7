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
type lookup struct {
	busy  bool
	began time.Duration // start time of the last completed run, or 0
}

// lookups holds the running and recent lookups, keyed by digest.
type lookups struct {
	sync.Mutex
	list  map[string]*lookup
	busy  int           // number of running lookups
	ended time.Duration // when the last lookup ended

	huge [hugeClasses]sync.Mutex // serializes compilation of huge scripts, per size class
}

const (
	// maxLookups limits concurrent lookups; further commands wait. A request uses one lookup for all its digests, so a
	// single client cannot exhaust them.
	maxLookups = 1000
	// maxCompiles is the limit for compile-only lookups. Further commands skip the lookup, and run off the event loop.
	maxCompiles = maxLookups / 2
	// maxKept is how many lookups are remembered.
	maxKept = 1 << 16
	// lookupRetention is how long completed lookups are remembered, unless there are more than maxKept.
	lookupRetention = 10 * time.Second
	// longSource is the length in bytes from which a script is not compiled on an event loop.
	longSource = 2 << 10
	// hugeSource is the length in bytes from which compilation is throttled. Each doubling starts a new size class.
	hugeSource  = 32 << 10
	hugeClasses = 6
)

// AnyRecent is the since argument for a caller that accepts the result of any recent lookup.
const AnyRecent time.Duration = 1

// ready reports whether a command can run, and otherwise starts a lookup. since is the clock.Mono time at which the
// command began waiting, or 0. An earlier lookup does not count, since the script may have been loaded in between. A
// remote lookup queries other nodes, and cannot be skipped: the command would wrongly reply NOSCRIPT.
func (reg *Registry) ready(key string, since time.Duration, remote bool, run func(ctx context.Context)) bool {
	a := &reg.lookups
	a.Lock()
	defer a.Unlock()
	now := clock.Mono()
	a.expire(now)
	s := a.list[key]
	switch {
	case s != nil && since > 0 && s.began >= since:
		return true
	case s != nil && s.busy:
		return false
	case !remote && a.busy >= maxCompiles:
		return true
	case a.busy >= maxLookups:
		return false // the command is retried when any lookup ends
	case s == nil:
		s = &lookup{}
		a.list[key] = s
	}
	s.busy = true
	a.busy++
	reg.opt.Go(func() {
		run(reg.opt.Context)
		a.Lock()
		a.ended = clock.Mono()
		*s = lookup{began: now}
		a.busy--
		a.Unlock()
		reg.opt.Wake()
	})
	return false
}

// expire removes old lookups. A transaction needs its first lookup until its last has ended, however long that takes.
// So while any are running, entries are removed only at capacity. An affected command repeats its lookup.
func (ls *lookups) expire(now time.Duration) {
	switch {
	case ls.busy == 0 && now-ls.ended > lookupRetention && len(ls.list) > 0:
		ls.list = map[string]*lookup{}
	case len(ls.list) >= maxKept:
		maps.DeleteFunc(ls.list, func(_ string, s *lookup) bool { return !s.busy })
	}
}

// throttle calls compile, one at a time for huge scripts of the same size class. Compiling needs up to 100 times the
// source size in memory, and a transaction may request hundreds at once. No script waits for a much larger one.
func (ls *lookups) throttle(ctx context.Context, size int, compile func()) {
	if size >= hugeSource {
		turn := &ls.huge[min(bits.Len(uint(size/hugeSource)), hugeClasses)-1]
		turn.Lock()
		defer turn.Unlock()
	}
	if ctx.Err() == nil {
		compile()
	}
}

// SlowSource reports whether [Registry.Compile] would take too long for an event loop. That can happen even after
// ReadySource, if the script does not compile or has since been evicted.
func (reg *Registry) SlowSource(source []byte) bool {
	return len(source) >= longSource && len(source) <= engine.MaxSource && reg.inline.Known(source) == nil
}

// SlowDigest is like SlowSource, for [Registry.Script].
func (reg *Registry) SlowDigest(digest []byte) bool {
	if reg.inline.Script(digest) != nil {
		return false
	}
	src, known := reg.sources.get(digest)
	return known && len(src.text) >= longSource && reg.inline.Known([]byte(src.text)) == nil
}

// ReadySource reports whether EVAL can run now, and otherwise starts compiling in the background. since is the
// clock.Mono time at which the command began waiting, or 0.
func (reg *Registry) ReadySource(source []byte, since time.Duration) bool {
	if !reg.SlowSource(source) {
		return true
	}
	kept := append([]byte(nil), source...)
	return reg.ready(digestOf(source), since, false, func(ctx context.Context) {
		reg.lookups.throttle(ctx, len(kept), func() { _, _ = reg.Compile(kept) }) // the command reports compile errors
	})
}

// ReadyDigest is like ReadySource, for EVALSHA. It also returns true once a lookup found the script on no node.
func (reg *Registry) ReadyDigest(digest []byte, since time.Duration) bool {
	return reg.inline.Script(digest) != nil || reg.ReadyDigests([][]byte{digest}, since)
}

// ReadyDigests is like ReadyDigest, for all digests of a transaction.
func (reg *Registry) ReadyDigests(digests [][]byte, since time.Duration) bool {
	unknown, slow := false, false
	for _, digest := range digests {
		if len(digest) == digestLen && reg.inline.Script(digest) == nil {
			src, known := reg.sources.get(digest)
			unknown, slow = unknown || !known, slow || len(src.text) >= longSource
		}
	}
	remote := unknown && reg.opt.Cluster != nil && len(reg.opt.Cluster.Others()) > 0
	if !remote && !slow {
		return true
	}
	var all []byte // a copy, because the lookup outlives the request's buffer
	for _, digest := range digests {
		if len(digest) == digestLen {
			all = append(all, digest...)
		}
	}
	return reg.ready(digestOf(all), since, remote, func(ctx context.Context) {
		digests := slices.Collect(slices.Chunk(all, digestLen))
		reg.fetch(ctx, digests)
		for _, digest := range digests {
			reg.scriptThrottled(ctx, digest)
		}
	})
}

// scriptThrottled is like [Registry.Script], but may block in throttle.
func (reg *Registry) scriptThrottled(ctx context.Context, digest []byte) *engine.Script {
	s := reg.inline.Script(digest)
	if text, known := reg.Source(digest); s == nil && known {
		reg.lookups.throttle(ctx, len(text), func() { s = reg.Script(digest) })
	}
	return s
}
