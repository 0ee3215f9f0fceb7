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

// settlePatience is how long a pause waits for the requests that are under way. It is less than rpc.AskTimeout.
const settlePatience = time.Second

// pausing begins a pause, or with NoPause ends it. Each node counts the time by its own clock.
type pausing struct {
	What   command.Pause
	For    time.Duration
	Shared bool // it is for all nodes
	// At tells the order of the orders for all nodes. It is the sender's time in unix nanoseconds, but later than each order that the sender knows.
	At int64
}

// span is a pause and its end.
type span struct {
	what  command.Pause
	until time.Time
}

// left is the rest of the pause.
func (s span) left() pausing {
	if left := time.Until(s.until); left > 0 {
		return pausing{What: s.what, For: left}
	}
	return pausing{}
}

// after is the span after an order. As in Redis, a second pause neither shortens the first nor lets more through.
func (s span) after(o pausing) span {
	if o.What == command.NoPause {
		return span{}
	}
	rest := s.left()
	return span{max(rest.What, o.What), time.Now().Add(max(rest.For, o.For))}
}

// pause is what CLIENT PAUSE has asked of this node.
type pause struct {
	mu struct {
		sync.Mutex       // a leaf
		here       span  // by which this node goes
		shared     span  // the same without what was asked at the shard port
		last       int64 // At of the newest order for all nodes
		ended      int64 // and of the newest that has ended a pause
		timer      *time.Timer
	}
}

// Paused is what is held back now. It may be called on an event loop.
func (n *Collector) Paused() command.Pause { return n.pause.left().What }

// left is the rest of the pause.
func (p *pause) left() pausing {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.here.left()
}

// known is what all orders for all nodes come to, as one order.
func (p *pause) known() pausing {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.mu.shared.left()
	o.Shared, o.At = true, p.mu.last
	return o
}

// take goes by an order, unless a later one has overtaken it. It has over called at the end of the pause.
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

// adopt goes by what another node knows, if that is newer.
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

// CatchUp has a node that has started, or was down, learn whether a pause has begun or ended meanwhile.
func (n *Collector) CatchUp() {
	s := scope{Collector: n}
	each(s, func(m rpc.Member) (none, error) {
		o, err := rpc.Ask[pausing](n.opt.Context, n.opt.Survey, m, topicPaused, none{})
		if o.At > n.pause.known().At { // at once, since another node may hang
			n.pause.adopt(o, n.opt.Local.FollowPause)
			n.opt.Local.FollowPause()
		}
		return none{}, err
	})
}

// Pause implements admin.Scope. Whoever pauses writes relies on it, so a node that may have clients and has not obeyed is an error.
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
