package control

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// A plan takes processor time: tens of milliseconds for three nodes, seconds for a hundred, and many times as much on a
// busy machine. So it is made on a goroutine of its own. A caller that can't wait so long asks again and gets the same
// plan. Otherwise each call would start one more plan, while nobody waits for the earlier ones, and all of them would be
// late.

const (
	// planPoll is how long the leader keeps who asks for a plan at most, before it says that the plan is still being made: half of what a call may take.
	planPoll = rpc.CallTimeout / 2
	// planKept is how long a plan is kept that nobody has fetched: by then slots may carry something else.
	planKept = time.Minute
	// othersPlan is planReply.Begun of who waits for a plan that was begun before it asked.
	othersPlan = time.Duration(1)
)

// errPlanning is for callers that do not ask again by themselves.
var errPlanning = errors.New("control: the plan is still being made; try again in a moment")

// draft is a plan that is being made, or has been. What follows done is written before that is closed.
type draft struct {
	began time.Duration // Mono
	done  chan struct{}
	at    time.Duration // Mono
	from  *ring.Map     // what it begins with; nil where it has failed early
	want  *ring.Map
	moves *ring.MovePlan
	costs *[ring.Slots]ring.Cost
	err   error
}

// planner has the leader make one plan at a time.
type planner struct {
	mu  sync.Mutex // a leaf
	now *draft     // that is being made, or that nobody has fetched; nil = none
}

// draft returns a plan that was begun after it was asked for, or that still fits the present map. The caller looks at its
// error, and calls forget. The error is errPlanning if no plan is ready in time.
func (l *leadership) draft(ctx context.Context, req *planRequest) (*draft, error) {
	wait := planPoll
	if req.Wait > 0 {
		wait = min(wait, req.Wait)
	}
	late := time.NewTimer(wait)
	defer late.Stop()
	for {
		d, mine := l.plans.join(l)
		mine = mine || d.began == req.Begun
		select {
		case <-d.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-l.ctx.Done():
			return nil, l.n.notLeader()
		case <-late.C:
			if !mine {
				return &draft{began: othersPlan}, errPlanning
			}
			return d, errPlanning
		}
		if mine || d.err == nil && alike(d.from, l.n.Map()) {
			return d, nil
		}
		l.plans.forget(d)
	}
}

// busy reports whether a plan is being made. Slots that move by themselves should wait for it, because the plan would not
// know of that.
func (p *planner) busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now != nil && !p.now.old() && (!p.now.made() || p.now.err == nil)
}

func (d *draft) made() bool {
	select {
	case <-d.done:
		return true
	default:
		return false
	}
}

// old reports whether a plan has been there for too long.
func (d *draft) old() bool { return d.made() && Mono()-d.at > planKept }

// join is the plan that is being made, or was not fetched, or a new one, which is the caller's own.
func (p *planner) join(l *leadership) (d *draft, mine bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.now != nil && !p.now.old() {
		return p.now, false
	}
	d = &draft{done: make(chan struct{}), began: Mono()}
	p.now = d
	l.n.spawn(func(context.Context) {
		d.err = l.draw(d)
		d.at = Mono()
		close(d.done)
	})
	return d, true
}

// forget removes the draft, so that the next plan starts from the map at that time.
func (p *planner) forget(d *draft) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.now == d {
		p.now = nil
	}
}

// alike reports whether a plan that was made for a map is good for a later one: the same nodes, primary of the same slots.
func alike(a, b *ring.Map) bool {
	if !slices.Equal(a.Nodes, b.Nodes) || a.Rebalance != b.Rebalance || a.Agreed != b.Agreed {
		return false
	}
	for i := range a.Slots {
		if a.Slots[i].Primary != b.Slots[i].Primary {
			return false
		}
	}
	return true
}

// draw makes a plan.
func (l *leadership) draw(d *draft) error {
	l.proposing.Lock()
	l.clearFloor() // what slots do by themselves, and was decided before they waited for this plan, is in the map now
	l.proposing.Unlock()
	s, p, err := l.settled(l.ctx)
	if err != nil {
		return err
	}
	costs, all := l.costs(l.ctx, p)
	goal := ring.Goal{
		Replicas: s.Replicas, Free: p.empty(),
		Exclude: func(i ring.Index) bool { return !p.nodes[i].present || p.nodes[i].leaving },
	}
	limits, limited := p.limits()
	switch {
	case all:
		goal.Costs, goal.Limits = costs, limits // else who does not answer would seem to have nothing, and be sent everything
	case limited:
		return errUnknown
	}
	want, err := ring.Target(s.Map, goal)
	if err != nil {
		return err
	}
	if all {
		together := p.gathering(&s, costs, math.MaxInt64)
		ring.Keep(s.Map, want, together)
		if better := ring.Gather(want, together); better != nil {
			want = better
		}
	}
	moves, err := ring.Plan(s.Map, want, costs)
	if err != nil {
		return err
	}
	if i := moves.Overfull(limits); i != ring.None {
		return fmt.Errorf("%w: by its share node %s would have %d MB and may have %d MB (maxmemory); add a node, or memory", errNoRoom,
			s.Map.Nodes[i].Addr, moves.Nodes[i].After.Memory>>20, limits[i]>>20)
	}
	d.from, d.want, d.moves, d.costs = s.Map, want, moves, costs
	return nil
}
