package clustertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

func openCache(t testing.TB, o client.CacheOptions, addr string) *client.Cache {
	t.Helper()
	o.Patience = readyTimeout
	var cache *client.Cache
	Eventually(t, readyTimeout, "the cache opens", func() bool { // Open may time out on a busy machine
		var err error
		cache, err = client.Open(t.Context(), []string{addr}, o)
		return err == nil
	})
	t.Cleanup(func() { cache.Close() })
	return cache
}

// cacheUsers runs two caches under load: one writes increasing numbers, and the other reads them.
type cacheUsers struct {
	t              *testing.T
	writer, reader *client.Cache
	ctx            context.Context
	stop           context.CancelFunc
	running        sync.WaitGroup
	rounds         []*atomic.Int64 // per goroutine
	local          atomic.Int64    // hits in the reader's local cache
	longest        atomic.Int64    // slowest round, in nanoseconds
	truth          map[string]*atomic.Int64
}

// startCacheUsers gives both caches one address only, so they have to learn the others.
func startCacheUsers(t *testing.T, via *Node, o client.CacheOptions, prefix string) *cacheUsers {
	u := &cacheUsers{t: t, truth: map[string]*atomic.Int64{}}
	u.writer = openCache(t, o, via.Addr())
	o.Hooks.Read = func(_ string, from client.Source) {
		if from == client.FromLocal {
			u.local.Add(1)
		}
	}
	u.reader = openCache(t, o, via.Addr())
	u.ctx, u.stop = context.WithCancel(t.Context())
	t.Cleanup(func() { u.stop(); u.running.Wait() })
	for i := range 8 {
		u.useSet(fmt.Sprint(prefix, "set", i))
		u.useFetch(fmt.Sprint(prefix, "fetch", i))
	}
	return u
}

// repeat calls read periodically. Values must be monotonic, and no lower than the minimum that read returns.
func (u *cacheUsers) repeat(key string, pace time.Duration, read func(context.Context) (value string, least int64, err error)) {
	rounds := new(atomic.Int64)
	u.rounds = append(u.rounds, rounds)
	u.running.Go(func() {
		tick := time.NewTicker(pace)
		defer tick.Stop()
		for seen := int64(0); u.ctx.Err() == nil; <-tick.C {
			began := time.Now()
			value, least, err := read(context.Background())
			n, _ := strconv.ParseInt(value, 10, 64)
			if err != nil && !errors.Is(err, client.ErrNotFound) || n < max(seen, least) {
				u.t.Errorf("%s is %q, %v; it was %d, and must be %d at least", key, value, err, seen, least)
			}
			seen = n
			rounds.Add(1)
			if took := int64(time.Since(began)); took > u.longest.Load() {
				u.longest.Store(took)
			}
		}
	})
}

// cacheReadPace returns the think time of a reader, which is shorter than that of any writer.
func cacheReadPace() time.Duration {
	if measured() {
		return 5 * time.Millisecond
	}
	return 15 * time.Millisecond
}

func (u *cacheUsers) useSet(key string) {
	truth := new(atomic.Int64)
	u.truth[key] = truth
	u.repeat(key, 30*time.Millisecond, func(ctx context.Context) (string, int64, error) {
		n := truth.Add(1)
		if err := u.writer.Set(ctx, key, fmt.Sprint(n), 0); err != nil {
			return "", 0, err
		}
		value, err := u.writer.Get(ctx, key)
		return value, n, err
	})
	u.repeat(key, cacheReadPace(), func(ctx context.Context) (string, int64, error) {
		value, err := u.reader.Get(ctx, key)
		return value, 0, err
	})
}

// useFetch follows the cache-aside pattern: it updates the source of truth, then deletes the key.
func (u *cacheUsers) useFetch(key string) {
	truth := new(atomic.Int64)
	u.truth[key] = truth
	load := func(context.Context) (string, error) { return fmt.Sprint(truth.Load()), nil }
	u.repeat(key, 50*time.Millisecond, func(ctx context.Context) (string, int64, error) {
		n := truth.Add(1)
		if err := u.writer.Delete(ctx, key); err != nil {
			return "", 0, err
		}
		value, err := u.writer.Fetch(ctx, key, time.Hour, load)
		return value, n, err
	})
	u.repeat(key, cacheReadPace(), func(ctx context.Context) (string, int64, error) {
		value, err := u.reader.Fetch(ctx, key, time.Hour, load)
		return value, 0, err
	})
}

