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
	freeAttempts = 5                // wrong passwords that one address may try without a pause
	attemptEvery = 10 * time.Second // after that, one attempt is allowed per interval
	maxGuessers  = 1024             // further addresses share a single limit
)

// LoginLimiter rate-limits wrong passwords per address. All endpoints must share one. The zero value is ready.
type Guesses struct {
	mu struct {
		sync.Mutex
		paidAt map[netip.Addr]time.Time // each wrong password extends it by attemptEvery
	}
}

// Try calls correct to check r's password. If the address is over its limit, it sets Retry-After and returns the wait
// instead. correct runs under the lock, so that concurrent attempts are all counted.
func (g *Guesses) Try(w http.ResponseWriter, r *http.Request, correct func() bool) (ok bool, waitSeconds int) {
	from, now := guesser(r.RemoteAddr), time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.paidAt == nil {
		g.mu.paidAt = map[netip.Addr]time.Time{}
	}
	maps.DeleteFunc(g.mu.paidAt, func(_ netip.Addr, at time.Time) bool { return !at.After(now) })
	if _, known := g.mu.paidAt[from]; !known && len(g.mu.paidAt) >= maxGuessers {
		from = netip.Addr{}
	}
	owed := max(0, g.mu.paidAt[from].Sub(now))
	if over := owed - (freeAttempts-1)*attemptEvery; over > 0 {
		waitSeconds = int((over + time.Second - 1) / time.Second)
		w.Header().Set("Retry-After", strconv.Itoa(waitSeconds))
		return false, waitSeconds
	}
	if ok = correct(); !ok {
		g.mu.paidAt[from] = now.Add(owed + attemptEvery)
	}
	return ok, 0
}

// limiterKey returns the address to rate-limit. For IPv6 it is the /64, since one machine may own all of it.
func guesser(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote) // unparsable addresses share the zero value
	addr := at.Addr().Unmap()
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().Addr()
	}
	return addr
}
