package clustertest

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A scan for the biggest keys raises the clients' p99 by less than half. RINGCACHE_KEYS overrides the number of keys.
// Rounds with and without a scan alternate, so that drift of the machine affects both.
func TestBigKeysLatency(t *testing.T) {
	testenv.Timed(t, "asserts on latency")
	const rounds, batch = 5, 1000
	keys, err := strconv.Atoi(cmp.Or(os.Getenv("RINGCACHE_KEYS"), "5000000"))
	if err != nil || keys < 1 {
		t.Fatal("RINGCACHE_KEYS must be a positive number")
	}
	c := Start(t, Options{})
	c.WaitBalanced()
	admin := c.Nodes[0].Client()
	for from := 0; from < keys; from += batch {
		args := []any{"mset"}
		for i := from; i < min(from+batch, keys); i++ {
			args = append(args, "key:"+strconv.Itoa(i), "0123456789abcdef")
		}
		mustDo(t, admin, args...)
	}
	planted := []string{"huge", "big", "large", "sizable"}
	for i, key := range planted {
		mustDo(t, admin, "set", key, strings.Repeat("x", 1<<20>>i))
	}

	// Few clients leave the CPUs partly idle and have the lowest p99. Many compete with the scan for CPU time.
	for _, n := range []int{1, 16} {
		clients := make([]*redis.Client, n)
		for i := range clients {
			clients[i] = c.Nodes[i%len(c.Nodes)].Client()
		}
		p99During(t, clients, keys, func() { <-time.After(time.Second) }) // warm up
		var ratios []float64
		for range rounds {
			var scan bigKeysScan
			var took time.Duration
			with := p99During(t, clients, keys, func() {
				began := time.Now()
				scan = scanBigKeys(t, admin)
				took = time.Since(began)
			})
			without := p99During(t, clients, keys, func() { <-time.After(took) })
			ratios = append(ratios, float64(with)/float64(without))
			t.Logf("%d clients: p99 %v without a scan, %v with; ratio %.2f; %d keys scanned in %v", n, without, with, ratios[len(ratios)-1], scan.Scanned, took.Round(time.Millisecond))
			found := slices.EqualFunc(scan.Keys[:min(len(scan.Keys), len(planted))], planted, func(k viewedKey, name string) bool { return k.Key == name })
			if !found || scan.Scanned != keys+len(planted) || took > time.Minute {
				t.Errorf("the scan took %v, and found %+v", took, scan)
			}
		}
		slices.Sort(ratios)
		if t.Logf("%d clients: median ratio %.2f", n, ratios[rounds/2]); ratios[rounds/2] >= 1.5 {
			t.Error("the scan raises p99 by half or more")
		}
	}
}

// p99During returns the p99 latency while during runs. Each client sends 90% GET and 10% SET, one at a time.
func p99During(t *testing.T, clients []*redis.Client, keys int, during func()) time.Duration {
	var running sync.WaitGroup
	var stop atomic.Bool
	times := make([][]time.Duration, len(clients))
	for n, c := range clients {
		running.Go(func() {
			for i := 0; i == 0 || !stop.Load(); i++ {
				args := []any{"get", "key:" + strconv.Itoa((i*len(clients)+n)*7919%keys)}
				if i%10 == 0 {
					args = []any{"set", args[1], "fedcba9876543210"}
				}
				began := time.Now()
				err := c.Do(t.Context(), args...).Err()
				if times[n] = append(times[n], time.Since(began)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	func() {
		defer running.Wait()
		defer stop.Store(true)
		during()
	}()
	all := slices.Concat(times...)
	slices.Sort(all)
	return all[len(all)*99/100]
}