func (u *cacheUsers) awaitFlowing() {
	u.t.Helper()
	var before []int64
	for _, rounds := range u.rounds {
		before = append(before, rounds.Load())
	}
	local := u.local.Load()
	for i, rounds := range u.rounds {
		Eventually(u.t, readyTimeout, "each caller goes on", func() bool { return rounds.Load() > before[i]+3 })
	}
	Eventually(u.t, readyTimeout, "values are served from the process", func() bool { return u.local.Load() > local })
}

// end stops the load and checks that both caches converge to the latest values.
func (u *cacheUsers) end() {
	u.t.Helper()
	u.stop()
	u.running.Wait()
	for key, truth := range u.truth {
		for _, cache := range []*client.Cache{u.writer, u.reader} {
			Eventually(u.t, replyTimeout, key+" has its last value", func() bool {
				value, _ := cache.Get(u.t.Context(), key)
				return value == fmt.Sprint(truth.Load())
			})
		}
	}
	u.writer.Close()
	u.reader.Close()
}

// The node that the caches use is killed, paused or shut down. `make soak` applies each fault to each node.
func TestCacheOutlivesNodes(t *testing.T) {
	parallel(t)
	outliveNodes(t, Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}}), client.CacheOptions{}, testenv.Iterations(9, 3))
}

// The same holds over TLS, for the user of docs/security.md, who logs in by certificate.
func TestCacheOutlivesTLSNodes(t *testing.T) {
	parallel(t)
	certs := testenv.NewCerts(t)
	c := Start(t, Options{TLS: certs, Args: []string{"--node-timeout", FailoverTimeout, "--tls-cluster", "yes", "--tls-auth-clients-user", "CN"}})
	mustDo(t, c.Nodes[0].Client(), "acl", "setuser", "app", "on", "~app:*", "+@all", "-@dangerous", "+cluster|status",
		"~ringcache:{*}:lock:app:*", "~ringcache:{*}:stale:app:*", "~ringcache:{*}:done:*")
	_, cert, key := certs.Issue(t, tlsconf.Request{Name: "app"})
	config, err := tlsconf.Client(tlsconf.ClientOptions{CAFile: certs.CAFile, CertFile: cert, KeyFile: key})
	if err != nil {
		t.Fatal(err)
	}
	outliveNodes(t, c, client.CacheOptions{User: "app", TLSConfig: config}, testenv.Iterations(9, 1))
}

func outliveNodes(t *testing.T, c *Cluster, o client.CacheOptions, rounds int) {
	faults := []struct {
		name       string
		begin, end func(*Node)
	}{
		{"kill", (*Node).Kill, func(n *Node) { n.Start() }},
		{"hang", func(n *Node) { n.Signal(syscall.SIGSTOP) }, func(n *Node) { n.Signal(syscall.SIGCONT) }},
		{"stop", (*Node).Stop, func(n *Node) { n.Start() }},
	}
	c.WaitHealthy()
	for round := range rounds {
		fault, victim := faults[round%3], c.Nodes[(round+round/3)%3]
		u := startCacheUsers(t, victim, o, fmt.Sprint("app:", round))
		u.awaitFlowing()
		fault.begin(victim)
		u.awaitFlowing()
		fault.end(victim)
		c.WaitHealthy()
		u.awaitFlowing()
		u.end()
		t.Logf("%s of %s: the longest pause was %v", fault.name, victim.Addr(), time.Duration(u.longest.Load()).Round(time.Millisecond))
	}
}

