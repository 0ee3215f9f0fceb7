package clustertest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
)

// Tracking modes of a cachingClient.
const (
	modeDefault  = "default"  // GET, MGET and scripts
	modeOptIn    = "OPTIN"    // transactions as rueidis sends them, some across nodes
	modeBcast    = "BCAST"    // like the default
	modeNoLoop   = "NOLOOP"   // like the default, and writes
	modeRedirect = "REDIRECT" // like the default, with invalidations sent to a RESP2 connection on another node
)

var cacheModes = []string{modeDefault, modeOptIn, modeBcast, modeNoLoop, modeRedirect}

// readPace is the pause between a client's pipelines.
const readPace = 50 * time.Millisecond

// cachingClient caches each value that it reads, until an invalidation or a lost connection.
type cachingClient struct {
	s           *caches
	mode        string
	node, other *Node // other is for modeRedirect
	rng         *rand.Rand
	flushes     atomic.Int64

	mu     sync.Mutex
	values map[int]int64
	// invalidated marks the keys invalidated since the pipeline was sent. Only modeRedirect needs it, because its two
	// connections are not ordered.
	invalidated [staleKeys]bool
}

func (c *cachingClient) String() string { return "the " + c.mode + " client of " + c.node.Addr() }

type pendingRequest struct {
	keys  []int   // keys whose values end the reply
	least []int64 // their highest observed values at send time
	write bool
	done  chan struct{} // set for the last request of a pipeline
}

func (c *cachingClient) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.values)
}

// findStale describes a cached value that is below its minimum, or returns "".
func (c *cachingClient) findStale(least *[staleKeys]int64) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, value := range c.values {
		if value < least[key] {
			return fmt.Sprintf("it has %d for %s, which was %d already", value, counterName(key), least[key])
		}
	}
	return ""
}

func (c *cachingClient) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values = map[int]int64{}
	for key := range c.invalidated {
		c.invalidated[key] = true
	}
	c.flushes.Add(1)
}

func (c *cachingClient) run() {
	for c.flush(); c.s.pause(readPace); c.flush() {
		c.connect()
	}
}

// open connects and runs commands. It returns the connection and the last reply, or nil on any failure.
func (c *cachingClient) open(n *Node, commands ...[]string) (w *loadConn, last []byte) {
	w, err := dialLoadConn(n.Addr(), loadDialTimeout)
	if err != nil {
		return nil, nil
	}
	w.nc.SetDeadline(time.Now().Add(loadDrain))
	for _, args := range commands {
		w.nc.Write(appendCommand(nil, args))
		last, err = oracle.ReadReply(w.r, nil)
		for err == nil && last[0] == '>' { // skip invalidations, since nothing is cached yet
			last, err = oracle.ReadReply(w.r, nil)
		}
		if err != nil || last[0] == '-' {
			w.close()
			return nil, nil
		}
	}
	w.nc.SetDeadline(time.Time{})
	return w, last
}

// connect reads counters until a connection ends.
func (c *cachingClient) connect() {
	var listeners sync.WaitGroup
	defer listeners.Wait()
	broken := make(chan struct{})
	breaks := sync.OnceFunc(func() { close(broken) })
	on := []string{"CLIENT", "TRACKING", "ON"}
	switch c.mode {
	case modeRedirect:
		redirect, id := c.open(c.other, []string{"CLIENT", "ID"})
		if redirect == nil {
			return
		}
		defer redirect.close()
		redirect.nc.SetDeadline(time.Now().Add(loadDrain))
		redirect.nc.Write(appendCommand(nil, []string{"SUBSCRIBE", "__redis__:invalidate"}))
		if reply, err := oracle.ReadReply(redirect.r, nil); err != nil || reply[0] == '-' {
			return
		}
		redirect.nc.SetDeadline(time.Time{})
		listeners.Go(func() { c.listen(redirect, nil); breaks() })
		on = append(on, c.mode, strings.TrimSpace(string(id[1:])))
	case modeBcast:
		on = append(on, c.mode, "PREFIX", "counter:")
	case modeOptIn, modeNoLoop:
		on = append(on, c.mode)
	}
	w, _ := c.open(c.node, []string{"HELLO", "3"}, on)
	if w == nil {
		return
	}
	defer w.close()
	queue := make(chan pendingRequest, 64) // larger than any pipeline
	listeners.Go(func() { c.listen(w, queue); breaks() })
	for c.s.pause(readPace) {
		p, done := c.pipeline(queue)
		w.nc.Write(p) // if it fails, the listener ends
		select {
		case <-done:
		case <-broken:
			return
		case <-c.s.stop:
			return
		}
	}
}

