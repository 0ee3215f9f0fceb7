package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestCacheValues(t *testing.T) {
	t.Parallel()
	addr, ctx := testenv.RedisServer(t), t.Context()
	c := openCache(t, CacheOptions{}, addr)
	for key, value := range map[string]string{"": "", "k": "v", "a{b}{": "\r\n\x00\xff", "{}": strings.Repeat("x", 9<<20)} {
		wantValue(t, c, key, absent)
		must(t, c.Set(ctx, key, value, 0))
		wantValue(t, c, key, value)
		if doDirect(t, addr, "GET", key).Str != value || doDirect(t, addr, "PTTL", key).Int != -1 {
			t.Errorf("another client does not find %q as it was set", key)
		}
		must(t, c.Delete(ctx, key))
		wantValue(t, c, key, absent)
	}
	must(t, c.Set(ctx, "long", "v", never))
	warm(t, c, "long")
	must(t, c.Set(ctx, "short", "v", time.Nanosecond))
	eventually(t, "a key expires", func() bool { return valueOf(t, c, "short") == absent })
	if err := c.Set(ctx, "k", "v", -1); err == nil {
		t.Error("a negative time to live is taken")
	}
	doDirect(t, addr, "LPUSH", "list", "x")
	var refused *ServerError
	if _, err := c.Get(ctx, "list"); !errors.As(err, &refused) || refused.Code() != "WRONGTYPE" {
		t.Errorf("Get of a list: %v", err)
	}
	c.Close()
	if _, err := c.Get(ctx, "long"); err != ErrClosed || c.Set(ctx, "k", "v", 0) != ErrClosed || c.Close() != nil {
		t.Errorf("after Close: %v", err)
	}
}

func TestOpen(t *testing.T) {
	t.Parallel()
	addr := testenv.RedisServer(t, "--requirepass", "secret")
	nobody := "127.0.0.1:" + strconv.Itoa(testenv.FreePort(t))
	for _, bad := range []struct {
		addresses []string
		o         CacheOptions
		want      string
	}{
		{nil, CacheOptions{}, "at least one"},
		{[]string{addr, "http://:hidden@" + addr}, CacheOptions{}, "invalid URL"},
		{[]string{addr, ""}, CacheOptions{}, "address 2"},
		{[]string{addr}, CacheOptions{Connections: 65}, "Connections"},
		{[]string{addr}, CacheOptions{Timeout: 5}, "invalid Timeout 5ns"},
		{[]string{nobody}, CacheOptions{}, "refused"},
		{[]string{addr}, CacheOptions{Timeout: testTimeout}, "NOAUTH"},
		{[]string{addr}, CacheOptions{Timeout: testTimeout, Password: "hidden"}, "WRONGPASS"},
		{[]string{addr}, CacheOptions{Timeout: testTimeout, Password: "secret", DB: 99}, "database 99"},
	} {
		if _, err := Open(t.Context(), bad.addresses, bad.o); err == nil || !strings.Contains(err.Error(), bad.want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("want an error with %q, got %v", bad.want, err)
		}
	}
	three := openCache(t, CacheOptions{Password: "secret", DB: 3}, nobody, addr)
	must(t, three.Set(t.Context(), "k", "v", 0))
	wantValue(t, three, "k", "v")
	wantValue(t, openCache(t, CacheOptions{Password: "secret"}, addr), "k", absent)
}

func TestCachedUntilInvalidated(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	r := startProxy(t, addr)
	c := openCache(t, CacheOptions{}, r.addr)
	for name, change := range map[string]func(){
		"set":   func() { doDirect(t, addr, "SET", "k", "new") },
		"flush": func() { doDirect(t, addr, "FLUSHALL") },
		"cut":   func() { r.cutAll(); doDirect(t, addr, "SET", "k", "new") },
	} {
		must(t, c.Set(t.Context(), "k", "old", 0))
		warm(t, c, "k")
		change()
		eventually(t, name+" drops the value", func() bool { return valueOf(t, c, "k") != "old" })
	}

	// The invalidation arrives between the GET and PTTL replies of one read.
	must(t, c.Set(t.Context(), "between", "old", 0))
	var once sync.Once
	r.on(func(args []string) string {
		if args[0] == "PTTL" {
			once.Do(func() { doDirect(t, addr, "SET", "between", "new") })
		}
		return ""
	})
	wantValue(t, c, "between", "old")
	wantValue(t, c, "between", "new")
}

