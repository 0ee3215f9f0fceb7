package dashboard

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"
)

// maxCacheEntries includes entries still being filled. One browser needs fewer than ten.
const maxShared = 64

// responseCache coalesces identical requests and briefly caches the result. The zero value is ready.
type shared struct {
	mu struct {
		sync.Mutex
		answers map[string]*answer
	}
}

type answer struct {
	made chan struct{} // closed once body and err are set
	body []byte
	err  error
}

// get returns the response for key, calling produce unless a call is in flight or finished within ttl. Errors are
// cached too, to spare a struggling cluster. Canceling ctx affects only this caller.
func (s *shared) get(ctx context.Context, question string, keep time.Duration, produce func() ([]byte, error)) ([]byte, error) {
	a, first := s.find(question)
	if a == nil {
		return nil, refuse(http.StatusTooManyRequests, "the node is answering too many different questions")
	}
	if first {
		s.fill(a, question, keep, produce)
	}
	select {
	case <-a.made:
		return a.body, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// find returns the entry for key, or nil if the cache is full. If first is set, the caller must fill the entry.
func (s *shared) find(question string) (a *answer, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a = s.mu.answers[question]; a != nil || len(s.mu.answers) >= maxShared {
		return a, false
	}
	if s.mu.answers == nil {
		s.mu.answers = map[string]*answer{}
	}
	// err remains if produce panics
	a = &answer{made: make(chan struct{}), err: errors.New("the node has failed to answer")}
	s.mu.answers[question] = a
	return a, true
}

func (s *shared) fill(a *answer, question string, keep time.Duration, produce func() ([]byte, error)) {
	defer func() {
		close(a.made)
		time.AfterFunc(keep, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.mu.answers, question)
		})
	}()
	a.body, a.err = produce()
}
