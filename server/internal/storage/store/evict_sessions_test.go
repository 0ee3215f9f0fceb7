package store

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// sessionLoad describes keys that are used for a while and then never again. The number of requests is geometric, and
// the pauses between them are log-normal.
type sessionLoad struct {
	name            string
	requests, pause float64 // means; the pause is in seconds
}

const (
	activeSessions = 300 // on average
	sessionSpans   = 30  // length of a trace, in mean session lengths; the first half is warm-up
	sessionSlots   = 16
)

type sessionRequest struct {
	at    int64
	id    int32
	first bool
}

// generate returns the requests in order of time, and the value sizes by session, log-normal around 1,000 bytes.
func (l sessionLoad) generate(seed uint64, sigma float64) (requests []sessionRequest, sizes []int) {
	rng, end := rand.New(rand.NewPCG(seed, 8)), sessionSpans*(l.requests-1)*l.pause
	for id := range int32(activeSessions * sessionSpans) {
		sizes = append(sizes, int(1000*math.Exp(sigma*max(-3, min(rng.NormFloat64(), 3)))))
		for at, first := rng.Float64()*end, true; at < end && (first || rng.Float64()*l.requests > 1); first = false {
			requests = append(requests, sessionRequest{now + int64(1000*at), id, first})
			at += l.pause * math.Exp(rng.NormFloat64()-0.5)
		}
	}
	slices.SortFunc(requests, func(a, b sessionRequest) int { return cmp.Compare(a.at, b.at) })
	return requests, sizes
}

// sessionMisses replays requests with memory for a multiple of the active sessions. It returns the misses, and those of
// them that were not a session's first request.
func sessionMisses(p Policy, multiple float64, requests []sessionRequest, sizes []int) (misses, lost float64) {
	ks := newReplayedCache(p)
	defer ks.Close()
	refs, zeros, total := make([]Ref, len(sizes)), make([]byte, slices.Max(sizes)), 0
	for id, size := range sizes {
		refs[id] = ks.Ref(uint16(id%sessionSlots), 0, fmt.Appendf(nil, "%0*d", traceKeyLen, id))
		total += traceKeyLen + size
	}
	ks.limit = int64(multiple * float64(total) / sessionSpans)
	for i, r := range requests {
		if !ks.fetch(refs[r.id], zeros[:sizes[r.id]], r.at) && i >= len(requests)/2 {
			if misses++; !r.first {
				lost++
			}
		}
	}
	return misses, lost
}

// TestSessionMisses checks a load on which the density ranking alone has up to 1.6 times the misses of LRU.
func TestSessionMisses(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	testenv.CheckOnly(t, "it takes seconds")
	const worst = 1.05 // of density's misses, relative to LRU's
	for _, l := range []sessionLoad{{"short", 5, 30}, {"web", 20, 30}} {
		for _, sigma := range []float64{0, 1} {
			requests, sizes := l.generate(1, sigma)
			counted := float64(len(requests) / 2)
			for _, multiple := range []float64{0.5, 1, 1.5, 2, 4, 8} {
				lru, lruLost := sessionMisses(AllKeysLRU, multiple, requests, sizes)
				density, densityLost := sessionMisses(AllKeysDensity, multiple, requests, sizes)
				t.Logf("%-5s sigma %.0f, memory %3.1f: LRU misses %5.2f%% (evicted %5.2f%%), density %5.2f%% (%5.2f%%): %.2f", l.name, sigma,
					multiple, 100*lru/counted, 100*lruLost/counted, 100*density/counted, 100*densityLost/counted, density/lru)
				if density > worst*lru {
					t.Errorf("density has over %.2f times the misses of LRU", worst)
				}
			}
		}
	}
}

// TestRankingFollowsLoad checks that a node changes to LRU for sessions, and back for steady popularity.
func TestRankingFollowsLoad(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	ks, value := newReplayedCache(AllKeysDensity), make([]byte, 1000)
	defer ks.Close()
	ks.limit = int64(3 * activeSessions / 2 * len(value))
	fetch := func(id int, at int64) { ks.fetch(ks.Ref(uint16(id%sessionSlots), 0, fmt.Append(nil, id)), value, at) }
	check := func(when string, want Policy) {
		t.Helper()
		if got, _ := ks.Eviction(); got != want {
			t.Fatalf("%s, the node evicts by %v, want %v", when, got, want)
		}
		for i, c := range ks.forecast.mu.shadows {
			for pos, id := range c.evictable {
				if k := &ks.forecast.mu.keys[id]; !k.heldBy(i) || int(k.in[i].pos) != pos || len(c.evictable) != c.keys {
					t.Fatalf("%s, shadow %d lists %+v at %d", when, i, k, pos)
				}
			}
		}
	}
	requests, _ := sessionLoad{"short", 5, 30}.generate(1, 0)
	requests = requests[:len(requests)/4]
	for _, r := range requests {
		fetch(int(r.id), r.at)
	}
	check("after sessions", AllKeysLRU)

	z, start := newZipf(20*activeSessions, 0.99, rand.New(rand.NewPCG(1, 9))), requests[len(requests)-1].at
	for i := range int64(20_000) {
		fetch(activeSessions*sessionSpans+z.next(), start+50*i)
	}
	check("after steady reads", AllKeysDensity)
}