// The scripts of a cache work on real nodes, also with long values, in another database, and when memory is full.
func TestCacheOnFullNodes(t *testing.T) {
	parallel(t)
	c, ctx := Start(t, Options{Args: []string{"--maxmemory", "64mb", "--maxmemory-policy", "noeviction"}}), t.Context()
	cache := openCache(t, client.CacheOptions{DB: 5, Timeout: replyTimeout}, c.Nodes[0].Addr())
	for _, key := range []string{"", "a", "b", "c"} {
		value := strings.Repeat(key, 5<<20)
		err := cache.Set(ctx, key, value, time.Hour)
		if got, err2 := cache.Get(ctx, key); got != value || err != nil || err2 != nil {
			t.Errorf("%q has %d bytes: %v, %v", key, len(got), err, err2)
		}
	}
	for _, n := range c.Nodes {
		n.Client().ConfigSet(ctx, "maxmemory", "1")
	}
	Eventually(t, replyTimeout, "Set is refused", func() bool {
		var refused *client.ServerError
		return errors.As(cache.Set(ctx, "a", "v", 0), &refused) && refused.Code() == "OOM"
	})
	if err := cache.Delete(ctx, "a"); err != nil {
		t.Error(err)
	}
	if value, err := cache.Fetch(ctx, "a", 0, func(context.Context) (string, error) { return "loaded", nil }); value != "loaded" || err != nil {
		t.Errorf("Fetch: %.20q, %v", value, err)
	}
}

// fetcherVariable holds a node address, and turns the test binary into a child process that calls Fetch.
const (
	fetcherVariable = "RINGCACHE_TEST_FETCHER"
	fetchers        = 4
	fetchesOfEach   = 250
)

// runFetcher fetches each key from stdin many times concurrently, and prints the distinct results. Its loader records
// its PID, and blocks until the test supplies a value.
func runFetcher(t *testing.T, addr string) {
	var asked atomic.Int64
	cache := openCache(t, client.CacheOptions{Timeout: replyTimeout, LockTime: 6 * time.Second, Hooks: client.Hooks{Request: func(name string, _ time.Duration, _ error) {
		if name == "get" && asked.Add(1) == fetchesOfEach {
			fmt.Println("asked")
		}
	}}}, addr)
	for in := bufio.NewScanner(os.Stdin); in.Scan(); asked.Store(0) {
		key, answers := in.Text(), make([]string, fetchesOfEach)
		var callers sync.WaitGroup
		for i := range answers {
			callers.Go(func() {
				value, err := cache.Fetch(t.Context(), key, time.Hour, func(ctx context.Context) (string, error) {
					conn, err := client.Dial(ctx, addr, client.Options{})
					if err != nil {
						return "", err
					}
					defer conn.Close()
					replies, err := conn.Pipeline(ctx, []string{"RPUSH", key + " loaders", fmt.Sprint(os.Getpid())}, []string{"BLPOP", fmt.Sprint(key, " for ", os.Getpid()), "0"})
					if err != nil {
						return "", err
					}
					return replies[1].Elems[1].Str, nil
				})
				answers[i] = fmt.Sprint(value, " ", err)
			})
		}
		callers.Wait()
		fmt.Println(slices.Compact(answers))
	}
}

type fetcher struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Scanner
}

func startFetcher(t *testing.T, via *Node) *fetcher {
	ctx, cancel := context.WithTimeout(t.Context(), 2*readyTimeout)
	cmd := testenv.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stderr = append(os.Environ(), fetcherVariable+"="+via.Addr()), os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); cmd.Wait() })
	return &fetcher{cmd, in, bufio.NewScanner(out)}
}

func (f *fetcher) expect(t *testing.T, line string) {
	t.Helper()
	if f.out.Scan(); f.out.Text() != line {
		t.Fatalf("a process has said %q, want %q", f.out.Text(), line)
	}
}

