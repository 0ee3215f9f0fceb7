package dashboard

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"
)

// maxCacheEntries limits the cached responses, including those in flight. One browser needs about ten.
const maxCacheEntries = 64

// responseCache coalesces identical requests and briefly caches the result. The zero value is ready.
type responseCache struct {
	mu struct {
		sync.Mutex
		entries map[string]*cacheEntry
	}
}

type cacheEntry struct {
	done chan struct{} // closed once body and err are set
	body []byte
	err  error
}

// get returns the response for key, calling produce unless a call is in flight or finished within ttl. Errors are
// cached too, to spare a struggling cluster. Canceling ctx affects only this caller.
func (s *responseCache) get(ctx context.Context, key string, ttl time.Duration, produce func() ([]byte, error)) ([]byte, error) {
	a, first := s.findOrAdd(key)
	if a == nil {
		return nil, httpErrorf(http.StatusTooManyRequests, "too many different queries are in progress; try again in a moment")
	}
	if first {
		s.fill(a, key, ttl, produce)
	}
	select {
	case <-a.done:
		return a.body, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// findOrAdd gets or creates the entry for key; nil means the cache is full. If first is true, the caller must fill it.
func (s *responseCache) findOrAdd(key string) (a *cacheEntry, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a = s.mu.entries[key]; a != nil || len(s.mu.entries) >= maxCacheEntries {
		return a, false
	}
	if s.mu.entries == nil {
		s.mu.entries = map[string]*cacheEntry{}
	}
	// Preset an error, which waiting requests get if fill panics.
	a = &cacheEntry{done: make(chan struct{}), err: errors.New("internal error; see the node's log")}
	s.mu.entries[key] = a
	return a, true
}

func (s *responseCache) fill(a *cacheEntry, key string, ttl time.Duration, produce func() ([]byte, error)) {
	defer func() {
		close(a.done)
		if ttl == 0 {
			s.forget(key)
		} else {
			time.AfterFunc(ttl, func() { s.forget(key) })
		}
	}()
	a.body, a.err = produce()
}

// forget makes the next request for key produce a new response.
func (s *responseCache) forget(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.entries, key)
}