// The cluster spends memory on each tracked key, so writes and their helper keys must not be tracked.
func TestOnlyCachedKeysAreTracked(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	c := openCache(t, CacheOptions{}, addr)
	must(t, c.Set(t.Context(), "read", "v", 0))
	warm(t, c, "read")
	must(t, c.Delete(t.Context(), "written"))
	wantValue(t, openCache(t, CacheOptions{LocalBytes: -1}, addr), "not kept", absent)
	if info := doDirect(t, addr, "INFO", "stats").Str; !strings.Contains(info, "tracking_total_keys:1\r\n") {
		t.Error(info)
	}
}

// The server accepts CLIENT TRACKING but never sends an invalidation.
func TestWithoutInvalidations(t *testing.T) {
	t.Parallel()
	r, ctx := startProxy(t, startServer(t)), t.Context()
	r.on(func(args []string) string {
		if args[0] == "CLIENT" {
			return "+OK\r\n"
		}
		return ""
	})
	c := openCache(t, CacheOptions{}, r.addr)
	do := func(args ...string) error { _, err := c.Do(ctx, args...); return err }
	for want, write := range map[string]func() error{
		"set":  func() error { return c.Set(ctx, "k", "set", 0) },
		"old!": func() error { return do("append", "k", "!") },
		absent: func() error { return c.Delete(ctx, "k") },
	} {
		must(t, c.Set(ctx, "k", "old", 0))
		warm(t, c, "k")
		must(t, write())
		wantValue(t, c, "k", want)
	}
	must(t, c.Set(ctx, "k", "old", 0))
	warm(t, c, "k")
	must(t, do("flushdb"))
	wantValue(t, c, "k", absent)

	must(t, c.Set(ctx, "k", "old", 50*time.Millisecond))
	valueOf(t, c, "k")
	eventually(t, "the key expires", func() bool { return doDirect(t, r.server, "EXISTS", "k").Int == 0 })
	wantValue(t, c, "k", absent)
}

func TestSilentNode(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	relays := []*faultProxy{startProxy(t, addr), startProxy(t, addr)}
	const timeout = 400 * time.Millisecond
	c := openCache(t, CacheOptions{Timeout: timeout, Connections: 1}, relays[0].addr, relays[1].addr)
	must(t, c.Set(t.Context(), "k", "old", 0))
	warm(t, c, "k")
	var l *muxConn
	eventually(t, "there is a connection", func() bool { l, _ = c.conns[0].ensureConnected(t.Context()); return l != nil })
	read := l.confirmedAt.Load()
	eventually(t, "an idle connection is pinged", func() bool { return l.confirmedAt.Load() > read || l.ended.Load() })

	relays[slices.IndexFunc(relays, func(r *faultProxy) bool { return r.addr == l.node.addr })].mute.Store(true)
	doDirect(t, addr, "SET", "k", "new")
	changed := time.Now()
	eventually(t, "the new value is read", func() bool {
		late := time.Since(changed) > timeout
		v := valueOf(t, c, "k")
		if late && v != "new" {
			t.Fatalf("%q is served after the time-out", v)
		}
		return v == "new"
	})
}

func TestSlowCommandIsNotAbandoned(t *testing.T) {
	t.Parallel()
	r := startProxy(t, startServer(t))
	probes := make(chan struct{}, 100)
	r.on(func(args []string) string {
		switch args[0] {
		case "PING":
			probes <- struct{}{}
		case "INCR":
			<-probes
			<-probes
		}
		return ""
	})
	c := openCache(t, CacheOptions{Timeout: 3 * time.Second}, r.addr)
	if v, err := c.Do(t.Context(), "INCR", "n"); err != nil || v.Int != 1 {
		t.Errorf("%v, %v", v, err)
	}
}