func TestFetchLoadsOnce(t *testing.T) {
	if addr := os.Getenv(fetcherVariable); addr != "" {
		runFetcher(t, addr)
		return
	}
	parallel(t)
	c := Start(t, Options{})
	ctx, look := t.Context(), c.Nodes[0].Client()
	processes := map[string]*fetcher{}
	for i := range fetchers {
		f := startFetcher(t, c.Nodes[i%len(c.Nodes)])
		processes[fmt.Sprint(f.cmd.Process.Pid)] = f
	}
	for _, key := range []string{"plain", "a{tag}b", "odd}{}{", "dies"} {
		loader := func(i int64) (pid string) {
			Eventually(t, replyTimeout, "a load runs", func() bool { pid = look.LIndex(ctx, key+" loaders", i).Val(); return pid != "" })
			return pid
		}
		for _, f := range processes {
			fmt.Fprintln(f.in, key)
		}
		for _, f := range processes {
			f.expect(t, "asked")
		}
		pid, loads := loader(0), int64(1)
		locks := look.Keys(ctx, "ringcache:*:lock:*").Val()
		if len(locks) != 1 || !strings.HasSuffix(locks[0], key) || look.ClusterKeySlot(ctx, locks[0]).Val() != look.ClusterKeySlot(ctx, key).Val() {
			t.Errorf("the locks of %q are %q, and not one in its slot", key, locks)
		}
		if key == "dies" {
			processes[pid].cmd.Process.Kill()
			delete(processes, pid)
			pid, loads = loader(1), 2
		}
		look.RPush(ctx, key+" for "+pid, "value")
		for _, f := range processes {
			f.expect(t, "[value <nil>]")
		}
		if n, value := look.LLen(ctx, key+" loaders").Val(), look.Get(ctx, key).Val(); n != loads || value != "value" {
			t.Errorf("%q was loaded %d times, and is %q", key, n, value)
		}
	}
}

// cacheReads returns two ways to read a value of 100 bytes: from the process, and from a node over a connection.
func cacheReads(t testing.TB) (hot, loopback func(*testing.B)) {
	addr, ctx, value := Start(t, Options{Nodes: 1}).Nodes[0].Addr(), t.Context(), strings.Repeat("v", 100)
	cache := openCache(t, client.CacheOptions{}, addr)
	conn, err := client.Dial(ctx, addr, client.Options{})
	if err = errors.Join(err, cache.Set(ctx, "user:1234", value, time.Hour)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	hot = func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if v, err := cache.Get(ctx, "user:1234"); len(v) != len(value) {
				b.Fatal(v, err)
			}
		}
	}
	loopback = func(b *testing.B) {
		for b.Loop() {
			if v, err := conn.Do(ctx, "GET", "user:1234"); len(v.Str) != len(value) {
				b.Fatal(v, err)
			}
		}
	}
	return hot, loopback
}

func BenchmarkCacheRead(b *testing.B) {
	hot, loopback := cacheReads(b)
	b.Run("hot", hot)
	b.Run("loopback", loopback)
}

// BenchmarkCacheCluster measures concurrent writes and misses. Plain SET is the baseline for the overhead of Set.
func BenchmarkCacheCluster(b *testing.B) {
	c, ctx, value := Start(b, Options{}), b.Context(), strings.Repeat("v", 100)
	c.WaitBalanced()
	cache := openCache(b, client.CacheOptions{}, c.Nodes[0].Addr())
	for _, op := range []struct {
		name string
		do   func(key string) error
	}{
		{"Set", func(key string) error { return cache.Set(ctx, key, value, time.Hour) }},
		{"plain SET", func(key string) error { _, err := cache.Do(ctx, "SET", key, value, "EX", "3600"); return err }},
		{"Get", func(key string) error { _, err := cache.Get(ctx, "missing "+key); return err }},
	} {
		b.Run(op.name, func(b *testing.B) {
			var n atomic.Int64
			b.SetParallelism(64)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := op.do(fmt.Sprint(n.Add(1) % 100_000)); err != nil && !errors.Is(err, client.ErrNotFound) {
						b.Error(err)
					}
				}
			})
		})
	}
}

func TestHotValueIsFast(t *testing.T) {
	testenv.Timed(t, "it measures time")
	hot, loopback := cacheReads(t)
	near, far := testing.Benchmark(hot).NsPerOp(), testing.Benchmark(loopback).NsPerOp()
	t.Logf("a read takes %d ns from the process, and %d ns over loopback", near, far)
	if near == 0 || far < 100*near {
		t.Error("that is not 100 times as fast")
	}
}
