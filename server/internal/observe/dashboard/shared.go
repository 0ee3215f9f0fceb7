package dashboard

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"
)

// maxShared bounds how many different answers are kept, or being made, at a time. One page asks for fewer than ten.
const maxShared = 64

// shared lets all pages that ask the same get one answer, so that a hundred pages ask the cluster no more often than one. The zero value is ready.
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

// get returns the answer to a question. It calls produce unless that is under way, or has returned less than keep ago. Errors are shared as well: a
// cluster in trouble should not be asked more often. The end of ctx ends the waiting of this caller alone.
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

// find returns the answer to a question, and whether the caller is to fill it. It returns nil if there is no room.
func (s *shared) find(question string) (a *answer, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a = s.mu.answers[question]; a != nil || len(s.mu.answers) >= maxShared {
		return a, false
	}
	if s.mu.answers == nil {
		s.mu.answers = map[string]*answer{}
	}
	a = &answer{made: make(chan struct{}), err: errors.New("the node has failed to answer")} // which stays if produce panics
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