func TestWritesAreDeduplicated(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*Cache) error{
		"set":    func(c *Cache) error { return c.Set(t.Context(), "k", "mine", 0) },
		"delete": func(c *Cache) error { return c.Delete(t.Context(), "k") },
	} {
		addr := startServer(t)
		r := startProxy(t, addr)
		other := func(string, error) { doDirect(t, addr, "SET", "k", "theirs") }
		c := openCache(t, CacheOptions{Hooks: Hooks{Retry: other}}, r.addr)

		// The first attempt is applied, and another client writes before the retry.
		r.next("k", faultLoseReply)
		must(t, write(c))
		wantValue(t, c, "k", "theirs")

		// The first try arrives after the second, and after a later write.
		first := r.next("k", faultCut)
		must(t, write(c))
		if valueOf(t, c, "k") == "theirs" {
			t.Errorf("%s: the second try is not done", name)
		}
		must(t, c.Set(t.Context(), "k", "later", 0))
		late := <-first
		doDirect(t, addr, late...)
		if got := doDirect(t, addr, "GET", "k").Str; got != "later" {
			t.Errorf("%s: a late try has left %q", name, got)
		}

		// The first attempt arrives after its deadline, when the dedup key has expired.
		doDirect(t, addr, "DEL", late[6])
		late[8] = "1000"
		if _, err := c.Do(t.Context(), late...); err == nil || !strings.Contains(err.Error(), "deadline") {
			t.Errorf("%s after its deadline: %v", name, err)
		}
		wantValue(t, c, "k", "later")
	}
}

func TestDo(t *testing.T) {
	t.Parallel()
	r, ctx := startProxy(t, startServer(t)), t.Context()
	c := openCache(t, CacheOptions{}, r.addr)
	r.next("INCR", faultLoseReply)
	if _, err := c.Do(ctx, "INCR", "n"); !errors.Is(err, ErrUnsure) {
		t.Errorf("a write whose reply is lost: %v", err)
	}
	r.next("n", faultLoseReply)
	if v, err := c.Do(ctx, "get", "n"); err != nil || v.Str != "1" {
		t.Errorf("a read whose reply is lost: %v, %v", v, err)
	}
	for _, line := range []string{"", "multi", "SUBSCRIBE c", "BLPOP k 0", "SELECT 1", "XREAD COUNT 1 block 0 STREAMS s $"} {
		if _, err := c.Do(ctx, strings.Fields(line)...); err == nil || !strings.Contains(err.Error(), "use Dial") && err.Error() != "empty command" {
			t.Errorf("%q: %v", line, err)
		}
	}
	if _, err := c.Do(ctx, "XREAD", "STREAMS", "block", "0"); err != nil {
		t.Error(err)
	}
}

func TestTransientErrors(t *testing.T) {
	t.Parallel()
	r, ctx := startProxy(t, startServer(t)), t.Context()
	c := openCache(t, CacheOptions{MaxReply: 4096}, r.addr)
	for _, text := range []string{
		"CLUSTERDOWN The cluster is down", "CLUSTERDOWN Hash slot not served", "LOADING Redis is loading the dataset in memory",
		"BUSY Redis is busy running a script.", "NOREPLICAS Not enough good replicas to write.", "ERR the write may or may not have been done",
		"TRYAGAIN Too many requests are queued at the node that owns these keys",
	} {
		r.next("k", "-"+text+"\r\n")
		must(t, c.Set(ctx, "k", text, 0))
		r.next("k", "-"+text+"\r\n")
		wantValue(t, c, "k", text)
	}
	must(t, c.Set(ctx, "large", strings.Repeat("x", 5000), 0))
	if _, err := c.Get(ctx, "large"); !errors.Is(err, ErrProtocol) {
		t.Errorf("a reply above MaxReply: %v", err)
	}
	must(t, c.Delete(ctx, "large"))

	sent := r.next("k", faultSwallow)
	short, cancel := context.WithCancel(ctx)
	go func() { <-sent; cancel() }()
	if err := c.Set(short, "k", "v", 0); !errors.Is(err, context.Canceled) || !errors.Is(err, ErrUnsure) {
		t.Errorf("a write whose context ends: %v", err)
	}

	hasty := openCache(t, CacheOptions{Patience: 50 * time.Millisecond}, r.addr)
	r.on(func([]string) string { return faultCut })
	if _, err := hasty.Get(ctx, "k"); !errors.Is(err, ErrUnavailable) {
		t.Errorf("without a node: %v", err)
	}
}

