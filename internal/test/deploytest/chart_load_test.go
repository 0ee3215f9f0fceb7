//go:build deploy && linux

package deploytest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	chartPreloaded = 20000 // keys, so that most slots have data to move
	// chartWriters keep a connection until it fails, like an application. chartReconnectors make one for each write,
	// and so reach every pod of the Service.
	chartWriters      = 4
	chartReconnectors = 2
	chartWritePause   = 50 * time.Millisecond
	chartReplyHang    = time.Minute
)

// chartLoad writes unique keys through the client Service. It never retries, so it sees every error.
type chartLoad struct {
	*chartRelease
	stop     func()
	next     atomic.Int64
	noQuorum atomic.Bool // any error is allowed

	results sync.Mutex // guards what follows
	acked   []string   // each key is its own value
	seen    loadCounts // since the last step
}

type loadCounts struct {
	connections, writes, allowed, unexpected int
	slowest                                  time.Duration
}

func (r *chartRelease) options(addr string) redis.Options {
	return redis.Options{
		Addr: addr, Username: r.user, Password: r.password, TLSConfig: r.tls,
		MaxRetries: -1, DialerRetries: 1, PoolSize: 1, ReadTimeout: chartReplyHang,
	}
}

func (r *chartRelease) connect(addr string) *redis.Client {
	return redis.NewClient(new(r.options(addr)))
}

// preload writes keys through the Service, once kube-proxy has its endpoints.
func (r *chartRelease) preload() (keys []string) {
	r.t.Helper()
	pairs := map[string]string{}
	for i := range chartPreloaded {
		key := fmt.Sprint("preloaded:", i)
		pairs[key], keys = key, append(keys, key)
	}
	c := r.connect(r.service("7000"))
	defer c.Close()
	kubeAwait(r.t, func() error { return c.Ping(r.t.Context()).Err() })
	kubeMust(r.t, c.MSet(r.t.Context(), pairs).Err())
	return keys
}

// startLoad starts clients with the release's current credentials.
func (r *chartRelease) startLoad() *chartLoad {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	var writers sync.WaitGroup
	l := &chartLoad{chartRelease: r, acked: r.preload(), stop: func() { cancel(); writers.Wait() }}
	r.t.Cleanup(l.stop)
	options := r.options(r.service("7000"))
	for i := range chartWriters + chartReconnectors {
		writers.Go(func() {
			for ctx.Err() == nil {
				l.write(ctx, options, i < chartWriters)
			}
		})
	}
	return l
}

// write uses a new client, either once or until it fails.
func (l *chartLoad) write(ctx context.Context, options redis.Options, keep bool) {
	pod := "" // the IP address behind the Service, once it is known
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		pod = "" // go-redis silently redials when it finds an idle connection closed
		l.count(func(c *loadCounts) { c.connections++ })
		return redis.NewDialer(&redis.Options{TLSConfig: options.TLSConfig, DialTimeout: 5 * time.Second})(ctx, network, addr)
	}
	options.OnConnect = func(ctx context.Context, c *redis.Conn) error {
		info, err := c.Do(ctx, "CLIENT", "INFO").Text()
		if m := localAddress.FindStringSubmatch(info); m != nil {
			pod, _, err = net.SplitHostPort(m[1])
		}
		return err
	}
	c := redis.NewClient(&options)
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })() // a machine that is off never replies
	for again := true; again && kubeTick(ctx, chartWritePause); {
		key, began := fmt.Sprintf("written:%p:%d", l, l.next.Add(1)), time.Now()
		err := c.Set(context.WithoutCancel(ctx), key, key, 0).Err()
		again = keep && err == nil
		l.count(func(c *loadCounts) {
			switch {
			case err == nil:
				l.acked, c.writes, c.slowest = append(l.acked, key), c.writes+1, max(c.slowest, time.Since(began))
			case ctx.Err() != nil:
			case l.allows(err, pod):
				c.allowed++
			default:
				if c.unexpected++; c.unexpected <= 5 {
					l.t.Errorf("%s: SET through pod %q: %v", began.Format(time.StampMilli), pod, err)
				}
			}
		})
	}
}

var localAddress = regexp.MustCompile(`laddr=(\S+)`)

func (l *chartLoad) count(update func(*loadCounts)) {
	l.results.Lock()
	defer l.results.Unlock()
	update(&l.seen)
}

// allows reports whether a client may see this error: a deleted pod closes its connections, and a crashed one also
// fails new ones, until the Service drops it.
func (l *chartLoad) allows(err error, pod string) bool {
	crashed := false
	for ip, inThisStep := range l.down.Range {
		crashed = crashed || pod == ip || pod == "" && inThisStep == true
	}
	_, isNetwork := errors.AsType[net.Error](err)
	if crashed && isNetwork {
		return true
	}
	return l.noQuorum.Load() || isClosedConnection(err) && (crashed || l.deletedAt(pod))
}

func isClosedConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// step makes a change, waits until the cluster has settled with this many nodes, and reads every acknowledged key. It
// returns the node IDs, by ordinal.
func (l *chartLoad) step(name string, nodes int, change func()) []string {
	l.t.Helper()
	began := time.Now()
	change()
	ids := l.settle(nodes)
	for ip := range l.down.Range {
		l.down.Store(ip, false)
	}
	l.verify(fmt.Sprintf("%s (%v)", name, time.Since(began).Round(time.Second)))
	return ids
}

// verify reads every acknowledged key, and logs what the clients have seen since the last call.
func (l *chartLoad) verify(name string) {
	l.t.Helper()
	var acked []string
	var seen loadCounts
	l.count(func(c *loadCounts) { acked, seen, *c = l.acked, *c, loadCounts{} })
	l.t.Logf("%s: %d connections, %d writes, %d allowed and %d unexpected errors; slowest write %v",
		name, seen.connections, seen.writes, seen.allowed, seen.unexpected, seen.slowest.Round(time.Millisecond))
	if l.wantKeys(acked); seen.writes == 0 {
		l.t.Fatal("no write succeeded")
	}
}

// wantKeys reads the keys through a ready pod.
func (r *chartRelease) wantKeys(acked []string) {
	r.t.Helper()
	pods := slices.DeleteFunc(r.pods(), func(p kubePod) bool { return !p.ready() })
	if len(pods) == 0 {
		r.t.Fatal("no pod is ready")
	}
	c, lost := r.connect(pods[0].addr("7000")), 0
	defer c.Close()
	for keys := range slices.Chunk(acked, 1000) {
		values, err := c.MGet(r.t.Context(), keys...).Result()
		kubeMust(r.t, err)
		for i, key := range keys {
			if values[i] != key {
				lost++
			}
		}
	}
	if r.t.Logf("%d of %d keys lost", lost, len(acked)); lost > 0 {
		r.t.FailNow()
	}
}
