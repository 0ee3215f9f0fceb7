package clustertest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/clustertest/history"
)

const (
	loadDialTimeout  = 10 * time.Second      // outlasts stalls of the test machine
	loadReplyTimeout = 30 * time.Second      // should exceed --hold, so that the node replies first
	loadDrain        = 8 * time.Second       // how long Stop waits for in-flight requests; should exceed --hold
	loadRetryAfter   = 10 * time.Millisecond // delay after an error
	loadMaxOps       = 1 << 18               // recorded operations per client: about 50 MB
	loadFlowing      = 10                    // replies per client that AwaitFlowing waits for
	loadMinPause     = 20 * time.Millisecond // shorter pauses are not recorded
	loadStallPoll    = 5 * time.Millisecond  // interval of the machine stall detector
	loadMaxRecords   = 10_000                // limit on recorded pauses, errors and stalls
	loadCheckTimeout = 60 * time.Second      // time limit of the linearizability check
)

// LoadOptions configure a [Load].
type LoadOptions struct {
	Clients int           // 32 if 0
	Keys    int           // keys per kind (register, counter, list); 100 if 0
	Pace    time.Duration // think time between requests; 10 ms if 0
	Prefix  string        // key prefix; the keys must not exist yet
	Seed    uint64
	Via     []*Node // nodes to connect to, assigned round-robin
}

// Load is a set of clients that read and write keys, and record a history for linearizability checking.
type Load struct {
	opt     LoadOptions
	began   time.Time
	via     atomic.Pointer[[]*Node]
	stop    chan struct{}
	running sync.WaitGroup
	clients []*loadClient
	stalls  []Stall // owned by recordStalls until it returns
}

// loadClient is one client of a Load. While its goroutine runs, it owns the unsynchronized fields.
type loadClient struct {
	id     int
	rng    *rand.Rand
	at     atomic.Pointer[Node] // currently connected node
	ops    []history.Op
	tokens int
	stats  ClientStats

	answered atomic.Int64

	mu     sync.Mutex // guards conn, which Load.Stop may close
	conn   *loadConn
	closed bool // prevents reconnecting
}

// ClientStats lists one client's pauses and errors. Times are relative to the start of the load.
type ClientStats struct {
	Client int
	Pauses []Pause
	Errors []Error
}

// Pause is a long interval in which a client got no successful reply.
type Pause struct {
	Client   int
	From, To time.Duration
	Via      [2]*Node // the client's node at the start and at the end
}

// Error is a failed request or connection attempt.
type Error struct {
	Client int
	At     time.Duration
	Via    *Node
	Text   string // starts with "-" for an error reply
}

// Stall is an interval in which the test process was not scheduled, so pauses cannot be blamed on the nodes.
type Stall struct{ From, To time.Duration }

// StartLoad starts a load, and waits until every client gets replies. The load runs until Stop.
func StartLoad(t testing.TB, opt LoadOptions) *Load {
	t.Helper()
	if opt.Clients == 0 {
		opt.Clients = 32
	}
	if opt.Keys == 0 {
		opt.Keys = 100
	}
	if opt.Pace == 0 {
		opt.Pace = 10 * time.Millisecond
	}
	l := &Load{opt: opt, began: time.Now(), stop: make(chan struct{})}
	l.SetNodes(opt.Via...)
	for id := range opt.Clients {
		c := &loadClient{id: id, rng: rand.New(rand.NewPCG(opt.Seed, uint64(id))), stats: ClientStats{Client: id}}
		l.clients = append(l.clients, c)
		l.running.Go(func() { c.run(l) })
	}
	l.running.Go(l.recordStalls)
	t.Cleanup(l.Stop)
	l.AwaitFlowing(t)
	return l
}

