package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"
)

// The defaults of [CacheOptions].
const (
	DefaultLocalBytes  = 64 << 20
	DefaultConnections = 2
	DefaultTimeout     = 2 * time.Second
	DefaultPatience    = 30 * time.Second
	DefaultLockTime    = 10 * time.Second
	DefaultLoadTimeout = time.Minute
)

// Bounds of [CacheOptions].
const (
	maxConnections = 64
	minDuration    = 10 * time.Millisecond
	maxDuration    = 24 * time.Hour
)

var (
	// ErrNotFound is returned by [Cache.Get] for a key that does not exist.
	ErrNotFound = errors.New("key not found")

	// ErrUnavailable is wrapped when no node serves a call within CacheOptions.Patience, or [Open] cannot connect.
	ErrUnavailable = errors.New("the cache is unavailable")

	// ErrUnsure is wrapped when a write was sent but its outcome is unknown.
	ErrUnsure = errors.New("the write may or may not have been applied")
)

// CacheOptions configures [Open]. The zero value suits a cluster without a password.
type CacheOptions struct {
	User     string // empty is the default user
	Password string
	DB       int // database number

	// TLSConfig turns on TLS for all connections. Each node's certificate must be valid for the host by which it was
	// given or discovered. If the nodes share one name, set ServerName.
	TLSConfig *tls.Config

	// LocalBytes is the capacity of the in-process cache. One value may use up to an eighth of it. Zero means
	// DefaultLocalBytes, and a negative number disables the local cache.
	LocalBytes int

	// Connections is how many connections share the keys, up to 64. Do uses one more. Zero means DefaultConnections.
	Connections int

	// OnlyGiven disables node discovery, so that only the addresses passed to Open are used.
	OnlyGiven bool

	// Timeout is how long a node may be unresponsive before another is used. It also bounds how long local values are
	// served without a reply from their node. Zero means DefaultTimeout.
	Timeout time.Duration

	// Patience is the total retry time of a request, unless its context ends first. Zero means DefaultPatience.
	Patience time.Duration

	// LockTime is the TTL of Fetch's lock, and so how long others wait if the loading process dies. It should exceed
	// Timeout plus the duration of a failover. Zero means DefaultLockTime.
	LockTime time.Duration

	// LoadTimeout is how long the load function of Fetch may take. Zero is DefaultLoadTimeout.
	LoadTimeout time.Duration

	// MaxReply bounds the bytes of memory that one reply may take. Zero is DefaultMaxReply.
	MaxReply int

	Hooks Hooks
}

// applyDefaults fills in the defaults and validates the options.
func (o *CacheOptions) applyDefaults() error {
	o.LocalBytes = cmp.Or(o.LocalBytes, DefaultLocalBytes)
	o.Connections = cmp.Or(o.Connections, DefaultConnections)
	switch {
	case o.Connections < 0 || o.Connections > maxConnections:
		return fmt.Errorf("invalid Connections %d: must be between 1 and %d", o.Connections, maxConnections)
	case o.DB < 0 || o.MaxReply < 0:
		return errors.New("DB and MaxReply must not be negative")
	}
	for _, t := range []struct {
		name  string
		is    *time.Duration
		usual time.Duration
	}{
		{"Timeout", &o.Timeout, DefaultTimeout},
		{"Patience", &o.Patience, DefaultPatience},
		{"LockTime", &o.LockTime, DefaultLockTime},
		{"LoadTimeout", &o.LoadTimeout, DefaultLoadTimeout},
	} {
		if *t.is = cmp.Or(*t.is, t.usual); *t.is < minDuration || *t.is > maxDuration {
			return fmt.Errorf("invalid %s %v: must be between %v and %v", t.name, *t.is, minDuration, maxDuration)
		}
	}
	return nil
}

// Cache is a cluster client that is safe for concurrent use. It fails over to another node automatically, and caches
// the values it reads in the process until the server invalidates them.
//
// Keys and values are binary-safe, and are stored as plain Redis strings.
type Cache struct {
	opt     CacheOptions
	nodes   *addressBook
	local   *localStore
	dedup   *dedupPool
	flights *flights

	seed   maphash.Seed
	conns  []*retryConn // each key always uses the same connection
	doConn *retryConn

	lifetime   context.Context // canceled by Close
	cancel     context.CancelFunc
	goroutines goGroup
	closed     atomic.Bool
	once       sync.Once
}

