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
	attemptEvery = 10 * time.Second // after them, it may try one so often
	maxGuessers  = 1024             // addresses that are counted apart; all further ones share one count
)

// Guesses limits how often an address may try a wrong password. All paths of a port that take a password must share one. The zero value is ready.
type Guesses struct {
	mu struct {
		sync.Mutex
		paidAt map[netip.Addr]time.Time // each wrong password adds attemptEvery, from now on
	}
}

// Try calls correct to check the password of a request, unless its address has to wait. Then it returns for how many seconds, and sets the
// header Retry-After. correct runs under the lock, so that attempts at the same time are all counted.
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

// guesser is the address by which attempts are counted. With IPv6 it is the network, since one machine may have all addresses in it.
func guesser(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote) // all that have no address share the zero value
	addr := at.Addr().Unmap()
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().Addr()
	}
	return addr
}