// AwaitFlowing waits until every client is connected to its assigned node and has received further replies.
func (l *Load) AwaitFlowing(t testing.TB) {
	t.Helper()
	var from []int64
	for _, c := range l.clients {
		from = append(from, c.answered.Load())
	}
	Eventually(t, readyTimeout, "the load to be under way", func() bool {
		failIfOutOfMemory(t, l.opt.Via)
		for i, c := range l.clients {
			if c.at.Load() != l.target(c) || c.answered.Load() < from[i]+loadFlowing {
				return false
			}
		}
		return true
	})
}

func (l *Load) recordStalls() {
	last := l.Now()
	tick := time.NewTicker(loadStallPoll)
	defer tick.Stop()
	for {
		select {
		case <-l.stop:
			return
		case <-tick.C:
		}
		now := l.Now()
		if now-last > loadStallPoll+loadMinPause && len(l.stalls) < loadMaxRecords {
			l.stalls = append(l.stalls, Stall{last, now})
		}
		last = now
	}
}

// target returns the node assigned to c.
func (l *Load) target(c *loadClient) *Node {
	via := *l.via.Load()
	return via[c.id%len(via)]
}

// SetNodes reassigns the clients to nodes, round-robin, starting with their next request.
func (l *Load) SetNodes(nodes ...*Node) {
	via := slices.Clone(nodes)
	l.via.Store(&via)
}

// Now returns the time since the load started, which is the clock of all its records.
func (l *Load) Now() time.Duration { return time.Since(l.began) }

// Stop ends the load. It waits up to loadDrain for in-flight requests, then closes the connections.
func (l *Load) Stop() {
	select {
	case <-l.stop:
		return
	default:
		close(l.stop)
	}
	ended := make(chan struct{})
	go func() {
		l.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(loadDrain):
		for _, c := range l.clients {
			c.disconnect(true)
		}
		<-ended
	}
}

func (c *loadClient) run(l *Load) {
	defer c.disconnect(true)
	pause := Pause{Client: c.id, From: -1}
	for {
		select {
		case <-l.stop:
			if pause.From >= 0 {
				c.recordPause(pause, l.Now())
			}
			return
		default:
		}
		n := l.target(c)
		if pause.From < 0 {
			pause.From, pause.Via[0] = l.Now(), n
		}
		pause.Via[1] = n
		wait := l.opt.Pace
		if c.request(l, n) {
			c.recordPause(pause, l.Now())
			pause.From = -1
			c.answered.Add(1)
		} else {
			wait = loadRetryAfter
		}
		if len(c.ops) >= loadMaxOps {
			c.recordError(l, n, "the record of this client is full")
			return
		}
		select {
		case <-l.stop:
		case <-time.After(wait):
		}
	}
}

func (c *loadClient) recordPause(p Pause, to time.Duration) {
	if p.To = to; to-p.From > loadMinPause && len(c.stats.Pauses) < loadMaxRecords {
		c.stats.Pauses = append(c.stats.Pauses, p)
	}
}

func (c *loadClient) recordError(l *Load, n *Node, text string) {
	if len(c.stats.Errors) < loadMaxRecords {
		c.stats.Errors = append(c.stats.Errors, Error{c.id, l.Now(), n, text})
	}
}

// request runs one operation and reports whether it succeeded.
func (c *loadClient) request(l *Load, n *Node) bool {
	w, err := c.connection(n)
	if err != nil {
		c.recordError(l, n, err.Error())
		return false
	}
	o := c.next(l)
	o.Call = l.Now()
	text := perform(w, &o)
	o.Return = l.Now()
	c.ops = append(c.ops, o)
	if text != "" {
		c.recordError(l, n, text)
		if !strings.HasPrefix(text, "-") {
			c.disconnect(false)
		}
	}
	return text == ""
}

// connection returns a connection to n, reconnecting if necessary.
func (c *loadClient) connection(n *Node) (*loadConn, error) {
	c.mu.Lock()
	w := c.conn
	c.mu.Unlock()
	if w != nil && c.at.Load() == n {
		return w, nil
	}
	c.disconnect(false)
	w, err := n.dialLoad()
	if err != nil {
		return nil, err
	}
	c.at.Store(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		w.close()
		return nil, errNotSent
	}
	c.conn = w
	return w, nil
}

