package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// maxFlights bounds the keys that a Cache loads or waits for at the same time.
const maxFlights = 1 << 16

// ErrTooManyLoads is returned by [Cache.Fetch] for a missing key while the Cache loads, or waits for, 65,536 others.
var ErrTooManyLoads = errors.New("client: too many keys are being loaded")

// FetchOption changes what [Cache.Fetch] does.
type FetchOption struct {
	stale time.Duration
}

// AllowStale says that a value will do which has expired up to d ago, while another caller loads the new one. A value
// that is loaded with this option is stored twice, and the second copy stays for d longer.
func AllowStale(d time.Duration) FetchOption { return FetchOption{stale: d} }

// Fetch returns the value of a key. If there is none, one of all callers in all processes runs its load function, and
// stores the result for ttl, or for good if ttl is 0. The others wait for that, unless they [AllowStale].
//
// The load function runs in a goroutine of its own. It must use the context that it is given. That has the values of
// ctx, but ends only after CacheOptions.LoadTimeout or at Close: a caller who gives up does not spoil the load for others.
//
// If load fails, all who wait for it in this process get its error, and a process that still waits runs its own. A panic
// is returned as a [*PanicError]. A value that was loaded is returned even if it could not be stored.
//
// If the key is set or deleted through any Cache during the load, the loaded value is not stored. A call that begins
// after that write does not get it.
func (c *Cache) Fetch(ctx context.Context, key string, ttl time.Duration, load func(context.Context) (string, error), options ...FetchOption) (string, error) {
	var stale time.Duration
	for _, o := range options {
		stale = max(stale, o.stale)
	}
	if err := checkTTL(ttl); err != nil {
		return "", err
	}
	if load == nil {
		return "", errors.New("client: Fetch needs a load function")
	}
	it, from, err := c.read(ctx, key)
	if err == nil && from == Missing {
		it.value, from, err = c.await(ctx, order{namesOf(key), ttl, stale, load})
	}
	if err != nil {
		return "", err
	}
	c.opt.Hooks.read(key, from)
	return it.value, nil
}

// order is what a caller of Fetch has asked for.
type order struct {
	names
	ttl, keepStale time.Duration
	load           func(context.Context) (string, error)
}

// await joins flights for a missing key until one has a value that is new enough.
func (c *Cache) await(ctx context.Context, o order) (string, Source, error) {
	began := c.flights.turn.Add(1)
	for {
		f, starts, err := c.flights.join(o, func(f *flight) { f.outcome = c.fly(ctx, f) })
		if err != nil {
			return "", Missing, err
		}
		out, err := c.follow(ctx, f, starts, o)
		c.flights.leave(f)
		switch {
		case err != nil && c.closed.Load():
			return "", Missing, ErrClosed
		case err != nil || out.from == FromStale || out.asOf > began:
			return out.value, out.from, err
		}
	}
}

// follow waits for a flight, or takes the expired value as soon as it is clear that somebody else loads.
func (c *Cache) follow(ctx context.Context, f *flight, starts bool, o order) (outcome, error) {
	var elsewhere <-chan struct{}
	switch {
	case o.keepStale <= 0:
	case starts:
		elsewhere = f.elsewhere
	default:
		if value, ok := c.expired(ctx, o); ok {
			return outcome{value: value, from: FromStale}, nil
		}
	}
	for {
		select {
		case <-f.done:
			return f.outcome, f.outcome.err
		case <-ctx.Done():
			return outcome{}, ctx.Err()
		case <-elsewhere:
			if value, ok := c.expired(ctx, o); ok {
				return outcome{value: value, from: FromStale}, nil
			}
			elsewhere = nil
		}
	}
}

// expired returns the stale copy of a key, if it will do. If it cannot be read, the caller just waits for the load.
func (c *Cache) expired(ctx context.Context, o order) (string, bool) {
	it, from, err := c.read(ctx, o.stale)
	if err != nil || from == Missing {
		return "", false
	}
	value, extra, ok := parseStale(it.value)
	// A negative age shows that the key has gone before its time. Another client may have deleted it as wrong.
	age := extra - (it.until - uptime())
	return value, ok && age >= -time.Millisecond && age <= o.keepStale
}

