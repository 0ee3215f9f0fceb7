package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

// The pause before a request is tried again doubles from the first to the longest.
const (
	firstPause   = 5 * time.Millisecond
	longestPause = 500 * time.Millisecond
)

// lane is a line, and after its end the next one. It connects when somebody needs it.
type lane struct {
	cache  *Cache
	tracks bool

	mu     sync.Mutex // guards latest
	latest *attempt
}

// attempt is one round through the nodes. All callers who need a line meanwhile wait for it.
type attempt struct {
	done chan struct{} // it is closed when the other fields are set
	line *line
	err  error
	at   time.Duration // the uptime of its end
}

// spent reports whether it is time for another attempt. A failure stands for a moment, so that many callers do not
// connect in a tight loop.
func (a *attempt) spent() bool {
	select {
	case <-a.done:
		if a.err != nil {
			return uptime()-a.at > longestPause/10
		}
		return a.line.ended.Load()
	default:
		return false
	}
}

// connected returns the line of the lane, and connects if there is none.
func (n *lane) connected(ctx context.Context) (*line, error) {
	n.mu.Lock()
	a := n.latest
	if a == nil || a.spent() {
		a = &attempt{done: make(chan struct{})}
		if !n.cache.crew.start(func() { n.connect(a) }) {
			n.mu.Unlock()
			return nil, ErrClosed
		}
		n.latest = a
	}
	n.mu.Unlock()
	select {
	case <-a.done:
		return a.line, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (n *lane) connect(a *attempt) {
	defer close(a.done)
	c := n.cache
	var errs []error
	for _, to := range c.nodes.inOrder() {
		l, err := c.openLine(to, n.tracks)
		if err != nil && c.open.Err() != nil {
			errs = []error{ErrClosed}
			break
		}
		if hook := c.opt.Hooks.Connect; hook != nil {
			hook(to.addr, err)
		}
		if err == nil {
			a.line = l
			return
		}
		c.nodes.failed(to.addr)
		errs = append(errs, &connectError{to.addr, err})
	}
	a.err, a.at = errors.Join(errs...), uptime()
}

// connectError says why a node could not be used. It hides a time-out of the attempt from errors.Is, since a caller would
// take that for the end of its own context.
type connectError struct {
	addr string
	err  error
}

func (e *connectError) Error() string { return e.addr + ": " + e.err.Error() }

// As finds what the node has answered, such as WRONGPASS.
func (e *connectError) As(target any) bool { return errors.As(e.err, target) }

// request is what a caller wants of the cluster. It may take several calls.
type request struct {
	name     string // for the hooks
	commands [][]string
	build    func(*line) [][]string // it makes the commands of each try, if they are not fixed
	mend     func(error) bool       // it reports whether the next build avoids this error; it may be nil
	onReply  func(*line, *call)
	track    bool // the cluster shall tell of the next change of the first command's key
	writes   bool // an error must say if it may have been done
	onlyOnce bool // it must not be sent again if it may have been done
	unsure   bool // a try may have been done
}

// send tries a request until a node has answered it. An error reply is returned as a *ServerError.
func (n *lane) send(ctx context.Context, r *request) (*call, error) {
	began := uptime()
	k, err := n.persist(ctx, r)
	if err != nil && r.writes && r.unsure {
		err = fmt.Errorf("%w: %w", ErrUnsure, err)
	}
	if hook := n.cache.opt.Hooks.Request; hook != nil {
		hook(r.name, uptime()-began, err)
	}
	return k, err
}

func (n *lane) persist(ctx context.Context, r *request) (*call, error) {
	c := n.cache
	patient, cancel := context.WithTimeout(ctx, c.opt.Patience)
	defer cancel()
	last := errors.New("no node has answered")
	for pause := firstPause; patient.Err() == nil && c.open.Err() == nil; pause = min(2*pause, longestPause) {
		k, again, err := n.try(patient, r)
		if err != nil && r.mend != nil && r.mend(err) {
			continue
		}
		if !again {
			return k, err
		}
		if patient.Err() != nil || c.open.Err() != nil {
			break
		}
		if r.onlyOnce && r.unsure {
			return nil, err
		}
		last = err
		if hook := c.opt.Hooks.Retry; hook != nil {
			hook(r.name, err)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
		case <-patient.Done():
		case <-c.open.Done():
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case c.open.Err() != nil:
		return nil, ErrClosed
	}
	return nil, fmt.Errorf("%w after %v: %w", ErrUnavailable, c.opt.Patience, last)
}

// try sends a request once. With an error, again says whether another try may succeed.
func (n *lane) try(ctx context.Context, r *request) (k *call, again bool, err error) {
	l, err := n.connected(ctx)
	if err != nil {
		return nil, true, err
	}
	k = &call{commands: r.commands, track: r.track && l.tracking.Load(), onReply: r.onReply, done: make(chan struct{})}
	if r.build != nil {
		k.commands = r.build(l)
	}
	if sent, err := l.exchange(ctx, k); err != nil {
		r.unsure = r.unsure || sent
		return nil, !errors.Is(err, ErrProtocol), err
	}
	for _, v := range k.replies {
		if v.Kind != KindError {
			continue
		}
		t := troubleOf(v.Str)
		r.unsure = r.unsure || t.maybeDone
		if t.ofNode {
			l.fail(errors.New(v.Str))
		}
		return nil, t.passes, v.Err()
	}
	return k, false, nil
}

// trouble is what an error reply means for its request.
type trouble struct {
	passes    bool // another try may succeed
	maybeDone bool // a write may have been done all the same
	ofNode    bool // another node may do better
}

// refusals are words of the errors with which a server refuses a request for now, by their codes. The code alone says
// too little: a script may write, and then return an error of its own with that code.
var refusals = map[string]string{
	"BUSY":       "is busy running a script",
	"LOADING":    "is loading the dataset",
	"NOREPLICAS": "Not enough good replicas",
	"TRYAGAIN":   "Multiple keys request",
}

func troubleOf(text string) trouble {
	switch code, rest, _ := strings.Cut(text, " "); {
	case code == "CLUSTERDOWN":
		return trouble{passes: true, maybeDone: true, ofNode: rest == "The cluster is down"}
	case code == "TRYAGAIN" && strings.HasPrefix(rest, "Too many requests are queued"): // other parts may be done
		return trouble{passes: true, maybeDone: true}
	case refusals[code] != "" && strings.Contains(rest, refusals[code]):
		return trouble{passes: true, maybeDone: strings.Contains(rest, "script: "), ofNode: code == "LOADING"} // a script may have written before
	case text == "ERR internal error":
		return trouble{passes: true, maybeDone: true}
	case code == "ERR":
		for _, words := range []string{"may or may not have been done", "may have been done", "too long to be kept", "script was interrupted"} {
			if strings.Contains(rest, words) && !strings.HasPrefix(rest, "unknown ") { // that one repeats the caller's words
				return trouble{passes: true, maybeDone: true}
			}
		}
	}
	return trouble{}
}