// pipeline builds a few requests, and queues a pendingRequest for each.
func (c *cachingClient) pipeline(queue chan<- pendingRequest) (p []byte, done chan struct{}) {
	c.mu.Lock()
	c.invalidated = [staleKeys]bool{}
	c.mu.Unlock()
	ask := func(a pendingRequest, args ...string) {
		for _, key := range a.keys {
			a.least = append(a.least, c.s.known[key].Load())
		}
		queue <- a
		p = appendCommand(p, args)
	}
	for range 1 + c.rng.IntN(3) {
		a, b := c.toRead(someCounter(c.rng)), c.toRead(c.rng.IntN(staleKeys))
		one, both := pendingRequest{keys: []int{a}}, pendingRequest{keys: []int{a, b}}
		switch way := c.rng.IntN(4); {
		case c.mode == modeOptIn:
			ask(pendingRequest{}, "CLIENT", "CACHING", "YES")
			ask(pendingRequest{}, "MULTI")
			ask(pendingRequest{}, "PTTL", counterName(a))
			if ask(pendingRequest{}, "GET", counterName(a)); way == 0 {
				ask(pendingRequest{}, "GET", counterName(b))
				one = both
			}
			ask(one, "EXEC")
		case way == 0:
			ask(both, "MGET", counterName(a), counterName(b))
		case way == 1:
			ask(both, "EVAL_RO", "return {redis.call('get', KEYS[1]) or '0', redis.call('get', KEYS[2]) or '0'}", "2", counterName(a), counterName(b))
		case way == 2 && c.mode == modeNoLoop && !c.s.auditing.Load():
			ask(pendingRequest{keys: []int{a}, write: true}, "INCR", counterName(a))
			fallthrough
		default:
			ask(one, "GET", counterName(a))
		}
	}
	done = make(chan struct{})
	ask(pendingRequest{done: done}, "PING")
	return p, done
}

// toRead returns key or its even neighbor. Odd keys are not reread while cached, because that would track them again
// and hide a missed invalidation.
func (c *cachingClient) toRead(key int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, has := c.values[key]; has {
		return key &^ 1
	}
	return key
}

// listen handles replies and pushes until the connection becomes unusable.
func (c *cachingClient) listen(w *loadConn, queue <-chan pendingRequest) {
	for {
		raw, err := oracle.ReadReply(w.r, nil)
		if err != nil {
			return
		}
		switch words := flatten(raw); {
		case len(words) > 0 && words[0] == "tracking-redir-broken":
			return
		case raw[0] == '>':
			c.invalidate(words[1:])
		case queue == nil:
			c.invalidate(words[2:])
		case c.handleReply(<-queue, raw[0] == '-', words) != nil:
			return
		}
	}
}

// flatten returns the scalars of a reply, with "" for null. They must not contain line breaks.
func flatten(raw []byte) (words []string) {
	for line := range strings.SplitSeq(strings.TrimSuffix(string(raw), "\r\n"), "\r\n") {
		switch {
		case line == "_" || line == "$-1":
			words = append(words, "")
		case !strings.ContainsAny(line[:1], "*>$"):
			words = append(words, strings.TrimLeft(line, ":+"))
		}
	}
	return words
}

func (c *cachingClient) invalidate(names []string) {
	if names[0] == "" {
		c.s.flushes.Add(1)
		c.flush()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		key, _ := strconv.Atoi(strings.TrimPrefix(name, "counter:"))
		if _, had := c.values[key]; had {
			c.s.invalidated.Add(1)
		}
		delete(c.values, key)
		c.invalidated[key] = true
	}
}

var errUnknownWrite = errors.New("a write may still be done, and NOLOOP would not tell of it")

// handleReply checks the values in a reply and caches them.
func (c *cachingClient) handleReply(a pendingRequest, failed bool, words []string) error {
	if a.done != nil {
		close(a.done)
	}
	if failed && a.write {
		return errUnknownWrite
	}
	if failed {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, key := range a.keys {
		word := words[len(words)-len(a.keys)+i]
		value, err := strconv.ParseInt(word, 10, 64)
		if err != nil && word != "" || value < a.least[i] {
			c.s.t.Errorf("%v has read %q for %s, which was %d before it asked", c, word, counterName(key), a.least[i])
		}
		_, has := c.values[key] // never overwrite a cached value, which would hide a missed invalidation
		if c.s.observe(key, value); a.write {
			delete(c.values, key)
		} else if !has && (c.mode != modeRedirect || !c.invalidated[key]) {
			c.values[key] = value
			c.s.cached.Add(1)
		}
	}
	return nil
}