func (c *loadClient) disconnect(forever bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		c.conn.close()
		c.conn = nil
	}
	c.closed = c.closed || forever
}

// next chooses an operation. It favors writes, to detect lost ones.
func (c *loadClient) next(l *Load) history.Op {
	kind := []history.Kind{history.Set, history.Incr, history.Append}[c.rng.IntN(3)]
	o := history.Op{Client: c.id, Kind: kind, Key: l.key(kind, c.rng.IntN(l.opt.Keys))}
	switch {
	case c.rng.IntN(5) < 2:
		o.Kind = history.Get
	case kind == history.Set, kind == history.Append:
		c.tokens++
		o.Arg = fmt.Sprintf("%03d-%06d,", c.id, c.tokens)
	}
	return o
}

func (l *Load) key(kind history.Kind, i int) string {
	return l.opt.Prefix + ":" + strings.ToLower(kind.String()) + ":" + strconv.Itoa(i)
}

// definiteErrors guarantee that a command had no effect. After any other error, the outcome is unknown.
var definiteErrors = []string{"CLUSTERDOWN ", "NOAUTH ", "OOM ", "LOADING "}

// perform runs o and records its outcome. It returns the error text, prefixed with "-" for an error reply, or "".
func perform(w *loadConn, o *history.Op) (text string) {
	args := []string{o.Kind.String(), o.Key}
	if o.Arg != "" {
		args = append(args, o.Arg)
	}
	r, err := w.do(loadReplyTimeout, args...)
	switch {
	case errors.Is(err, errNotSent):
		o.Outcome = history.Failed
		return err.Error()
	case err != nil:
		o.Outcome = history.Unknown
		return err.Error()
	case r.kind == '-':
		o.Outcome = history.Unknown
		if slices.ContainsFunc(definiteErrors, func(p string) bool { return strings.HasPrefix(r.text, p) }) {
			o.Outcome = history.Failed
		}
		return "-" + r.text
	}
	o.Value, o.Null, o.N = r.text, r.null, r.n
	return ""
}

// Result holds the history and statistics of a finished load.
type Result struct {
	Ops     []history.Op
	Clients []ClientStats
	Stalls  []Stall
	Unread  []string          // keys that could not be read at the end, and why
	Final   map[string]string // final values of the keys that exist
}

// Result stops the load and reads the final value of every key through each given node. The cluster should be healthy.
func (l *Load) Result(through ...*Node) *Result {
	l.Stop()
	res := &Result{Final: map[string]string{}, Stalls: l.stalls}
	for _, c := range l.clients {
		res.Ops = append(res.Ops, c.ops...)
		res.Clients = append(res.Clients, c.stats)
	}
	for i, n := range through {
		w, err := n.dialLoad()
		if err != nil {
			res.Unread = append(res.Unread, "all: "+err.Error())
			continue
		}
		for _, kind := range []history.Kind{history.Set, history.Incr, history.Append} {
			for k := range l.opt.Keys {
				o := history.Op{Client: l.opt.Clients + i, Key: l.key(kind, k), Call: l.Now()}
				text := perform(w, &o)
				o.Return = l.Now()
				res.Ops = append(res.Ops, o)
				if text != "" {
					res.Unread = append(res.Unread, o.Key+" through "+n.Addr()+": "+text)
				} else if !o.Null {
					res.Final[o.Key] = o.Value
				}
			}
		}
		w.close()
	}
	return res
}

// Check returns the linearizability violations in the history.
func (r *Result) Check() []*history.Violation { return history.Check(r.Ops, loadCheckTimeout) }

// Count returns the number of operations with outcome o.
func (r *Result) Count(o history.Outcome) (n int) {
	for i := range r.Ops {
		if r.Ops[i].Outcome == o {
			n++
		}
	}
	return n
}
