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
const drainTimeout = time.Second

// pauseRequest starts a pause or, with NoPause, ends it. Each node times the pause with its own clock.
type pauseRequest struct {
	What   command.Pause
	For    time.Duration
	Shared bool // the request goes to all nodes, not only to this one
	// At orders cluster-wide requests. It is the sender's Unix time in nanoseconds, raised above any At it has seen.
	At int64
}

type pauseWindow struct {
	what  command.Pause
	until time.Time
}

func (s pauseWindow) remaining() pauseRequest {
	if left := time.Until(s.until); left > 0 {
		return pauseRequest{What: s.what, For: left}
	}
	return pauseRequest{}
}

// merge returns the window after applying o. As in Redis, a second pause neither shortens nor weakens the first.
func (s pauseWindow) merge(o pauseRequest) pauseWindow {
	if o.What == command.NoPause {
		return pauseWindow{}
	}
	rest := s.remaining()
	return pauseWindow{max(rest.What, o.What), time.Now().Add(max(rest.For, o.For))}
}

// pause is this node's CLIENT PAUSE state.
type pause struct {
	mu struct {
		sync.Mutex             // leaf lock
		effective  pauseWindow // the pause that this node enforces
		shared     pauseWindow // the pause from cluster-wide requests alone; other nodes may copy it
		last       int64       // timestamp (pauseRequest.At) of the latest cluster-wide request
		ended      int64       // timestamp of the latest cluster-wide unpause
		timer      *time.Timer
	}
}

// Paused returns which commands are currently paused. It may be called on an event loop.
func (col *Collector) Paused() command.Pause { return col.pause.remaining().What }

func (p *pause) remaining() pauseRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.effective.remaining()
}

// clusterState returns the combined effect of all cluster-wide requests as a single request.
func (p *pause) clusterState() pauseRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.mu.shared.remaining()
	o.Shared, o.At = true, p.mu.last
	return o
}

// apply applies o unless a later request has superseded it. onExpiry runs when the pause times out.
func (p *pause) apply(o pauseRequest, onExpiry func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.Shared {
		ends := o.What == command.NoPause
		if o.At < p.mu.ended || ends && o.At < p.mu.last {
			return
		}
		if p.mu.shared, p.mu.last = p.mu.shared.merge(o), max(p.mu.last, o.At); ends {
			p.mu.ended = o.At
		}
	}
	p.setLocked(p.mu.effective.merge(o), onExpiry)
}

// adopt replaces the state with another node's clusterState, if that is newer.
func (p *pause) adopt(o pauseRequest, onExpiry func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.At <= p.mu.last {
		return
	}
	if p.mu.shared, p.mu.last = (pauseWindow{}).merge(o), o.At; o.What == command.NoPause {
		p.mu.ended = o.At
	}
	p.setLocked(p.mu.shared, onExpiry)
}

func (p *pause) setLocked(s pauseWindow, onExpiry func()) {
	if p.mu.effective = s; p.mu.timer != nil {
		p.mu.timer.Stop()
	}
	if left := s.remaining().For; left > 0 {
		p.mu.timer = time.AfterFunc(left, onExpiry)
	}
}

// Close ends a pause on this node and stops its timer, which would keep the node's memory reachable until it fires.
func (col *Collector) Close() {
	col.pause.mu.Lock()
	defer col.pause.mu.Unlock()
	col.pause.setLocked(pauseWindow{}, nil)
}

func (col *Collector) handlePause() {
	handleQuery(col, topicPaused, func(none) pauseRequest { return col.pause.clusterState() })
	handleMutation(col, topicPause, func(o pauseRequest) none {
		col.pause.apply(o, col.opt.Local.ApplyPause)
		if col.opt.Local.ApplyPause(); o.What != command.NoPause && o.For > 0 {
			col.opt.Local.AwaitRequests(min(o.For, drainTimeout))
		}
		return none{}
	})
}

// SyncPause fetches the pause state from the other nodes, after this node has started or been down.
func (col *Collector) SyncPause() {
	s := scope{Collector: col}
	fanOut(s, func(m rpc.Member) (none, error) {
		o, err := rpc.Ask[pauseRequest](col.opt.Context, col.opt.RPC, m, topicPaused, none{})
		if o.At > col.pause.clusterState().At { // apply immediately, since another node may hang
			col.pause.adopt(o, col.opt.Local.ApplyPause)
			col.opt.Local.ApplyPause()
		}
		return none{}, err
	})
}

// Pause runs CLIENT PAUSE on the nodes in s. Callers rely on the pause, so it fails unless every live node confirms.
func (s scope) Pause(what command.Pause, d time.Duration) error {
	var failed []string
	o := pauseRequest{What: what, For: d, Shared: !s.local, At: max(time.Now().UnixNano(), s.pause.clusterState().At+1)}
	for _, res := range mutateAll[none](s, topicPause, o) {
		if err := res.Err; err != nil && !errors.Is(err, rpc.ErrDown) && (what != command.NoPause || !errors.Is(err, rpc.ErrOlderVersion)) {
			failed = append(failed, fmt.Sprintf("%s (%v)", res.Addr, err))
		}
	}
	if len(failed) > 0 {
		return errors.New("ERR applied on the other nodes, but not confirmed by " + strings.Join(failed, ", ") + "; repeat the command")
	}
	return nil
}

// Unpause ends CLIENT PAUSE on the nodes in s.
func (s scope) Unpause() error { return s.Pause(command.NoPause, 0) }
