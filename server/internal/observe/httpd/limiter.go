package httpd

import (
	"maps"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"
)

const (
	freeAttempts    = 5                // wrong passwords that one address may try without a pause
	attemptEvery    = 10 * time.Second // interval between attempts once freeAttempts are used up
	maxTrackedAddrs = 1024             // most addresses tracked; any further ones share a single limit
)

// LoginLimiter rate-limits wrong passwords per address. All endpoints must share one. The zero value is ready.
type LoginLimiter struct {
	mu struct {
		sync.Mutex
		penaltyEnd map[netip.Addr]time.Time // by client address; each wrong password adds attemptEvery
	}
}

// Try runs the password check, correct(), for r. If r's address is over its limit, it sets Retry-After and returns the
// wait instead. The check runs under the lock, so that concurrent attempts are all counted.
func (l *LoginLimiter) Try(w http.ResponseWriter, r *http.Request, correct func() bool) (ok bool, waitSeconds int) {
	from, now := limiterKey(r.RemoteAddr), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.penaltyEnd == nil {
		l.mu.penaltyEnd = map[netip.Addr]time.Time{}
	}
	maps.DeleteFunc(l.mu.penaltyEnd, func(_ netip.Addr, at time.Time) bool { return !at.After(now) })
	if _, known := l.mu.penaltyEnd[from]; !known && len(l.mu.penaltyEnd) >= maxTrackedAddrs {
		from = netip.Addr{}
	}
	penalty := max(0, l.mu.penaltyEnd[from].Sub(now))
	if over := penalty - (freeAttempts-1)*attemptEvery; over > 0 {
		waitSeconds = int((over + time.Second - 1) / time.Second)
		w.Header().Set("Retry-After", strconv.Itoa(waitSeconds))
		return false, waitSeconds
	}
	if ok = correct(); !ok {
		l.mu.penaltyEnd[from] = now.Add(penalty + attemptEvery)
	}
	return ok, 0
}

// limiterKey returns the address to rate-limit. For IPv6 it is the /64, since one machine may own all of it.
func limiterKey(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote) // unparsable addresses share the zero value
	addr := at.Addr().Unmap()
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().Addr()
	}
	return addr
}
