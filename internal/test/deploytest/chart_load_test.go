//go:build deploy && linux

package deploytest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	chartPreloaded  = 20000 // keys, so that most slots have data to move
	chartWritePause = 10 * time.Millisecond
)

// chartLoad writes unique keys through every endpoint of the client Service. Like an application, it keeps using a
// connection until that fails. It never retries, so it sees every error.
type chartLoad struct {
	*chartRelease
	stop func()
	next atomic.Int64

	results sync.Mutex // guards what follows
	acked   []string   // each key is its own value
	closed  int
	slowest time.Duration
}

func (r *chartRelease) connect(p *kubePod) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: p.addr("redis"), Username: r.user, Password: r.password, TLSConfig: r.tls,
		MaxRetries: -1, DialerRetries: 1, PoolSize: 1, ReadTimeout: kubeHang,
	})
}

func (r *chartRelease) startLoad() *chartLoad {
	ctx, cancel := context.WithCancel(r.t.Context())
	var writers sync.WaitGroup
	l := &chartLoad{chartRelease: r, stop: func() { cancel(); writers.Wait() }}
	r.t.Cleanup(l.stop)
	pairs := map[string]string{}
	for i := range chartPreloaded {
		key := fmt.Sprint("preloaded:", i)
		pairs[key], l.acked = key, append(l.acked, key)
	}
	c := r.connect(r.pod("ringcache-0"))
	defer c.Close()
	kubeMust(r.t, c.MSet(ctx, pairs).Err())
	writers.Go(func() {
		var connected sync.Map
		for kubeTick(ctx, kubePoll) {
			for _, e := range r.service("ringcache") {
				if _, has := connected.LoadOrStore(e.IP, true); !has {
					writers.Go(func() {
						l.write(ctx, r.pod(e.IP))
						connected.Delete(e.IP)
					})
				}
			}
		}
	})
	return l
}

func (l *chartLoad) write(ctx context.Context, p *kubePod) {
	c := l.connect(p)
	defer c.Close()
	for err := error(nil); err == nil && kubeTick(ctx, chartWritePause); {
		key, began := fmt.Sprint("written:", l.next.Add(1)), time.Now()
		err = c.Set(context.WithoutCancel(ctx), key, key, 0).Err()
		var op *net.OpError
		l.results.Lock()
		switch {
		case err == nil:
			l.acked, l.slowest = append(l.acked, key), max(l.slowest, time.Since(began))
		case p.stopped() && isClosedConnection(err):
			l.closed++
		case p.killed.Load() && p.deleted.Err() != nil && errors.As(err, &op) && op.Op == "dial":
			l.closed++ // a failed machine cannot refuse the connection
		case l.t.Context().Err() == nil:
			l.t.Errorf("%s: SET through %s at %s: %v", began.Format(time.StampMilli), p.meta.Name, p.ip, err)
		}
		l.results.Unlock()
	}
}

// isClosedConnection includes a refusal, because go-redis silently redials when it finds an idle connection closed.
func isClosedConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNREFUSED)
}

// step makes a change, waits until the cluster has settled with this many nodes, and reads every acknowledged key. It
// returns the node IDs, by ordinal.
func (l *chartLoad) step(name string, nodes int, change func()) []string {
	l.t.Helper()
	began := time.Now()
	change()
	ids, slots := l.settle(nodes)
	took := time.Since(began)
	l.results.Lock()
	acked, closed, slowest := l.acked, l.closed, l.slowest
	l.closed, l.slowest = 0, 0
	l.results.Unlock()
	lost := l.countLost(acked)
	l.t.Logf("%s: %v; %d of %d keys lost; %d closed connections; slowest write %v; primary slots %v",
		name, took.Round(time.Second), lost, len(acked), closed, slowest.Round(time.Millisecond), slots)
	if lost > 0 || slowest == 0 {
		l.t.Fatal("keys were lost, or no write succeeded")
	}
	return ids
}

func (r *chartRelease) countLost(acked []string) (lost int) {
	c := r.connect(r.pod("ringcache-0"))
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
	return lost
}
