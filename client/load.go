package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

// Fetch's distributed lock is a key that holds a random token and expires unless renewed. Set and Delete remove it, and
// a loaded value is stored only if the token still matches. Waiters track the lock key for invalidations.

const (
	// unlockAtClose is how long Close tries to release a lock before leaving it to expire.
	unlockAtClose = time.Second

	// untrackedPoll is the lock polling interval when tracking is unavailable.
	untrackedPoll = 100 * time.Millisecond
)

// In these scripts ARGV[3] is the token. Only lockScript needs deduplication: a delayed attempt could otherwise restore
// a lock that Delete removed. The others do nothing without the lock.
var (
	// ARGV[4] is the lock's TTL. It returns the key's value if there is one, 1 if it got the lock, and otherwise 0.
	lockScript = newScript("lock", allowOOM+dedupSource+`
local value = redis.call('GET', KEYS[1])
local holder = redis.call('GET', KEYS[2])
if value then
  if holder == ARGV[3] then redis.call('DEL', KEYS[2]) end
  return value
end
if holder == ARGV[3] or (first and not holder) then
  redis.call('SET', KEYS[2], ARGV[3], 'PX', ARGV[4])
  return 1
end
return 0`)

	renewScript = newScript("renew", allowOOM+`
if redis.call('GET', KEYS[2]) ~= ARGV[3] then return 0 end
return redis.call('PEXPIRE', KEYS[2], ARGV[4])`)

	unlockScript = newScript("unlock", allowOOM+`
if redis.call('GET', KEYS[2]) ~= ARGV[3] then return 0 end
return redis.call('DEL', KEYS[2])`)

	// ARGV[4..7] are the value, its TTL, the stale copy's extra time, and the stale copy's TTL. It returns the key's
	// existing value if there is one, 1 if it stored the new value, and otherwise 0.
	storeScript = newScript("store", `
local value = redis.call('GET', KEYS[1])
if redis.call('GET', KEYS[2]) ~= ARGV[3] then return value or 0 end
if not value then
  if ARGV[5] == '0' then redis.call('SET', KEYS[1], ARGV[4]) else redis.call('SET', KEYS[1], ARGV[4], 'PX', ARGV[5]) end
end
redis.call('DEL', KEYS[2], KEYS[3])
if not value and ARGV[5] ~= '0' and ARGV[6] ~= '0' then
  redis.call('SET', KEYS[3], ARGV[6] .. ':' .. ARGV[4], 'PX', ARGV[7])
end
return value or 1`)
)

// runFlight loads f's value, or waits while the lock holder does. Canceling the caller's context does not stop it.
func (c *Cache) runFlight(caller context.Context, f *flight) outcome {
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	defer cancel()
	defer context.AfterFunc(c.flights.lifetime, cancel)()

	for from, pause := FromCluster, minBackoff; ; from, pause = FromLoad, min(2*pause, untrackedPoll) {
		token, asOf := rand.Text(), c.flights.seq.Add(1)
		v, err := c.run(ctx, lockScript, f.keyNames, token, millis(c.opt.LockTime))
		switch {
		case err != nil && ctx.Err() != nil:
			c.unlock(ctx, f, token)
			return outcome{err: ErrClosed}
		case err != nil:
			return outcome{err: err}
		case v.Kind == KindBulk:
			return outcome{value: v.Str, from: from, asOf: asOf}
		case v.Int == 1:
			return c.loadAndStore(ctx, f, token, asOf)
		case from == FromCluster:
			close(f.lockBusy)
		}
		if err := c.awaitLock(ctx, f, pause); err != nil || c.flights.detachIfUnused(f) {
			return outcome{err: err}
		}
	}
}

// awaitLock waits until another holder's lock may be gone. An invalidation wakes it no sooner than pause, because a
// node that cannot track the lock sends one after every reply.
func (c *Cache) awaitLock(ctx context.Context, f *flight, pause time.Duration) error {
	soonest := time.After(pause)
	w := c.local.watch(f.lock)
	defer c.local.unwatch(w)
	k, err := c.connFor(f.key).send(ctx, &request{name: "watch", commands: [][]string{{"PTTL", f.lock}}, track: true})
	if err != nil {
		return err
	}
	wait := c.opt.LockTime
	switch ms := k.replies[0].Int; {
	case ms == -2: // the lock is gone
		return nil
	case ms >= 0 && ms < wait.Milliseconds():
		wait = time.Duration(ms+1) * time.Millisecond
	}
	if !k.tracked {
		wait = min(wait, untrackedPoll)
	}
	select {
	case <-w.changed:
		<-soonest
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// loadAndStore loads and stores the value under the lock. locked is flights.seq from when the lock was requested.
func (c *Cache) loadAndStore(ctx context.Context, f *flight, token string, locked uint64) outcome {
	var renewer sync.WaitGroup
	renewing, stop := context.WithCancel(ctx)
	renewer.Go(func() { c.renew(renewing, f, token) })
	defer renewer.Wait()
	defer stop()

	began := uptime()
	value, err := c.callLoad(ctx, f.load)
	if hook := c.opt.Hooks.Load; hook != nil {
		hook(f.key, uptime()-began, err)
	}
	if err != nil {
		stop()
		c.unlock(ctx, f, token)
		return outcome{err: err}
	}

	extra := c.flights.staleTime(f).Truncate(time.Millisecond)
	asOf := c.flights.seq.Add(1)
	v, err := c.run(ctx, storeScript, f.keyNames, token, value, millis(f.ttl), millis(extra), millis(min(f.ttl, maxStaleTime)+extra))
	stop()
	switch {
	case err != nil: // the store failed: the Request hook has the error, and the loaded value is still returned
		c.unlock(ctx, f, token)
	case v.Kind == KindBulk:
		return outcome{value: v.Str, from: FromLoad, asOf: asOf}
	case v.Int == 1:
		return outcome{value: value, from: FromLoad, asOf: asOf}
	}
	return outcome{value: value, from: FromLoad, asOf: locked}
}

// callLoad runs load with a timeout, and abandons it if it ignores its context.
func (c *Cache) callLoad(ctx context.Context, load func(context.Context) (string, error)) (string, error) {
	limited, cancel := context.WithTimeout(ctx, c.opt.LoadTimeout)
	defer cancel()
	result := make(chan outcome, 1)
	go func() {
		var out outcome
		returned := false
		defer func() {
			if !returned {
				out.err = &PanicError{Value: recover(), Stack: debug.Stack()}
			}
			result <- out
		}()
		out.value, out.err = load(limited)
		returned = true
	}()
	select {
	case out := <-result:
		return out.value, out.err
	case <-limited.Done():
	}
	if ctx.Err() != nil {
		return "", ErrClosed
	}
	return "", fmt.Errorf("the load function timed out after %v: %w", c.opt.LoadTimeout, limited.Err())
}

// renew keeps a lock until the context ends, or the lock is lost.
func (c *Cache) renew(ctx context.Context, f *flight, token string) {
	tick := time.NewTicker(c.opt.LockTime / 4)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if v, err := c.run(ctx, renewScript, f.keyNames, token, millis(c.opt.LockTime)); err == nil && v.Int == 0 {
			c.flights.detachFlight(f)
			return
		}
	}
}

// unlock releases the lock, even if ctx has ended, so that others need not wait for it to expire.
func (c *Cache) unlock(ctx context.Context, f *flight, token string) {
	limit := c.opt.Timeout
	if ctx.Err() != nil {
		limit = unlockAtClose
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	_, _ = c.run(ctx, unlockScript, f.keyNames, token) // errors go to the Request hook
}
