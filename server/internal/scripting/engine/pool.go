package engine

import (
	"container/list"
	"slices"
	"sync"
)

// The limits of the Lua states that libraries keep between calls, in bytes.
const (
	// maxPooled is the default limit for all idle Lua states. Beyond it, the least recently used are evicted.
	maxPooled = 128 << 20
	// maxRetained bounds the values of one state. A state that is found to have more is discarded.
	maxRetained = 16 << 20
	// stateBytes is the maximum overhead of a state: cached call frames and buffers.
	stateBytes = 320 << 10
)

// pool has the idle Lua states in which the body of a library has run. A call borrows one, so concurrent calls never
// share variables, and calls that follow each other get the same state.
type pool struct {
	mu    sync.Mutex
	idle  map[*Library][]*list.Element // the most recently used last; only libraries that may keep states have an entry
	lru   list.List                    // of *state, the most recently used last
	bytes int
	limit int // of bytes
}

// admit allows put to pool the states of library l.
func (p *pool) admit(l *Library) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[l] = nil
}

// get removes and returns the most recently used state of a library, or nil if none is idle.
func (p *pool) get(l *Library) *state {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle[l]); n > 0 {
		return p.remove(l, n-1)
	}
	return nil
}

// put keeps a state for the next call, unless its library has been unloaded.
func (p *pool) put(st *state) {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle, admitted := p.idle[st.library]
	if !admitted {
		return
	}
	p.idle[st.library] = append(idle, p.lru.PushBack(st))
	for p.bytes += st.size; p.bytes > p.limit; {
		p.remove(p.lru.Front().Value.(*state).library, 0)
	}
}

// remove takes idle state number i of a library out of the pool. p.mu must be locked.
func (p *pool) remove(l *Library, i int) *state {
	st := p.lru.Remove(p.idle[l][i]).(*state)
	p.idle[l] = slices.Delete(p.idle[l], i, i+1)
	p.bytes -= st.size
	return st
}

// Retain frees the Lua states of all libraries but these. Functions of the others can still be called, but each such
// call runs the library's body again.
func (e *Engine) Retain(libraries []*Library) {
	loaded := make(map[*Library]bool, len(libraries))
	for _, l := range libraries {
		loaded[l] = true
	}
	p := &e.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.idle {
		if loaded[l] {
			continue
		}
		for len(p.idle[l]) > 0 {
			p.remove(l, 0)
		}
		delete(p.idle, l)
	}
}

// borrow returns an idle state of the library, or a new one in which its body has yet to run. The limits of e apply.
func (l *Library) borrow(e *Engine) *state {
	st := l.loader.pool.get(l)
	if st == nil {
		st = newState(l.loader)
		st.library = l
	}
	st.engine = e
	st.SetLimit(e.options.Memory)
	return st
}

// park prepares the state of a library for the pool after a call, and reports whether it can serve another call.
func (st *state) park() bool {
	if st.callbacks == nil {
		return false
	}
	bytes, ok := st.Retained(maxRetained)
	st.size, st.request = stateBytes+bytes, nil
	return ok
}
