package client

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A script may write, and then return an error of its own that begins like one of the server.
func TestScriptWithOwnErrorRunsOnce(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	c := openCache(t, CacheOptions{}, addr)
	for _, text := range []string{"BUSY the job is taken", "TRYAGAIN later", "LOADING the truck", "NOREPLICAS of this painting"} {
		_, err := c.Do(t.Context(), "EVAL", "if redis.call('INCR', KEYS[1]) < 3 then return redis.error_reply(KEYS[1]) end", "1", text)
		var refused *ServerError
		if runs := doDirect(t, addr, "GET", text).Str; runs != "1" || !errors.As(err, &refused) || refused.Text != text {
			t.Errorf("%q: the script has run %s times, and the error is %v", text, runs, err)
		}
	}
}

func TestInternalErrorHasUnknownOutcome(t *testing.T) {
	t.Parallel()
	r := startProxy(t, startServer(t))
	c := openCache(t, CacheOptions{}, r.addr)
	r.next("n", "-ERR internal error\r\n")
	if _, err := c.Do(t.Context(), "INCR", "n"); !errors.Is(err, ErrUnsure) {
		t.Error(err)
	}
}

// A node that cannot track a key, such as a very long one, sends an invalidation after every reply.
func TestWaiterDoesNotSpin(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	r, lock := startProxy(t, addr), namesOf("k").lock
	var looks atomic.Int64
	r.on(func(args []string) string {
		if args[0] != "PTTL" || args[1] != lock {
			return ""
		}
		looks.Add(1)
		return fmt.Sprintf(":3600000\r\n>2\r\n+invalidate\r\n*1\r\n+%s\r\n", lock)
	})
	finish, _ := loading(t.Context(), openCache(t, slowLocks, addr))
	b, began := openCache(t, slowLocks, r.addr), time.Now()
	far := waiting(t, b, "far")
	eventually(t, "the lock is looked at", func() bool { return looks.Load() >= 20 })
	if took := time.Since(began); took < 10*untrackedPoll {
		t.Errorf("20 looks at the lock in %v", took)
	}
	finish <- "v"
	wantFetched(t, far, "v")
}

// The monotonic clock pauses while a machine is suspended, so the client's clock offset goes stale.
func TestWriteAfterSleep(t *testing.T) {
	t.Parallel()
	r, ctx := startProxy(t, startServer(t)), t.Context()
	c := openCache(t, CacheOptions{Connections: 1}, r.addr)
	sleep := func() {
		l, err := c.conns[0].ensureConnected(ctx)
		must(t, err)
		l.clockOffset.Add(-time.Hour.Milliseconds())
	}
	sleep()
	if err := c.Set(ctx, "k", "v", 0); err != nil {
		t.Error(err)
	}
	wantValue(t, c, "k", "v")
	must(t, c.Delete(ctx, "k"))
	sleep()
	wantFetched(t, fetched(ctx, c, constant("loaded")), "loaded")

	// An attempt that may have been applied gets no new deadline, because its dedup key has expired.
	sleep()
	r.next("k", faultLoseReply)
	if err := c.Delete(ctx, "k"); !errors.Is(err, ErrUnsure) {
		t.Errorf("after a lost reply: %v", err)
	}

	// With clock skew between nodes, the write fails immediately.
	r.on(func(args []string) string {
		if args[0] == "TIME" {
			return "*2\r\n:1\r\n:0\r\n"
		}
		return ""
	})
	if err := openCache(t, CacheOptions{}, r.addr).Delete(ctx, "k"); err == nil || errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "clocks") {
		t.Errorf("with a wrong clock: %v", err)
	}
}

func TestDiscoveryIgnoresMaxReply(t *testing.T) {
	t.Parallel()
	r := startProxy(t, startServer(t))
	status := `{"nodes":[{"id":"b","addr":"` + r.server + `"}]}` + strings.Repeat(" ", 5000)
	r.next("STATUS", fmt.Sprintf("$%d\r\n%s\r\n", len(status), status))
	if nodes := openCache(t, CacheOptions{MaxReply: 4096}, r.addr).nodes.inOrder(); len(nodes) != 2 {
		t.Errorf("the cache knows %v", nodes)
	}
}
