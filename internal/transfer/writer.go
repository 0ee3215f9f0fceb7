package transfer

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// connections is the number of batches in flight. They hide the round trips to primaries and replicas, and spread
	// over the event loops of the node that forwards them.
	connections = 8

	// drainTimeout is how long a failed or interrupted import waits for the batches in flight, for exact counts.
	drainTimeout = 5 * time.Second

	// batchesPerSecond keeps the load even under a low rate limit.
	batchesPerSecond = 20
)

// writer sends batches to the target. It has no queue: each source fills one batch, and each connection sends one.
type writer struct {
	batches  chan *batch
	maxBytes int64 // of a batch
	free     sync.Pool
	limit    rateLimit
	workers  sync.WaitGroup
	retired  sync.WaitGroup     // connections of failed attempts
	abort    context.CancelFunc // closes the connections
}

// startWriter starts the connections' goroutines. They report errors to fail, which must end ctx.
func startWriter(ctx context.Context, t *Target, rate int64, counts *counter, fail func(error)) *writer {
	draining, abort := context.WithCancel(context.WithoutCancel(ctx))
	w := &writer{batches: make(chan *batch), maxBytes: batchBytes, limit: rateLimit{perSecond: rate}, abort: abort}
	w.free.New = func() any { return new(batch) }
	if rate > 0 {
		w.maxBytes = min(batchBytes, rate/batchesPerSecond)
	}
	context.AfterFunc(ctx, func() {
		_ = sleep(draining, drainTimeout)
		abort()
	})
	retire := func(conn net.Conn, addr string) {
		w.retired.Go(func() {
			closed := awaitClose(draining, conn)
			counts.update(func(c *Counts) {
				if !closed && !slices.Contains(c.Unresponsive, addr) {
					c.Unresponsive = append(c.Unresponsive, addr)
				}
			})
		})
	}
	for range connections {
		w.workers.Go(func() {
			l := link{target: t, retire: retire}
			defer l.close()
			for b := range w.batches {
				if err := Retry(ctx, func() error { return l.send(draining, b) }); err != nil {
					fail(err)
				}
				counts.update(b.count)
				b.reset()
				w.free.Put(b)
			}
		})
	}
	return w
}

// close waits for the batches in flight, and for up to RetryTimeout for the failed attempts. A frozen node runs those
// when it resumes, which is harmless only until the keys are written again.
func (w *writer) close() {
	close(w.batches)
	w.workers.Wait()
	defer time.AfterFunc(RetryTimeout, w.abort).Stop()
	w.retired.Wait()
	w.abort()
}

// batcher collects the keys of one source.
type batcher struct {
	writer *writer
	batch  *batch // nil if empty
}

// add queues a key. It does not use e after it returns.
func (q *batcher) add(ctx context.Context, e *Entry) error {
	if q.batch != nil && q.batch.db != e.DB {
		if err := q.flush(ctx); err != nil {
			return err
		}
	}
	if q.batch == nil {
		q.batch = q.writer.free.Get().(*batch)
	}
	q.batch.add(e)
	if len(q.batch.requests) < batchKeys && q.batch.bytes < q.writer.maxBytes {
		return nil
	}
	return q.flush(ctx)
}

// flush hands the queued keys to a connection.
func (q *batcher) flush(ctx context.Context) error {
	b := q.batch
	if q.batch = nil; b == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if delay := q.writer.limit.reserve(time.Now(), b.bytes); delay > 0 {
		if err := sleep(ctx, delay); err != nil {
			return err
		}
	}
	released := b.released
	select {
	case q.writer.batches <- b:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if released != nil {
		<-released
	}
	return nil
}

// rateLimit spaces batches out. Idle time earns no credit, so no burst follows a failover.
type rateLimit struct {
	perSecond int64 // bytes; 0 for no limit

	mu   sync.Mutex
	next time.Time // when the next batch may leave
}

// reserve returns how long a batch of the given size must wait.
func (r *rateLimit) reserve(now time.Time, bytes int64) time.Duration {
	if r.perSecond == 0 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delay := max(r.next.Sub(now), 0)
	r.next = now.Add(delay + time.Duration(float64(bytes)/float64(r.perSecond)*float64(time.Second)))
	return delay
}