func TestFullServer(t *testing.T) {
	t.Parallel()
	addr, ctx := startServer(t), t.Context()
	c := openCache(t, CacheOptions{}, addr)
	must(t, c.Set(ctx, "k", "v", 0))
	doDirect(t, addr, "CONFIG", "SET", "maxmemory", "1")
	if err := c.Set(ctx, "k", "w", 0); err == nil || !strings.Contains(err.Error(), "OOM") {
		t.Errorf("Set: %v", err)
	}
	must(t, c.Delete(ctx, "k"))
	if v, err := c.Fetch(ctx, "k", 0, constant("loaded")); v != "loaded" || err != nil {
		t.Errorf("Fetch: %q, %v", v, err)
	}
	if doDirect(t, addr, "EXISTS", "k", namesOf("k").lock).Int != 0 {
		t.Error("the key or its lock is there")
	}
}

// More callers than the queues can hold share one connection, which is repeatedly closed.
func TestManyCallers(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	t.Parallel()
	r := startProxy(t, startServer(t))
	var requests atomic.Int64
	r.on(func([]string) string {
		if n := requests.Add(1); n%1500 == 0 && n < 8000 {
			return faultLoseReply
		}
		return ""
	})
	c := openCache(t, CacheOptions{Connections: 1, Patience: 5 * time.Minute}, r.addr)
	var callers sync.WaitGroup
	for i := range maxUnsent + maxPending + 200 {
		callers.Go(func() {
			key := fmt.Sprintf("{%d}%d", i%3, i)
			if err := c.Set(t.Context(), key, key, 0); err != nil {
				t.Error(err)
			}
			wantValue(t, c, key, key)
		})
	}
	callers.Wait()
	c.local.mu.Lock()
	defer c.local.mu.Unlock()
	if len(c.dedup.slots) != 0 || len(c.local.watches) != 0 {
		t.Errorf("%d dedup free lists and %d watches are left", len(c.dedup.slots), len(c.local.watches))
	}
}

