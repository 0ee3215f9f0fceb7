package clusterview

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	topicPause  = "pause"
	topicPaused = "paused"
)

// drainTimeout is how long a pause waits for in-flight requests. It must be shorter than the RPC timeout.
const settlePatience = time.Second

// pauseRequest starts a pause or, with NoPause, ends it. Each node times the pause with its own clock.
type pausing struct {
	What   command.Pause
	For    time.Duration
	Shared bool // cluster-wide
	// At orders cluster-wide requests. It is the sender's Unix time in nanoseconds, raised above any At it has seen.
	At int64
}

type span struct {
	what  command.Pause
	until time.Time
}

func (s span) left() pausing {
	if left := time.Until(s.until); left > 0 {
		return pausing{What: s.what, For: left}
	}
	return pausing{}
}

// merge returns the window after applying o. As in Redis, a second pause neither shortens nor weakens the first.
func (s span) after(o pausing) span {
	if o.What == command.NoPause {
		return span{}
	}
	rest := s.left()
	return span{max(rest.What, o.What), time.Now().Add(max(rest.For, o.For))}
}

// pause is this node's CLIENT PAUSE state.
type pause struct {
	mu struct {
		sync.Mutex       // leaf lock
		here       span  // the pause that this node enforces
		shared     span  // cluster-wide requests only, without those from the shard port
		last       int64 // At of the latest cluster-wide request
		ended      int64 // At of the latest cluster-wide unpause
		timer      *time.Timer
	}
}

// Paused returns which commands are currently paused. It may be called on an event loop.
func (n *Collector) Paused() command.Pause { return n.pause.left().What }

func (p *pause) left() pausing {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.here.left()
}

// clusterState returns the combined effect of all cluster-wide requests as a single request.
func (p *pause) known() pausing {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.mu.shared.left()
	o.Shared, o.At = true, p.mu.last
	return o
}

// apply applies o unless a later request has superseded it. onExpiry runs when the pause times out.
func (p *pause) take(o pausing, over func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.Shared {
		ends := o.What == command.NoPause
		if o.At < p.mu.ended || ends && o.At < p.mu.last {
			return
		}
		if p.mu.shared, p.mu.last = p.mu.shared.after(o), max(p.mu.last, o.At); ends {
			p.mu.ended = o.At
		}
	}
	p.setLocked(p.mu.here.after(o), over)
}

// adopt replaces the state with another node's clusterState, if that is newer.
func (p *pause) adopt(o pausing, over func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.At <= p.mu.last {
		return
	}
	if p.mu.shared, p.mu.last = (span{}).after(o), o.At; o.What == command.NoPause {
		p.mu.ended = o.At
	}
	p.setLocked(p.mu.shared, over)
}

func (p *pause) setLocked(s span, over func()) {
	if p.mu.here = s; p.mu.timer != nil {
		p.mu.timer.Stop()
	}
	if left := s.left().For; left > 0 {
		p.mu.timer = time.AfterFunc(left, over)
	}
}

// Close ends a pause on this node and stops its timer, which would keep the node's memory reachable until it fires.
func (n *Collector) Close() {
	n.pause.mu.Lock()
	defer n.pause.mu.Unlock()
	n.pause.setLocked(span{}, nil)
}

func (n *Collector) handlePause() {
	answer(n, topicPaused, func(none) pausing { return n.pause.known() })
	obey(n, topicPause, func(o pausing) none {
		n.pause.take(o, n.opt.Local.FollowPause)
		if n.opt.Local.FollowPause(); o.What != command.NoPause && o.For > 0 {
			n.opt.Local.AwaitRequests(min(o.For, settlePatience))
		}
		return none{}
	})
}

// SyncPause fetches the pause state from the other nodes, after this node has started or been down.
func (n *Collector) CatchUp() {
	s := scope{Collector: n}
	each(s, func(m rpc.Member) (none, error) {
		o, err := rpc.Ask[pausing](n.opt.Context, n.opt.Survey, m, topicPaused, none{})
		if o.At > n.pause.known().At { // apply immediately, since another node may hang
			n.pause.adopt(o, n.opt.Local.FollowPause)
			n.opt.Local.FollowPause()
		}
		return none{}, err
	})
}

// Pause implements admin.Scope. Callers rely on the pause, so it fails unless every live node confirms.
func (s scope) Pause(what command.Pause, d time.Duration) error {
	var failed []string
	o := pausing{What: what, For: d, Shared: !s.alone, At: max(time.Now().UnixNano(), s.pause.known().At+1)}
	for _, said := range tell[none](s, topicPause, o) {
		if err := said.Err; err != nil && !errors.Is(err, rpc.ErrDown) && (what != command.NoPause || !errors.Is(err, rpc.ErrOlder)) {
			failed = append(failed, fmt.Sprintf("%s (%v)", said.Addr, err))
		}
	}
	if len(failed) > 0 {
		return errors.New("ERR done on the other nodes, but not confirmed by " + strings.Join(failed, ", "))
	}
	return nil
}

// Unpause implements admin.Scope.
func (s scope) Unpause() error { return s.Pause(command.NoPause, 0) }