// parseStale reads a stale copy. It has the ms by which it outlives its key, a colon, and the value.
func parseStale(text string) (value string, extra time.Duration, ok bool) {
	head, value, found := strings.Cut(text, ":")
	ms, err := strconv.ParseInt(head, 10, 64)
	if !found || err != nil || ms <= 0 || ms > longestStale.Milliseconds() {
		return "", 0, false
	}
	return value, time.Duration(ms) * time.Millisecond, true
}

// longestStale is how long a stale copy outlives its key at most. No sum of times overflows with it.
const longestStale = 100 * 365 * 24 * time.Hour

// PanicError is the error of a load function that has panicked.
type PanicError struct {
	Value any    // what was given to panic; it is nil after runtime.Goexit
	Stack []byte // of the goroutine
}

// Error says what the panic was about.
func (e *PanicError) Error() string {
	return fmt.Sprintf("client: the load function has panicked: %v", e.Value)
}

// flight gets the value of a missing key for all callers in this process. It waits for the lock, or takes it and loads.
type flight struct {
	order                   // of the caller who has started it
	elsewhere chan struct{} // it is closed when the lock is found to be somebody else's
	done      chan struct{} // it is closed when the outcome is set
	outcome   outcome

	// The lock of flights guards these.
	callers int
	longest time.Duration // the most that any caller has given to AllowStale
}

// outcome is how a flight has ended.
type outcome struct {
	value string
	from  Source
	asOf  uint64 // the turn at which the value was not outdated; it is no answer for callers who came later
	err   error
}

// flights are the flights of a Cache.
type flights struct {
	turn   atomic.Uint64   // it orders the beginnings of calls and the requests of flights
	open   context.Context // it ends at Close
	cancel context.CancelFunc
	crew   crew

	mu      sync.Mutex // guards what follows; it is taken before the lock of the crew
	byKey   map[string]*flight
	running int // also those that have been detached
}

func newFlights() *flights {
	s := &flights{byKey: map[string]*flight{}}
	s.open, s.cancel = context.WithCancel(context.Background())
	return s
}

// join returns the flight of a key, and starts one with fly if there is none. The caller must call leave.
func (s *flights) join(o order, fly func(*flight)) (f *flight, starts bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f = s.byKey[o.key]; f == nil {
		if s.running >= maxFlights {
			return nil, false, ErrTooManyLoads
		}
		fresh := &flight{order: o, elsewhere: make(chan struct{}), done: make(chan struct{})}
		if !s.crew.start(func() { fly(fresh); s.land(fresh) }) {
			return nil, false, ErrClosed
		}
		f, starts = fresh, true
		s.byKey[o.key] = f
		s.running++
	}
	f.callers++
	f.longest = max(f.longest, o.keepStale)
	return f, starts, nil
}

func (s *flights) leave(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.callers--
}

func (s *flights) land(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlist(f)
	s.running--
	close(f.done)
}

func (s *flights) unlist(f *flight) {
	if s.byKey[f.key] == f {
		delete(s.byKey, f.key)
	}
}

// detach has later callers start a new flight, because the one that there is may load an outdated value.
func (s *flights) detach(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, key)
}

// outdated is detach for a certain flight.
func (s *flights) outdated(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlist(f)
}

// deserted reports whether all callers have left a flight. Then nobody can join it any more.
func (s *flights) deserted(f *flight) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.callers == 0 {
		s.unlist(f)
	}
	return f.callers == 0
}

// staleTime is how long the stale copy of a flight's value shall outlive the key.
func (s *flights) staleTime(f *flight) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(f.longest, longestStale)
}

func (s *flights) close() {
	s.cancel()
	s.crew.wait()
}
