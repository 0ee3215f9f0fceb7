package client

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func constant(value string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return value, nil }
}

// fetched starts a Fetch of the key "k". The channel gets its value, or its error as text.
func fetched(ctx context.Context, c *Cache, load func(context.Context) (string, error), options ...FetchOption) <-chan string {
	result := make(chan string, 1)
	go func() {
		v, err := c.Fetch(ctx, "k", time.Hour, load, options...)
		if err != nil {
			v = err.Error()
		}
		result <- v
	}()
	return result
}

// loading starts a Fetch, and returns once its load runs. The load returns what is sent to finish.
func loading(ctx context.Context, c *Cache, options ...FetchOption) (finish chan<- string, result <-chan string) {
	began, value := make(chan struct{}), make(chan string, 1)
	result = fetched(ctx, c, func(ctx context.Context) (string, error) {
		close(began)
		select {
		case v := <-value:
			if v == "fail" {
				return "", errors.New("failed")
			}
			return v, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}, options...)
	<-began
	return value, result
}

// waiting starts a Fetch, and returns once it has joined a flight.
func waiting(t *testing.T, c *Cache, value string) <-chan string {
	t.Helper()
	callers := func() int {
		c.flights.mu.Lock()
		defer c.flights.mu.Unlock()
		if f := c.flights.byKey["k"]; f != nil {
			return f.callers
		}
		return 0
	}
	before := callers()
	result := fetched(t.Context(), c, constant(value))
	eventually(t, "the caller waits", func() bool { return callers() > before })
	return result
}

func wantFetched(t *testing.T, result <-chan string, want string) {
	t.Helper()
	select {
	case got := <-result:
		if got != want {
			t.Errorf("Fetch has returned %q, want %q", got, want)
		}
	case <-time.After(30 * time.Second):
		t.Fatalf("Fetch has not returned %q", want)
	}
}

// slowLocks makes locks effectively permanent, so that no test passes by waiting for one to expire.
var slowLocks = CacheOptions{LockTime: time.Hour}

func TestFetchWaitsWithoutPolling(t *testing.T) {
	t.Parallel()
	for _, local := range []int{0, -1} {
		addr := startServer(t)
		var watches atomic.Int64
		o := slowLocks
		o.LocalBytes, o.Hooks.Request = local, func(name string, _ time.Duration, _ error) {
			if name == "watch" {
				watches.Add(1)
			}
		}
		a, b := openCache(t, o, addr), openCache(t, o, addr)
		finish, first := loading(t.Context(), a)
		near, far := waiting(t, a, "near"), waiting(t, b, "far")
		eventually(t, "the lock is watched", func() bool { return watches.Load() > 0 })
		finish <- "v"
		for _, result := range []<-chan string{first, near, far} {
			wantFetched(t, result, "v")
		}
		if ttl := doDirect(t, addr, "TTL", "k").Int; watches.Load() > 1 || ttl < 3000 || ttl > 3600 || doDirect(t, addr, "EXISTS", namesOf("k").lock, namesOf("k").stale).Int != 0 {
			t.Errorf("%d looks at the lock, a time to live of %d, or helper keys are left", watches.Load(), ttl)
		}
	}
}

func TestNodeWithoutTracking(t *testing.T) {
	t.Parallel()
	r := startProxy(t, startServer(t))
	r.on(func(args []string) string {
		if args[0] == "CLIENT" {
			return "-ERR unknown subcommand\r\n"
		}
		return ""
	})
	a, b := openCache(t, slowLocks, r.addr), openCache(t, slowLocks, r.addr)
	finish, _ := loading(t.Context(), a)
	far := waiting(t, b, "far")
	finish <- "v"
	wantFetched(t, far, "v")
	wantValue(t, b, "k", "v")
	doDirect(t, r.server, "SET", "k", "new")
	wantValue(t, b, "k", "new")
}

func TestLoadFails(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	a, b := openCache(t, slowLocks, addr), openCache(t, slowLocks, addr)
	finish, first := loading(t.Context(), a)
	near, far := waiting(t, a, "near"), waiting(t, b, "far")
	finish <- "fail"
	wantFetched(t, first, "failed")
	wantFetched(t, near, "failed")
	wantFetched(t, far, "far")
}

func TestLoadPanicsOrHangs(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	c := openCache(t, slowLocks, addr)
	for want, load := range map[any]func(context.Context) (string, error){
		"boom": func(context.Context) (string, error) { panic("boom") },
		nil:    func(context.Context) (string, error) { runtime.Goexit(); return "", nil },
	} {
		var panicked *PanicError
		if _, err := c.Fetch(t.Context(), "k", 0, load); !errors.As(err, &panicked) || panicked.Value != want {
			t.Errorf("want a panic with %v, got %v", want, err)
		}
	}
	hasty := openCache(t, CacheOptions{LockTime: time.Hour, LoadTimeout: 20 * time.Millisecond}, addr)
	if _, err := hasty.Fetch(t.Context(), "k", 0, func(context.Context) (string, error) {
		<-t.Context().Done()
		return "late", nil
	}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a load that hangs: %v", err)
	}
	wantFetched(t, fetched(t.Context(), c, constant("v")), "v")
}

func TestFirstCallerLeaves(t *testing.T) {
	t.Parallel()
	c := openCache(t, slowLocks, startServer(t))
	ctx, cancel := context.WithCancel(t.Context())
	finish, first := loading(ctx, c)
	cancel()
	wantFetched(t, first, context.Canceled.Error())
	second := waiting(t, c, "second")
	finish <- "v"
	wantFetched(t, second, "v")
}

func TestCloseReleasesLock(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	a, b := openCache(t, slowLocks, addr), openCache(t, CacheOptions{}, addr)
	_, first := loading(t.Context(), a)
	far := waiting(t, b, "far")
	a.Close()
	wantFetched(t, first, ErrClosed.Error())
	wantFetched(t, far, "far")
}

// A lock is renewed while its holder is connected, and expires after the holder is partitioned away.
func TestLockIsRenewed(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	t.Parallel()
	addr := startServer(t)
	r := startProxy(t, addr)
	var renewals atomic.Int64
	a := openCache(t, CacheOptions{LockTime: 3 * time.Second, Hooks: Hooks{Request: func(name string, _ time.Duration, _ error) {
		if name == "renew" {
			renewals.Add(1)
		}
	}}}, r.addr)
	finish, first := loading(t.Context(), a)
	far := waiting(t, openCache(t, slowLocks, addr), "far")
	eventually(t, "the load takes longer than its lock", func() bool { return renewals.Load() > 4 })
	if len(far) > 0 {
		t.Fatal("a second load has run")
	}
	r.on(func([]string) string { return faultCut })
	wantFetched(t, far, "far")
	r.before.Store(nil)
	finish <- "late"
	wantFetched(t, first, "far")
	wantValue(t, a, "k", "far")
}

func TestWriteDuringLoad(t *testing.T) {
	t.Parallel()
	addr, ctx := startServer(t), t.Context()
	a, b := openCache(t, slowLocks, addr), openCache(t, slowLocks, addr)
	for _, set := range []func(){func() { b.Set(ctx, "k", "set", 0) }, func() { doDirect(t, addr, "SET", "k", "set") }} {
		finish, first := loading(ctx, a)
		set()
		finish <- "outdated"
		wantFetched(t, first, "set")
		wantValue(t, a, "k", "set")
		must(t, a.Delete(ctx, "k"))
	}

	// A caller who comes after the delete of another process joins the old load, and must not get its value.
	finish, first := loading(ctx, a)
	must(t, b.Delete(ctx, "k"))
	later := waiting(t, a, "new")
	finish <- "outdated"
	wantFetched(t, first, "outdated")
	wantFetched(t, later, "new")
	must(t, a.Delete(ctx, "k"))

	// After a Delete on the same Cache, a new caller does not wait for the old load at all.
	finish, first = loading(ctx, a)
	must(t, a.Delete(ctx, "k"))
	wantFetched(t, fetched(ctx, a, constant("new")), "new")
	finish <- "outdated"
	wantFetched(t, first, "new")
}

func TestFetchLosesRequests(t *testing.T) {
	t.Parallel()
	r, ctx := startProxy(t, startServer(t)), t.Context()
	c := openCache(t, slowLocks, r.addr)
	for _, s := range []*script{lockScript, storeScript} {
		for _, fault := range []string{faultCut, faultLoseReply} {
			var loads atomic.Int64
			hit := r.next(s.sha, fault)
			wantFetched(t, fetched(ctx, c, func(context.Context) (string, error) { return fmt.Sprint(loads.Add(1)), nil }), "1")
			<-hit
			wantValue(t, c, "k", "1")
			must(t, c.Delete(ctx, "k"))
		}
	}

	// A late try does not bring back a lock that Delete has removed.
	late := r.next(lockScript.sha, faultCut)
	finish, first := loading(ctx, c)
	must(t, openCache(t, slowLocks, r.server).Delete(ctx, "k"))
	doDirect(t, r.server, <-late...)
	finish <- "outdated"
	<-first
	wantValue(t, c, "k", absent)
}

func TestAllowStale(t *testing.T) {
	t.Parallel()
	addr, ctx, hour := startServer(t), t.Context(), AllowStale(time.Hour)
	a, b := openCache(t, slowLocks, addr), openCache(t, slowLocks, addr)
	store := func(ttl time.Duration) {
		must(t, a.Delete(ctx, "k"))
		_, err := a.Fetch(ctx, "k", ttl, constant("old:1"), hour)
		must(t, err)
	}
	store(time.Millisecond)
	eventually(t, "the key has expired 5 ms ago", func() bool { return doDirect(t, addr, "PTTL", namesOf("k").stale).Int < time.Hour.Milliseconds()-5 })
	finish, first := loading(ctx, a, hour)
	wantFetched(t, fetched(ctx, a, constant("near"), hour), "old:1")
	wantFetched(t, fetched(ctx, b, constant("far"), hour), "old:1")
	if _, ok := b.readStale(ctx, fetchRequest{keyNames: namesOf("k"), keepStale: time.Millisecond}); ok {
		t.Error("a value is taken that is older than the caller allows")
	}
	strict := waiting(t, b, "strict")
	finish <- "new"
	wantFetched(t, first, "new")
	wantFetched(t, strict, "new")

	for name, remove := range map[string]func(){"Delete": func() { a.Delete(ctx, "k") }, "DEL": func() { doDirect(t, addr, "DEL", "k") }} {
		store(time.Hour)
		remove()
		if v, ok := a.readStale(ctx, fetchRequest{keyNames: namesOf("k"), keepStale: never}); ok {
			t.Errorf("%q is taken after %s", v, name)
		}
	}
}

func TestTooManyLoads(t *testing.T) {
	t.Parallel()
	c := openCache(t, slowLocks, startServer(t))
	c.flights.running = maxFlights - 1
	loading(t.Context(), c)
	if _, err := c.Fetch(t.Context(), "other", 0, constant("v")); err != ErrTooManyLoads {
		t.Error(err)
	}
}