// Open connects to a cluster through any of addresses, without retrying. ctx bounds only Open itself. The caller must
// close the cache.
//
// An address is HOST:PORT, unix:PATH, or a URL (see [ParseURL]). The scheme, credentials and database of a URL apply to
// all nodes, so URLs must agree on them. Options that are set take precedence.
func Open(ctx context.Context, addresses []string, o CacheOptions) (*Cache, error) {
	addresses, err := o.applyURLs(addresses)
	if err != nil {
		return nil, err
	}
	if err := o.applyDefaults(); err != nil {
		return nil, err
	}
	nodes, err := newAddressBook(addresses, o.TLSConfig != nil)
	if err != nil {
		return nil, err
	}
	c := &Cache{opt: o, nodes: nodes, local: newLocalStore(o.LocalBytes), dedup: newDedupPool(), flights: newFlights(), seed: maphash.MakeSeed()}
	c.lifetime, c.cancel = context.WithCancel(context.Background())
	for range o.Connections {
		c.conns = append(c.conns, &retryConn{cache: c, tracks: true})
	}
	c.doConn = &retryConn{cache: c}

	first, err := c.conns[0].ensureConnected(ctx)
	if err != nil {
		_ = c.Close()
		if ctx.Err() != nil {
			return nil, fmt.Errorf("no node has responded yet: %w", ctx.Err())
		}
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if !o.OnlyGiven {
		learned := c.discover(ctx, first.node)
		c.goroutines.start(func() { c.discoverLoop(learned) })
	}
	return c, nil
}

// Close cancels all loads, releases their locks, and closes the connections. Pending and later calls return
// [ErrClosed]. Close is idempotent and always returns nil.
func (c *Cache) Close() error {
	c.once.Do(func() {
		c.closed.Store(true)
		c.flights.close()
		c.cancel()
		c.goroutines.wait()
	})
	return nil
}

// usable returns an error if the cache is closed or ctx has ended.
func (c *Cache) usable(ctx context.Context) error {
	if c.closed.Load() {
		return ErrClosed
	}
	return ctx.Err()
}

func (c *Cache) connFor(key string) *retryConn {
	return c.conns[maphash.String(c.seed, key)%uint64(len(c.conns))]
}

// Get returns the value of key, or [ErrNotFound]. It sees all completed writes of this Cache, and other clients' writes
// as soon as their invalidation arrives.
func (c *Cache) Get(ctx context.Context, key string) (string, error) {
	it, from, err := c.read(ctx, key)
	if err != nil {
		return "", err
	}
	c.opt.Hooks.read(key, from)
	if from == Missing {
		return "", ErrNotFound
	}
	return it.value, nil
}

// read looks for a key in this process, and then in the cluster.
func (c *Cache) read(ctx context.Context, key string) (item, Source, error) {
	if err := c.usable(ctx); err != nil {
		return item{}, Missing, err
	}
	if it, ok := c.local.get(key); ok {
		return it, FromLocal, nil
	}
	return c.readRemote(ctx, key)
}

func (c *Cache) readRemote(ctx context.Context, key string) (item, Source, error) {
	w := c.local.watch(key)
	defer c.local.unwatch(w)
	answered, err := c.connFor(key).send(ctx, &request{
		name:     "get",
		commands: [][]string{{"GET", key}, {"PTTL", key}},
		track:    c.opt.LocalBytes > 0,
		onReply: func(l *muxConn, k *call) {
			it, found := itemOf(k)
			c.local.put(w, it, l, found && k.tracked)
		},
	})
	if err != nil {
		return item{}, Missing, err
	}
	if it, found := itemOf(answered); found {
		return it, FromCluster, nil
	}
	return item{}, Missing, nil
}

// itemOf parses the replies to GET and PTTL. The TTL counts from the send time, so the item never outlives the key.
func itemOf(k *call) (it item, found bool) {
	value, ttl := k.replies[0], k.replies[1]
	it = item{value: value.Str, expiresAt: k.sent}
	switch {
	case ttl.Kind != KindInt:
	case ttl.Int == -1 || ttl.Int > (never-k.sent).Milliseconds():
		it.expiresAt = never
	case ttl.Int > 0:
		it.expiresAt += time.Duration(ttl.Int) * time.Millisecond
	}
	return it, value.Kind == KindBulk
}

// Set stores value for ttl, or without expiry if ttl is 0. Retries are deduplicated, so the write never applies twice.
// A value that a concurrent Fetch is loading for key will not be stored.
func (c *Cache) Set(ctx context.Context, key, value string, ttl time.Duration) error {
	if err := checkTTL(ttl); err != nil {
		return err
	}
	return c.write(ctx, setScript, key, value, millis(ttl))
}

// Delete removes key, if it exists, and its stale copy. It handles retries and loads like [Cache.Set].
func (c *Cache) Delete(ctx context.Context, key string) error {
	return c.write(ctx, deleteScript, key)
}

func (c *Cache) write(ctx context.Context, s *script, key string, args ...string) error {
	if err := c.usable(ctx); err != nil {
		return err
	}
	_, err := c.run(ctx, s, namesOf(key), args...)
	c.flights.detach(key)
	return err
}

func checkTTL(ttl time.Duration) error {
	if ttl < 0 {
		return fmt.Errorf("invalid TTL %v: must not be negative", ttl)
	}
	return nil
}

// goGroup is a WaitGroup that refuses new goroutines after wait.
type goGroup struct {
	mu      sync.Mutex // guards ended, and orders each start before the wait
	ended   bool
	running sync.WaitGroup
}

// start runs fn in a goroutine, or returns false if wait has been called.
func (g *goGroup) start(fn func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.ended {
		g.running.Go(fn)
	}
	return !g.ended
}

func (g *goGroup) wait() {
	g.mu.Lock()
	g.ended = true
	g.mu.Unlock()
	g.running.Wait()
}
