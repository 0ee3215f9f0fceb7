package control

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Planning takes tens of milliseconds of CPU for three nodes and seconds for a hundred, more on a busy machine. So it
// runs in the background, and callers poll for the same job. Otherwise each timed-out call would start another plan,
// and none would finish in time.

const (
	// planPoll is the longest time that one RPC waits for a plan.
	planPoll = rpc.CallTimeout / 2
	// planTTL is how long an unfetched plan is kept before its slot costs count as stale.
	planTTL = time.Minute
	// othersPlan is the planReply.Begun for a caller that is waiting behind another caller's plan.
	othersPlan = time.Duration(1)
)

// errPlanning reaches only callers that do not poll.
var errPlanning = errors.New("the plan is still being computed; try again in a moment")

// planJob is one computation of a plan. The fields after done are set before it is closed.
type planJob struct {
	began      time.Duration // Mono time; also identifies the job to callers that poll
	auto       bool          // planRequest.auto
	done       chan struct{}
	finishedAt time.Duration // Mono time
	from       *ring.Map     // the map that the plan is based on; nil on error
	want       *ring.Map
	moves      *ring.MovePlan
	costs      *[ring.Slots]ring.Cost
	err        error
}

// planner runs at most one planJob at a time.
type planner struct {
	mu      sync.Mutex // leaf lock
	current *planJob   // the running or unfetched job, or nil
}

// awaitPlan returns a finished job that the caller started or that still fits the current map, or errPlanning on
// timeout. The caller must check the job's err and call planner.forget.
func (l *leadership) awaitPlan(ctx context.Context, req *planRequest) (*planJob, error) {
	wait := planPoll
	if req.Wait > 0 {
		wait = min(wait, req.Wait)
	}
	late := time.NewTimer(wait)
	defer late.Stop()
	for {
		d, mine := l.plans.getOrStart(l, req.auto)
		mine = mine || d.began == req.Begun
		select {
		case <-d.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-l.ctx.Done():
			return nil, l.plane.notLeader()
		case <-late.C:
			if !mine {
				return &planJob{began: othersPlan}, errPlanning
			}
			return d, errPlanning
		}
		if usable := d.err == nil && d.auto == req.auto; mine || usable && planStillValid(d.from, l.plane.Map()) {
			return d, nil
		}
		l.plans.forget(d)
	}
}

// busy reports whether a plan is running or unfetched. Automatic moves should wait, because it would miss them.
func (p *planner) busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current != nil && !p.current.expired() && (!p.current.finished() || p.current.err == nil)
}

func (j *planJob) finished() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

func (j *planJob) expired() bool { return j.finished() && Mono()-j.finishedAt > planTTL }

// getOrStart returns the current job, or starts one and sets mine.
func (p *planner) getOrStart(l *leadership, auto bool) (d *planJob, mine bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil && !p.current.expired() {
		return p.current, false
	}
	d = &planJob{done: make(chan struct{}), began: Mono(), auto: auto}
	p.current = d
	l.plane.spawn(func(context.Context) {
		d.err = l.computePlan(d)
		d.finishedAt = Mono()
		close(d.done)
	})
	return d, true
}

// forget discards a job, so that the next plan starts from a fresh map.
func (p *planner) forget(d *planJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == d {
		p.current = nil
	}
}

// planStillValid reports whether a plan made for map a also fits the later map b.
func planStillValid(a, b *ring.Map) bool {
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

func (l *leadership) computePlan(d *planJob) error {
	l.proposing.Lock()
	l.clearFloor() // moves proposed before this job began are now in the map
	l.proposing.Unlock()
	s, err := l.awaitReports(l.ctx)
	if err != nil {
		return err
	}
	costs, all := l.costs(l.ctx, &s, l.plane.log.Warn)
	plan := controller.PlanRebalance
	if d.auto {
		plan = l.planAuto
	}
	want, moves, err := plan(&s, costs, all)
	if err != nil {
		return err
	}
	d.from, d.want, d.moves, d.costs = s.Map, want, moves, costs
	return nil
}
