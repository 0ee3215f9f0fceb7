package pipeload

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	producers      = 4
	reconnectEvery = 8 // steps of a client, on average
	retryAfter     = 100 * time.Millisecond
)

// Options configure a [Run].
type Options struct {
	Nodes  int
	Dial   func(node int) (net.Conn, error)
	Prefix string // of all hash tags; must be unique in the cluster
	Seed   uint64
	Depth  int           // approximate maximum number of commands in a pipeline
	Pause  time.Duration // between the pipelines of a client, except in a burst
	Faults Faults
}

// Run is a running workload.
type Run struct {
	t   testing.TB
	opt Options

	names, conns atomic.Int64
	pipelines    atomic.Uint64
	subscribed   atomic.Bool
	inFlight     chan []*op // to the observer, if it is idle
	published    chan []*op // to readPublished, if it is idle

	stop       chan struct{} // closed by Stop
	stopOnce   sync.Once
	clients    sync.WaitGroup
	ended      context.Context // cancelled once no more messages are expected
	end        context.CancelFunc
	subscriber sync.WaitGroup

	mu       sync.Mutex // guards what follows, and the operations in h
	h        history
	burstEnd time.Time
	wake     chan struct{} // closed and replaced by Burst
}

// Start starts the clients. The cluster must be healthy. The caller must call [Run.Close] or [Run.Check].
func Start(t testing.TB, opt Options) *Run {
	t.Helper()
	r := &Run{
		t: t, opt: opt, h: history{faults: opt.Faults, final: map[object][]int{}},
		inFlight: make(chan []*op), published: make(chan []*op), stop: make(chan struct{}), wake: make(chan struct{}),
	}
	r.ended, r.end = context.WithCancel(context.Background())
	r.mustDo([][]string{{"FUNCTION", "LOAD", "REPLACE", library}})
	r.subscriber.Go(func() { r.repeat(0, r.subscribe) })
	if !eventually(r.subscribed.Load) {
		t.Error("no node confirms a subscription")
	}
	steps := []step{r.observe, r.readPublished, r.multiplex, r.announce, r.announce, r.worker(quietTag)}
	for range producers {
		steps = append(steps, r.produce)
	}
	for tag := range queues {
		steps = append(steps, r.worker(tag))
	}
	for i, s := range steps {
		r.clients.Go(func() { r.repeat(1+i, s) })
	}
	return r
}

// step is what a client does repeatedly. After an error it gets a new connection.
type step func(*generator, *conn) error

// repeat runs one client, on random nodes.
func (r *Run) repeat(client int, s step) {
	g := &generator{Rand: rand.New(rand.NewPCG(r.opt.Seed, uint64(client))), prefix: r.opt.Prefix, names: &r.names}
	for !r.stopped() {
		node := g.IntN(r.opt.Nodes)
		nc, err := r.opt.Dial(node)
		if err != nil {
			r.sleep(retryAfter, nil)
			continue
		}
		c := newConn(nc)
		if c.id = int(r.conns.Add(1)); g.IntN(2) == 0 {
			c.digests = map[string]string{}
		}
		for n := 1 + g.IntN(2*reconnectEvery); n > 0 && err == nil && !r.stopped(); n-- {
			err = s(g, c)
		}
		c.Close()
		if err == nil || errors.Is(err, errDone) {
			continue
		}
		if r.opt.Faults == NoFaults || errors.Is(err, os.ErrDeadlineExceeded) {
			r.t.Errorf("%s: no reply from node %d: %v", r.opt.Prefix, node, err)
		}
		r.sleep(retryAfter, nil)
	}
}

func (r *Run) stopped() bool {
	select {
	case <-r.stop:
		return true
	default:
		return false
	}
}

func (r *Run) sleep(d time.Duration, wake <-chan struct{}) {
	select {
	case <-r.stop:
	case <-wake:
	case <-time.After(d):
	}
}

func (r *Run) pause() {
	r.mu.Lock()
	inBurst, wake := time.Now().Before(r.burstEnd), r.wake
	r.mu.Unlock()
	if !inBurst {
		r.sleep(r.opt.Pause, wake)
	}
}

// Burst makes the clients skip their pauses for d, so that a fault finds pipelines in flight. It returns at once.
func (r *Run) Burst(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.wake)
	r.burstEnd, r.wake = time.Now().Add(d), make(chan struct{})
}

// Stop lets the clients finish their pipelines, and waits for them.
func (r *Run) Stop() {
	r.stopOnce.Do(func() { close(r.stop) })
	r.clients.Wait()
}

// Close ends the run without a check. It may be called repeatedly.
func (r *Run) Close() {
	r.Stop()
	r.end()
	r.subscriber.Wait()
}

func eventually(ok func() bool) bool {
	for end, wait := time.Now().Add(timeout), time.Millisecond; !ok(); wait = min(2*wait, 5*time.Second) {
		if time.Now().After(end) {
			return false
		}
		time.Sleep(wait)
	}
	return true
}