func TestHotReadAllocatesNothing(t *testing.T) {
	c, ctx := openCache(t, CacheOptions{Hooks: Hooks{Read: func(string, Source) {}}}, startServer(t)), t.Context()
	key, load := fmt.Sprint("key", 1), constant("v")
	must(t, c.Set(ctx, key, "v", time.Hour))
	warm(t, c, key)
	if n := testing.AllocsPerRun(1000, func() {
		c.Get(ctx, key)
		c.Fetch(ctx, key, time.Hour, load, AllowStale(time.Hour))
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestEviction(t *testing.T) {
	t.Parallel()
	const limit = 100 * (entryBytes + 20)
	s, l := newLocalStore(limit), &muxConn{cache: &Cache{opt: CacheOptions{Timeout: never}}}
	put := func(key, value string) {
		w := s.watch(key)
		s.put(w, item{value, never}, l, true)
		s.unwatch(w)
	}
	put("hot", "v")
	for i := range 1000 {
		if _, ok := s.get("hot"); !ok || s.stats().Bytes > limit {
			t.Fatalf("after %d cold keys: hot is kept: %v, %+v", i, ok, s.stats())
		}
		put(strconv.Itoa(i), "cold")
	}
	put("hot", strings.Repeat("x", limit/largestShare))
	if _, ok := s.get("hot"); ok {
		t.Error("a value that is too large is kept, or the one before it")
	}
	before := s.stats()
	s.dropAll()
	if after := s.stats(); before.Keys < 90 || before.Evicted < 800 || after.Keys != 0 || after.Bytes != 0 || after.Dropped != int64(before.Keys) {
		t.Errorf("%+v, then %+v", before, after)
	}
}

func TestLearnedAddresses(t *testing.T) {
	t.Parallel()
	b, err := newAddressBook([]string{"given.test:1"}, false)
	must(t, err)
	b.update(&Status{Nodes: []NodeStatus{{ID: "a", Addr: "given.test:1"}, {ID: "b", Addr: "127.0.0.1:2"}, {ID: "c", Addr: "c.test:3"}, {ID: "d", Addr: "unix:/s"}}}, false)
	if got := b.inOrder(); !slices.Equal(got, []node{{"given.test:1", ""}, {"c.test:3", "c"}}) {
		t.Errorf("%v", got)
	}
	if b.markFailed("given.test:1"); b.inOrder()[0].id != "c" {
		t.Error("a node that has failed is tried first")
	}

	r := startProxy(t, startServer(t))
	r.next("MYID", "+other\r\n")
	if _, err := openCache(t, CacheOptions{}, r.addr).dial(t.Context(), node{r.addr, "c"}); err == nil || !strings.Contains(err.Error(), "unexpected ID") {
		t.Errorf("another node at a learned address: %v", err)
	}
}

func FuzzNames(f *testing.F) {
	for _, key := range []string{"", "k", "{}", "{a}", "a{", "}{a}", "{{a}}", "{}{a}"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if n := namesOf(key); slotOf(n.lock) != n.slot || slotOf(n.stale) != n.slot || slotOf(n.prefix) != n.slot {
			t.Errorf("%+v", n)
		}
	})
}

// FuzzCacheReplies feeds arbitrary replies to all of Cache's reply parsers.
func FuzzCacheReplies(f *testing.F) {
	for _, text := range []string{
		">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n", ">2\r\n+invalidate\r\n_\r\n", "*2\r\n$2\r\n17\r\n$1\r\n5\r\n",
		"$6\r\n1000:v\r\n", ":9223372036854775807\r\n", "-CLUSTERDOWN The cluster is down\r\n",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := (&replyReader{r: bufio.NewReader(strings.NewReader(text)), max: 1 << 20}).read()
		if err != nil {
			return
		}
		s := newLocalStore(1 << 20)
		s.put(s.watch("k"), item{"v", never}, nil, true)
		if s.handlePush(v); (s.stats().Keys == 0) != (s.stats().Bytes == 0) {
			t.Errorf("%+v", s.stats())
		}
		if ms, err := parseTime(v); err == nil && ms < 0 {
			t.Errorf("a time of %d", ms)
		}
		if it, _ := itemOf(&call{sent: time.Hour, replies: []Value{v, v}}); it.expiresAt < time.Hour {
			t.Errorf("an item until %v", it.expiresAt)
		}
		if value, extra, ok := parseStale(v.Str); ok && (extra <= 0 || !strings.HasSuffix(v.Str, ":"+value)) {
			t.Errorf("a stale copy %q for %v", value, extra)
		}
		if tr := classifyError(v.Str); !tr.retryable && tr != (errorClass{}) {
			t.Errorf("%+v", tr)
		}
	})
}

func TestReadCommandsOnlyRead(t *testing.T) {
	t.Parallel()
	addr := testenv.RedisServer(t)
	for name := range readCommands {
		info := doDirect(t, addr, "COMMAND", "INFO", name).Elems[0]
		if info.IsNull() && name[0] == 'H' {
			continue // the expiry of hash fields is newer than this server
		}
		if info.IsNull() || slices.ContainsFunc(info.Elems[2].Elems, func(flag Value) bool { return flag.Str == "write" }) {
			t.Errorf("%s is no command, or it writes", name)
		}
	}
}
