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
var ErrTooManyLoads = errors.New("too many keys are being loaded")

// FetchOption changes what [Cache.Fetch] does.
type FetchOption struct {
	stale time.Duration
}

// AllowStale lets Fetch return a value that expired up to d ago, while another caller loads the new one. Values loaded
// with this option are stored twice, and the stale copy lives d longer.
func AllowStale(d time.Duration) FetchOption { return FetchOption{stale: d} }

// Fetch returns the value of key. On a miss, a single caller across all processes runs load and stores the result for
// ttl (0 = no expiry). The others wait for it, unless they pass [AllowStale].
//
// load runs in its own goroutine and must use the context it is given. That context has the values of ctx, but ends
// only after CacheOptions.LoadTimeout or at Close, so that one caller's cancellation does not fail the others.
//
// If load fails, the callers in this process get its error, and a waiting process runs its own load. A panic is
// returned as a [*PanicError]. A loaded value is returned even if it could not be stored.
//
// If any Cache sets or deletes key during the load, the loaded value is neither stored nor returned to later calls.
func (c *Cache) Fetch(ctx context.Context, key string, ttl time.Duration, load func(context.Context) (string, error), options ...FetchOption) (string, error) {
	var stale time.Duration
	for _, o := range options {
		stale = max(stale, o.stale)
	}
	if err := checkTTL(ttl); err != nil {
		return "", err
	}
	if load == nil {
		return "", errors.New("the load function of Fetch is nil")
	}
	it, from, err := c.read(ctx, key)
	if err == nil && from == Missing {
		it.value, from, err = c.await(ctx, fetchRequest{namesOf(key), ttl, stale, load})
	}
	if err != nil {
		return "", err
	}
	c.opt.Hooks.read(key, from)
	return it.value, nil
}

type fetchRequest struct {
	keyNames
	ttl, keepStale time.Duration
	load           func(context.Context) (string, error)
}

// await starts or joins shared loads of a missing key until one yields a value that was current after this call began.
func (c *Cache) await(ctx context.Context, o fetchRequest) (string, Source, error) {
	began := c.flights.seq.Add(1)
	for {
		f, starts, err := c.flights.join(o, func(f *flight) { f.outcome = c.runFlight(ctx, f) })
		if err != nil {
			return "", Missing, err
		}
		out, err := c.awaitFlight(ctx, f, starts, o)
		c.flights.leave(f)
		switch {
		case err != nil && c.closed.Load():
			return "", Missing, ErrClosed
		case err != nil || out.from == FromStale || out.asOf > began:
			return out.value, out.from, err
		}
	}
}

// awaitFlight waits for f. If stale values are allowed, it returns one as soon as another caller is known to load.
func (c *Cache) awaitFlight(ctx context.Context, f *flight, starts bool, o fetchRequest) (outcome, error) {
	var lockBusy <-chan struct{}
	switch {
	case o.keepStale <= 0:
	case starts:
		lockBusy = f.lockBusy
	default:
		if value, ok := c.readStale(ctx, o); ok {
			return outcome{value: value, from: FromStale}, nil
		}
	}
	for {
		select {
		case <-f.done:
			return f.outcome, f.outcome.err
		case <-ctx.Done():
			return outcome{}, ctx.Err()
		case <-lockBusy:
			if value, ok := c.readStale(ctx, o); ok {
				return outcome{value: value, from: FromStale}, nil
			}
			lockBusy = nil
		}
	}
}

// readStale returns the key's stale copy if it is recent enough. Errors count as a miss.
func (c *Cache) readStale(ctx context.Context, o fetchRequest) (string, bool) {
	it, from, err := c.read(ctx, o.stale)
	if err != nil || from == Missing {
		return "", false
	}
	value, extra, ok := parseStale(it.value)
	// A negative age means that the key vanished early. Another client may have deleted it because it was wrong.
	age := extra - (it.expiresAt - uptime())
	return value, ok && age >= -time.Millisecond && age <= o.keepStale
}

// parseStale decodes a stale copy, "MS:VALUE", where MS is how long the copy outlives its key.
func parseStale(text string) (value string, extra time.Duration, ok bool) {
	head, value, found := strings.Cut(text, ":")
	ms, err := strconv.ParseInt(head, 10, 64)
	if !found || err != nil || ms <= 0 || ms > maxStaleTime.Milliseconds() {
		return "", 0, false
	}
	return value, time.Duration(ms) * time.Millisecond, true
}

// maxStaleTime caps how long a stale copy outlives its key, so that sums of durations cannot overflow.
const maxStaleTime = 100 * 365 * 24 * time.Hour

// PanicError is the error of a load function that has panicked.
type PanicError struct {
	Value any    // the argument of panic; nil after runtime.Goexit
	Stack []byte // stack trace of the panic
}

// Error describes the panic.
func (e *PanicError) Error() string {
	return fmt.Sprintf("the load function panicked: %v", e.Value)
}

// flight fetches a missing key for all callers in this process (singleflight). It loads, or waits for the lock.
type flight struct {
	fetchRequest               // the arguments of the Fetch that started the flight
	lockBusy     chan struct{} // closed when the lock turns out to be held by someone else
	done         chan struct{} // closed when outcome is set
	outcome      outcome

	// Guarded by flights.mu.
	callers  int
	maxStale time.Duration // largest AllowStale of any caller
}

// outcome is the result of a flight.
type outcome struct {
	value string
	from  Source
	asOf  uint64 // flights.seq at which value was current; later callers must not use it
	err   error
}

// flights tracks the running flights of a Cache.
type flights struct {
	seq        atomic.Uint64   // logical clock that orders Fetch calls and the flights' requests
	lifetime   context.Context // canceled by Close
	cancel     context.CancelFunc
	goroutines goGroup

	mu      sync.Mutex // guards what follows; acquired before goroutines.mu
	byKey   map[string]*flight
	running int // unfinished flights, including those removed from byKey
}

func newFlights() *flights {
	s := &flights{byKey: map[string]*flight{}}
	s.lifetime, s.cancel = context.WithCancel(context.Background())
	return s
}

// join returns the key's flight, starting one with run if needed. The caller must call leave.
func (s *flights) join(o fetchRequest, run func(*flight)) (f *flight, starts bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f = s.byKey[o.key]; f == nil {
		if s.running >= maxFlights {
			return nil, false, ErrTooManyLoads
		}
		fresh := &flight{fetchRequest: o, lockBusy: make(chan struct{}), done: make(chan struct{})}
		if !s.goroutines.start(func() { run(fresh); s.finish(fresh) }) {
			return nil, false, ErrClosed
		}
		f, starts = fresh, true
		s.byKey[o.key] = f
		s.running++
	}
	f.callers++
	f.maxStale = max(f.maxStale, o.keepStale)
	return f, starts, nil
}

func (s *flights) leave(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.callers--
}

func (s *flights) finish(f *flight) {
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

// detach makes later callers start a new flight, because the current one may load an outdated value.
func (s *flights) detach(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, key)
}

// detachFlight is like detach, but only if f is still its key's current flight.
func (s *flights) detachFlight(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlist(f)
}

// detachIfUnused detaches f and returns true if all its callers have left.
func (s *flights) detachIfUnused(f *flight) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.callers == 0 {
		s.unlist(f)
	}
	return f.callers == 0
}

// staleTime returns how long the stale copy of f's value should outlive the key.
func (s *flights) staleTime(f *flight) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(f.maxStale, maxStaleTime)
}

func (s *flights) close() {
	s.cancel()
	s.goroutines.wait()
}
