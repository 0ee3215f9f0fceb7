package client

import (
	"cmp"
	"context"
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
	shortestTime   = 10 * time.Millisecond
	longestTime    = 24 * time.Hour
)

var (
	// ErrNotFound is returned by [Cache.Get] for a key that does not exist.
	ErrNotFound = errors.New("client: the key does not exist")

	// ErrUnavailable is wrapped by the error of a call that no node has served within CacheOptions.Patience, and by that
	// of [Open] if no node has let it in.
	ErrUnavailable = errors.New("client: the cache is unavailable")

	// ErrUnsure is wrapped by the error of a write that was sent, but whose outcome is not known.
	ErrUnsure = errors.New("client: the write may or may not have been done")
)

// CacheOptions are what [Open] may be told. The zero value is fine for a cluster without a password.
type CacheOptions struct {
	User     string // empty is the default user
	Password string // empty means that there is none
	DB       int    // the number of the database

	// LocalBytes bounds the memory for values that are kept in this process. One value may take an eighth of it. Zero
	// is DefaultLocalBytes. With a negative number, nothing is kept.
	LocalBytes int

	// Connections is how many connections the keys are spread over, 64 at most. Do has one more. Zero is DefaultConnections.
	Connections int

	// OnlyGiven keeps the cache from connecting to further nodes, whose addresses it would learn from the cluster.
	OnlyGiven bool

	// Timeout is how long a node may be silent before another one is used. It is also the longest time for which values
	// are served from this process without word from their node. Zero is DefaultTimeout.
	Timeout time.Duration

	// Patience is how long a request is tried, unless its context ends earlier. Zero is DefaultPatience.
	Patience time.Duration

	// LockTime is how long others wait for a process that has died while it loaded a value. It should be longer than
	// Timeout and a failover together. Zero is DefaultLockTime.
	LockTime time.Duration

	// LoadTimeout is how long the load function of Fetch may take. Zero is DefaultLoadTimeout.
	LoadTimeout time.Duration

	// MaxReply bounds the bytes of memory that one reply may take. Zero is DefaultMaxReply.
	MaxReply int

	Hooks Hooks
}

// complete checks the options, and fills in the defaults.
func (o *CacheOptions) complete() error {
	o.LocalBytes = cmp.Or(o.LocalBytes, DefaultLocalBytes)
	o.Connections = cmp.Or(o.Connections, DefaultConnections)
	switch {
	case o.Connections < 0 || o.Connections > maxConnections:
		return fmt.Errorf("client: Connections is %d, and must be from 1 to %d", o.Connections, maxConnections)
	case o.DB < 0 || o.MaxReply < 0:
		return errors.New("client: DB and MaxReply must not be negative")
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
		if *t.is = cmp.Or(*t.is, t.usual); *t.is < shortestTime || *t.is > longestTime {
			return fmt.Errorf("client: %s is %v, and must be from %v to %v", t.name, *t.is, shortestTime, longestTime)
		}
	}
	return nil
}

// Cache is a client of a whole cluster. Any number of goroutines may use it at the same time. If a node fails, calls
// pause and go on through another node. Values that were read stay in this process until they change.
//
// Keys and values are strings of any bytes. In the cluster they are plain Redis strings.
type Cache struct {
	opt     CacheOptions
	nodes   *addressBook
	local   *localStore
	seats   *seats
	flights *flights

	seed  maphash.Seed
	lanes []*lane // each key is read and written through one of them
	other *lane   // for Do

	open   context.Context // it ends when the connections are to be closed
	cancel context.CancelFunc
	crew   crew
	closed atomic.Bool
	once   sync.Once
}

// Open connects to a cluster. Each address is HOST:PORT or unix:PATH, and one that answers is enough. Open tries each
// of them once. The context bounds only Open itself. The caller must close the cache.
func Open(ctx context.Context, addresses []string, o CacheOptions) (*Cache, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	nodes, err := newAddressBook(addresses)
	if err != nil {
		return nil, err
	}
	c := &Cache{opt: o, nodes: nodes, local: newLocalStore(o.LocalBytes), seats: newSeats(), flights: newFlights(), seed: maphash.MakeSeed()}
	c.open, c.cancel = context.WithCancel(context.Background())
	for range o.Connections {
		c.lanes = append(c.lanes, &lane{cache: c, tracks: true})
	}
	c.other = &lane{cache: c}

	first, err := c.lanes[0].connected(ctx)
	if err != nil {
		_ = c.Close() // it never fails
		if ctx.Err() != nil {
			return nil, fmt.Errorf("client: no node has answered yet: %w", ctx.Err())
		}
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if !o.OnlyGiven {
		learned := c.learn(ctx, first.node)
		c.crew.start(func() { c.keepLearning(learned) })
	}
	return c, nil
}

// Close ends all loads, gives up their locks, and closes the connections. Calls that are under way, and later ones,
// return [ErrClosed]. Close may be called again, and always returns nil.
func (c *Cache) Close() error {
	c.once.Do(func() {
		c.closed.Store(true)
		c.flights.close()
		c.cancel()
		c.crew.wait()
	})
	return nil
}

// usable returns why a call must not begin, or nil.
func (c *Cache) usable(ctx context.Context) error {
	if c.closed.Load() {
		return ErrClosed
	}
	return ctx.Err()
}

func (c *Cache) laneOf(key string) *lane {
	return c.lanes[maphash.String(c.seed, key)%uint64(len(c.lanes))]
}

// Get returns the value of a key, or [ErrNotFound]. It sees each write of this Cache that has returned. It sees the
// writes of others as soon as the cluster's word of them has arrived.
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
	answered, err := c.laneOf(key).send(ctx, &request{
		name:     "get",
		commands: [][]string{{"GET", key}, {"PTTL", key}},
		track:    c.opt.LocalBytes > 0,
		onReply: func(l *line, k *call) {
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

// itemOf reads the replies to GET and PTTL. The time to live counts from before they were sent, so that the item never
// outlives the key.
func itemOf(k *call) (it item, found bool) {
	value, ttl := k.replies[0], k.replies[1]
	it = item{value: value.Str, until: k.sent}
	switch {
	case ttl.Kind != KindInt:
	case ttl.Int == -1 || ttl.Int > (never-k.sent).Milliseconds():
		it.until = never
	case ttl.Int > 0:
		it.until += time.Duration(ttl.Int) * time.Millisecond
	}
	return it, value.Kind == KindBulk
}

// Set gives a key a value that expires after ttl, or never if ttl is 0. The write is done once, even if it has to be
// sent again. What a Fetch is loading for the key at this time will not be stored.
func (c *Cache) Set(ctx context.Context, key, value string, ttl time.Duration) error {
	if err := checkTTL(ttl); err != nil {
		return err
	}
	return c.write(ctx, setScript, key, value, millis(ttl))
}

// Delete removes a key, and the expired value that Fetch may keep of it. It is no error if the key does not exist. What
// [Cache.Set] says of repeated writes and of loads also holds here.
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
		return fmt.Errorf("client: the time to live is %v, and must not be negative", ttl)
	}
	return nil
}

// crew counts goroutines, so that Close can wait for them.
type crew struct {
	mu      sync.Mutex // guards ended, and orders each start before the wait
	ended   bool
	running sync.WaitGroup
}

// start runs fn in a goroutine. It returns false, and runs nothing, once wait has been called.
func (w *crew) start(fn func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.ended {
		w.running.Go(fn)
	}
	return !w.ended
}

func (w *crew) wait() {
	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
	w.running.Wait()
}
