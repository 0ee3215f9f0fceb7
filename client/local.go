package client

import (
	"container/list"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	entryBytes   = 256 // overhead per entry, rounded up
	largestShare = 8   // one value may use 1/largestShare of the capacity, so it cannot evict all others

	never = time.Duration(math.MaxInt64)
)

var processStart = time.Now()

// uptime is the monotonic clock used by Cache.
func uptime() time.Duration { return time.Since(processStart) }

// item is a value with its expiry, on the uptime clock.
type item struct {
	value     string
	expiresAt time.Duration
}

// entry is an item in the localStore.
type entry struct {
	item
	key  string
	conn *muxConn // the connection that read it and will receive its invalidation
	used atomic.Bool
	elem *list.Element
}

func (e *entry) bytes() int { return entryBytes + len(e.key) + len(e.value) }

// watch detects that a key was invalidated after a request for it began.
type watch struct {
	key     string
	users   int
	changed chan struct{} // closed on invalidation
}

// localStore is the in-process cache. Reads take no lock. Eviction is second-chance FIFO, so values that are never read
// again do not displace hot ones.
type localStore struct {
	limit   int      // capacity in bytes
	entries sync.Map // string to *entry; written under mu

	mu       sync.Mutex // guards what follows, and the users of each watch
	queue    list.List
	watches  map[string]*watch
	counters LocalStats
}

func newLocalStore(limit int) *localStore {
	return &localStore{limit: limit, watches: map[string]*watch{}}
}

func (s *localStore) find(key string) *entry {
	v, _ := s.entries.Load(key)
	e, _ := v.(*entry)
	return e
}

func (s *localStore) get(key string) (item, bool) {
	e := s.find(key)
	if e == nil {
		return item{}, false
	}
	if now := uptime(); now >= e.expiresAt || !e.conn.trusted(now) {
		return item{}, false
	}
	if !e.used.Load() { // skip a redundant store, which would make readers contend for the CPU cache line
		e.used.Store(true)
	}
	return e.item, true
}

// watch begins to watch a key. The caller must call unwatch.
func (s *localStore) watch(key string) *watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watches[key]
	if w == nil {
		w = &watch{key: key, changed: make(chan struct{})}
		s.watches[key] = w
	}
	w.users++
	return w
}

func (s *localStore) unwatch(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.users--; w.users == 0 && s.watches[w.key] == w {
		delete(s.watches, w.key)
	}
}

// put caches the reply to a read sent after w began, unless w was invalidated. The reader goroutine calls it in reply
// order. It always removes the old entry, because the caller may now have seen a newer value.
func (s *localStore) put(w *watch, it item, l *muxConn, keep bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.find(w.key)
	if old != nil {
		s.remove(old)
	}
	e := &entry{item: it, key: w.key, conn: l}
	if !keep || s.watches[w.key] != w || e.bytes() > s.limit/largestShare {
		return
	}
	e.key = strings.Clone(e.key) // the caller's key may be a substring that pins a much longer string
	e.used.Store(old != nil)
	s.evict(e.bytes())
	e.elem = s.queue.PushBack(e)
	s.counters.Bytes += e.bytes()
	s.entries.Store(e.key, e)
}

func (s *localStore) evict(bytes int) {
	now := uptime()
	for spared := 0; s.counters.Bytes > s.limit-bytes; {
		e := s.queue.Front().Value.(*entry)
		if e.used.Swap(false) && now < e.expiresAt && spared < s.queue.Len() {
			s.queue.MoveToBack(e.elem)
			spared++
			continue
		}
		s.remove(e)
		s.counters.Evicted++
	}
}

func (s *localStore) remove(e *entry) {
	s.entries.Delete(e.key)
	s.queue.Remove(e.elem)
	s.counters.Bytes -= e.bytes()
}

// drop invalidates keys, including the replies to reads that are still in flight.
func (s *localStore) drop(keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		if e := s.find(key); e != nil {
			s.remove(e)
			s.counters.Dropped++
		}
		if w := s.watches[key]; w != nil {
			close(w.changed)
			delete(s.watches, key)
		}
	}
}

func (s *localStore) dropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries.Clear()
	s.counters.Dropped += int64(s.queue.Len())
	s.counters.Bytes = 0
	s.queue.Init()
	for _, w := range s.watches {
		close(w.changed)
	}
	clear(s.watches)
}

// handlePush applies an invalidation message. One without a key list invalidates everything.
func (s *localStore) handlePush(push Value) {
	if len(push.Elems) == 0 || push.Elems[0].Str != "invalidate" {
		return
	}
	if len(push.Elems) != 2 || push.Elems[1].Kind != KindArray {
		s.dropAll()
		return
	}
	for _, key := range push.Elems[1].Elems {
		s.drop(key.Str)
	}
}

// inUse reports whether any entry or watch depends on invalidations.
func (s *localStore) inUse() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue.Len() > 0 || len(s.watches) > 0
}

func (s *localStore) stats() LocalStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.counters
	stats.Keys = s.queue.Len()
	return stats
}
