package overview

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/survey"
)

const (
	topicPause  = "pause"
	topicPaused = "paused"
)

// settlePatience is how long a pause waits for the requests that are under way. It is less than survey.Patience.
const settlePatience = time.Second

// pausing begins a pause, or with NoPause ends it. Each node counts the time by its own clock.
type pausing struct {
	What   command.Pause
	For    time.Duration
	Shared bool // it is for all nodes

	From ring.NodeID
	At   int64 // unix nanoseconds on that node, which tell the order of its own orders
}

// pause is what CLIENT PAUSE has asked of this node.
type pause struct {
	mu struct {
		sync.Mutex // a leaf
		what       command.Pause
		until      time.Time
		shared     bool
		timer      *time.Timer
		ended      pausing // the last order to end it
	}
}

// Paused is what is held back now. It may be called on an event loop.
func (n *Node) Paused() command.Pause { return n.pause.left().What }

// left is the rest of the pause.
func (p *pause) left() pausing {
	p.mu.Lock()
	defer p.mu.Unlock()
	if left := time.Until(p.mu.until); left > 0 {
		return pausing{What: p.mu.what, For: left, Shared: p.mu.shared}
	}
	return pausing{}
}

// take goes by an order, and has over called at the end of the pause. As in Redis, a second pause neither shortens the first nor lets more through.
func (p *pause) take(o pausing, over func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	switch {
	case o.What == command.NoPause:
		p.mu.until, p.mu.ended = now, o
	case p.mu.ended.At != 0 && (o.From == "" || o.From == p.mu.ended.From && o.At < p.mu.ended.At):
		return // its end has overtaken it; one without a sender is what CatchUp has heard
	case !now.Before(p.mu.until):
		p.mu.what, p.mu.until, p.mu.shared = o.What, now.Add(o.For), o.Shared
	default:
		p.mu.what, p.mu.shared = max(p.mu.what, o.What), p.mu.shared || o.Shared
		p.mu.until = now.Add(max(o.For, p.mu.until.Sub(now)))
	}
	if p.mu.timer != nil {
		p.mu.timer.Stop()
	}
	if left := p.mu.until.Sub(now); left > 0 {
		p.mu.timer = time.AfterFunc(left, over)
	}
}

func (n *Node) handlePause() {
	answer(n, topicPaused, func(none) pausing { return n.pause.left() })
	obey(n, topicPause, func(o pausing) none {
		if n.takePause(o); o.What != command.NoPause && o.For > 0 {
			n.opt.Local.AwaitRequests(min(o.For, settlePatience))
		}
		return none{}
	})
}

func (n *Node) takePause(o pausing) {
	n.pause.take(o, n.opt.Local.FollowPause)
	n.opt.Local.FollowPause()
}

// CatchUp has a node that has just started take part in the pause of the others, if there is one.
func (n *Node) CatchUp() {
	for _, said := range ask[pausing](scope{Node: n}, topicPaused, none{}) {
		if said.Value.Shared {
			n.takePause(said.Value)
		}
	}
}

// Pause implements command.Scope. Whoever pauses writes relies on it, so a node that may have clients and has not obeyed is an error.
func (s scope) Pause(what command.Pause, d time.Duration) error {
	var failed []string
	o := pausing{What: what, For: d, Shared: !s.alone, From: s.opt.Survey.Self().ID, At: time.Now().UnixNano()}
	for _, said := range tell[none](s, topicPause, o) {
		if err := said.Err; err != nil && !errors.Is(err, survey.ErrDown) && (what != command.NoPause || !errors.Is(err, survey.ErrOlder)) {
			failed = append(failed, fmt.Sprintf("%s (%v)", said.Addr, err))
		}
	}
	if len(failed) > 0 {
		return errors.New("ERR done on the other nodes, but not confirmed by " + strings.Join(failed, ", "))
	}
	return nil
}

// Unpause implements command.Scope.
func (s scope) Unpause() error { return s.Pause(command.NoPause, 0) }
