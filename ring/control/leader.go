package control

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

const (
	// ticksPerTimeout is how often in one NodeTimeout the controller runs at most when nothing happens.
	ticksPerTimeout = 10
	// eventGather is how long the controller waits after an event for more of its kind, so that one commit takes them all.
	eventGather = 3 * time.Millisecond
	// syncGather is how long after copies were put in sync the next ones are: a full sync completes hundreds a second.
	syncGather = 100 * time.Millisecond
	// moveGather is the same while a rebalance runs: more are on their way then.
	moveGather = 200 * time.Millisecond
)

// leadership is one term of this node as leader.
type leadership struct {
	n       *Plane
	cons    *consensus
	term    uint64        // Raft's
	since   time.Duration // Mono when it began
	ctx     context.Context
	events  chan struct{} // capacity 1: something for the controller
	claims  chan struct{} // capacity 1: copies have become complete, which may wait for others
	answers chan struct{} // capacity 1: handoffs have been answered
	asks    chan *leaseAsk
	view    atomic.Pointer[View]

	// proposing serialises proposals, so that at most one batch is on its way. Taken before mu.
	proposing slowLock

	// mu guards what the controller goes by.
	mu struct {
		sync.Mutex
		nodes map[ring.NodeID]*Liveness
		// floor is the epoch that a lease granted now requires. While a batch is on its way it is the epoch of the map that
		// the batch will make: a node that is about to lose slots must not get a lease by the map in which it still has them.
		floor     uint64
		seen      *ring.Map          // for since
		since     [ring.Slots]uint64 // epoch of the map in which the slot's handoff began, or a later one; 0 none
		open      ring.SlotSet       // slots with a since
		answersBy time.Duration      // Mono until which answers to handoffs wait for each other
		copies    [ring.Slots]uint64 // epoch of the map in which the slot's replicas last changed, or a later one
		wire      []byte             // the map of epoch wireOf, encoded
		of        uint64
		lapses    lapses
		stirred   bool // a node has reported something since the controller looked last
	}

	calmUntil   time.Duration    // Mono until which the controller need not look at the slots: see calm; touched by the controller alone
	want        wanted           // touched by the controller alone
	gatherUntil time.Duration    // Mono until which changes wait for others of their kind; touched by the controller alone
	gathered    <-chan time.Time // when claims that wait for that are looked at; nil = there are none; touched by the controller alone
	answered    <-chan time.Time // the same for answers
	voterBusy   atomic.Bool
	replicas    replicaCount
	told        uint64    // the last entry that followers were told of; touched by the controller alone
	auto        auto      // touched by the controller, but for busy
	together    gathering // the same
	plans       planner
	starts      starts // touched by the controller alone
	story       story  // the same

	probes map[ring.NodeID]nodeProbe // touched by the controller alone
	probed chan probeResult
}

// beginLeading starts a term; the function it answers ends it.
func (n *Plane) beginLeading(ctx context.Context, c *consensus) (l *leadership, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	l = &leadership{
		n: n, cons: c, term: c.CurrentTerm(), since: Mono(), ctx: ctx,
		proposing: make(slowLock, 1),
		events:    make(chan struct{}, 1),
		claims:    make(chan struct{}, 1),
		answers:   make(chan struct{}, 1),
		asks:      make(chan *leaseAsk, askQueue),
		want:      newWanted(),

		probes: map[ring.NodeID]nodeProbe{},
		probed: make(chan probeResult),
	}
	l.mu.nodes = map[ring.NodeID]*Liveness{}
	n.levels.begin(n.Self())
	n.keeper.begin()
	c.trans.begin()
	c.lead(true)
	var wg sync.WaitGroup
	wg.Add(2)
	go func() { defer wg.Done(); l.control() }()
	go func() { defer wg.Done(); l.verify() }()
	return l, func() {
		cancel()
		c.lead(false)
		n.lead.CompareAndSwap(l, nil)
		c.trans.wake("")
		wg.Wait()
	}
}

// control is the controller's loop.
func (l *leadership) control() {
	n := l.n
	timeout := n.cfg.NodeTimeout
	// Everything that earlier leaders committed must be in the map before the first decision and the first lease.
	for l.barrier() != nil {
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(timeout / ticksPerTimeout):
		}
	}
	if n.Map().Epoch == 0 {
		if err := l.found(); err != nil {
			n.log.Error("founding the cluster", "err", err)
		}
	}
	l.mu.Lock()
	l.mu.lapses.inherit(n.View(), n.Map(), Mono())
	l.mu.Unlock()
	l.story.inherit(n.View())
	s := l.survey()
	l.show(&s)
	n.lead.Store(l)
	defer n.lead.CompareAndSwap(l, nil)
	n.log.Info("this node is the leader now", "term", l.term, "epoch", n.Map().Epoch)
	signal(n.lease.kick)

	ticks, tick := clock.Rounds(timeout / ticksPerTimeout)
	defer tick.Stop()
	due := time.NewTimer(0) // a client whose node has died waits for what is due, not for the next tick
	defer due.Stop()
	var beside sync.WaitGroup
	defer beside.Wait()
	for {
		d, s := l.step()
		l.spread(beside.Go)
		if d.Voter != nil && l.voterBusy.CompareAndSwap(false, true) {
			beside.Go(func() {
				defer l.voterBusy.Store(false)
				l.changeVoter(*d.Voter)
			})
		}
		if d.Yield && d.Voter == nil && l.voterBusy.CompareAndSwap(false, true) {
			beside.Go(func() {
				defer l.voterBusy.Store(false)
				if err := l.cons.yield(l.ctx); err != nil {
					n.log.Debug("handing the leadership over", "err", err)
				}
			})
		}
		q, asks := l.want.ask(&s, &d)
		if asks {
			beside.Go(func() {
				l.want.answer(q, n.log)
				signal(l.events)
			})
		}
		l.probe(&s, beside.Go)
		l.autoRebalance(&s, beside.Go)
		l.gather(&s, beside.Go)
		if l.calmUntil = 0; !asks && l.isCalm(&s, &d) {
			l.calmUntil = s.Now + timeout
			due.Stop()
		} else {
			due.Reset(s.nextDue() - Mono())
		}
		if !l.await(ticks, due.C) {
			return
		}
	}
}

// await returns when the controller should run again; false: never.
func (l *leadership) await(tick <-chan struct{}, due <-chan time.Time) bool {
	for {
		select {
		case <-l.ctx.Done():
			return false
		case <-tick:
			if !l.staysCalm(Mono()) {
				return true
			}
		case <-due:
			return true
		case r := <-l.probed:
			l.noteProbe(r)
			return true
		case <-l.claims:
			// Each look at the slots costs the leader a good part of a millisecond, and claims come from all nodes, each again and again.
			if l.gathered == nil {
				l.gathered = time.After(max(eventGather, l.gatherUntil-Mono()))
			}
		case <-l.gathered:
			l.gathered = nil
			return true
		case <-l.answers:
			l.mu.Lock()
			l.noteHandoffs(l.n.Map())
			due := l.answersDue(Mono())
			l.mu.Unlock()
			if due == 0 {
				return true
			}
			l.answered = time.After(due)
		case <-l.answered:
			l.answered = nil
			return true
		case <-l.events:
			select {
			case <-l.ctx.Done():
				return false
			case <-time.After(eventGather):
			}
			return true
		}
	}
}

// found makes the first map: this node alone, primary of every slot.
func (l *leadership) found() error {
	self := l.n.cfg.Self
	_, err := l.propose(
		ring.Form{ClusterID: l.n.dir.ClusterID(), HashKey: ring.NewHashKey()},
		ring.AddNode{Node: self},
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: ring.Slots - 1}}, Primary: self.ID},
	)
	return err
}

// step runs the controller once and proposes what it wants.
func (l *leadership) step() (Decision, State) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	l.clearFloor()
	s := l.survey()
	l.want.fill(&s)
	s.Spread = s.Spread && !l.plans.busy()

	l.mu.Lock()
	l.mu.stirred = false
	s.Now, s.Nodes = Mono(), l.liveness()
	news := l.mu.lapses.look(&s)
	l.mu.lapses.fill(s.Nodes)
	gather := syncGather
	if s.Map.Rebalance.Running() {
		gather = moveGather
	}
	s.Gather, s.GatherAnswers = s.Now < l.gatherUntil, l.answersDue(s.Now) > 0
	d := Decide(s)
	if slices.ContainsFunc(d.Changes, isGathered) {
		l.gatherUntil = s.Now + gather
	}
	l.show(&s)
	if len(d.Changes) > 0 {
		l.mu.floor = s.Map.Epoch + 1
	}
	l.mu.Unlock()
	l.story.tell(l.n.log, &s)
	tellProbations(l.n.log, news)

	if len(d.Changes) > 0 && l.ctx.Err() == nil {
		if _, err := l.commit(d.Changes); err != nil {
			l.n.log.Debug("a proposal failed", "err", err)
		} else {
			l.starts.tell(l.n.log, &s, d.Changes)
		}
	}
	return d, s
}

// isGathered reports whether a change is of those that wait for others of their kind: see State.Gather.
func isGathered(c ring.Change) bool {
	set, ok := c.(ring.SetSlots)
	return ok && set.Primary == "" && (len(set.InSync) > 0 || len(set.Drop) > 0)
}

// survey is what the controller goes by now, but for what the ring wants.
func (l *leadership) survey() State {
	s := State{
		Wall:        time.Now().UnixMilli(),
		LeaderSince: l.since, NodeTimeout: l.n.cfg.NodeTimeout, Self: l.n.Self(),
		Setting: l.n.cfg.Replicas, Flags: l.n.cfg.Settings, NodeFlags: l.n.cfg.NodeFlags,
		Level: l.n.levels.lowest(l.n.Map()), FewestGiven: fewestGiven, LostSlotsAfter: l.n.cfg.LostSlotsAfter,
		Map: l.n.Map(), Voters: l.servers(),
		HandoffSince: func(slot int) uint64 { return l.mu.since[slot] },
		CopiesSince:  func(slot int) uint64 { return l.mu.copies[slot] },
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteHandoffs(s.Map)
	s.Now, s.Nodes = Mono(), l.liveness()
	s.Replicas = l.replicas.choose(&s)
	return s
}

// Propose commits changes of the map as one batch, on the leader. On another node it returns an error that makes
// CallLeader ask the leader, so a handler of HandleCall can simply call Propose. An error of ring.Map.Apply means that
// nothing has changed. After any other error, the batch may or may not have been committed. The result is a map that has
// the changes.
func (n *Plane) Propose(ctx context.Context, changes ...ring.Change) (*ring.Map, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l := n.lead.Load()
	if l == nil {
		return nil, n.notLeader()
	}
	return l.propose(changes...)
}

// propose commits changes from elsewhere than the controller.
func (l *leadership) propose(changes ...ring.Change) (*ring.Map, error) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	return l.proposeLocked(changes)
}

// proposeLocked is propose for who holds proposing.
func (l *leadership) proposeLocked(changes []ring.Change) (*ring.Map, error) {
	l.mu.Lock()
	l.mu.floor = l.n.Map().Epoch + 1
	l.mu.Unlock()
	return l.commit(changes)
}

// commit proposes a batch and waits for it; proposing is held and the floor is raised.
func (l *leadership) commit(changes []ring.Change) (*ring.Map, error) {
	data, err := ring.EncodeChanges(changes)
	if err != nil {
		l.settle()
		return nil, err
	}
	var f raft.ApplyFuture
	err = l.cons.waits.ask(context.Background(), func() raft.Future {
		f = l.cons.Apply(data, l.n.cfg.NodeTimeout)
		return f
	})
	if err != nil {
		// Whether it was committed is not known: the floor stays until clearFloor.
		return nil, fmt.Errorf("control: proposing a change: %w", err)
	}
	a := f.Response().(applied)
	l.settle()
	return a.m, a.err
}

// clearFloor lowers the floor that a batch left whose fate was unknown: after a barrier, whatever was to be committed is
// in the map. The caller holds proposing.
func (l *leadership) clearFloor() {
	l.mu.Lock()
	left := l.mu.floor > l.n.Map().Epoch
	l.mu.Unlock()
	if left && l.barrier() == nil {
		l.settle()
	}
}

// barrier waits until all that was committed is in the map.
func (l *leadership) barrier() error {
	return l.cons.waits.ask(context.Background(), func() raft.Future { return l.cons.Barrier(l.n.cfg.NodeTimeout) })
}

// settle lowers the floor to the epoch of the present map.
func (l *leadership) settle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.floor = l.n.Map().Epoch
}

// servers is Raft's configuration: true for voters.
func (l *leadership) servers() map[ring.NodeID]bool {
	out := map[ring.NodeID]bool{}
	for _, s := range l.cons.GetConfiguration().Configuration().Servers {
		out[ring.NodeID(s.ID)] = s.Suffrage == raft.Voter
	}
	return out
}

// liveness copies what is known of the nodes; mu is held (gossip's own lock is a leaf).
func (l *leadership) liveness() map[ring.NodeID]Liveness {
	out := make(map[ring.NodeID]Liveness, len(l.mu.nodes))
	for id, v := range l.mu.nodes {
		c := *v
		if g := l.n.gossip.Load(); g != nil {
			m, known := g.Lookup(id)
			c.GossipDead = known && m.State == gossip.Dead
		}
		out[id] = c
	}
	l.mu.lapses.fill(out)
	return out
}

// admit commits a node into the map, or its new description.
func (l *leadership) admit(ctx context.Context, node ring.Node) (*ring.Map, error) {
	m := l.n.Map()
	node.Draining = false
	at := m.IndexOf(node.ID)
	if at == ring.None {
		l.n.log.Info("accepting a node", "node", node.Addr, "id", node.ID.Short())
		return l.propose(ring.AddNode{Node: node})
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	has := *m.Node(at)
	has.Draining, has.Incarnation = false, node.Incarnation
	if has == node {
		return m, nil
	}
	// Its incarnation stays what it is: the controller notes that, with all that follows from it.
	return l.propose(ring.UpdateNode{ID: node.ID, Addr: node.Addr, Bus: node.Bus, Weight: node.Weight, Zone: node.Zone})
}

// changeVoter does one step in Raft's configuration. The address there is the id: addresses come from the provider.
func (l *leadership) changeVoter(c VoterChange) {
	id, at, timeout := raft.ServerID(c.Node), raft.ServerAddress(c.Node), l.n.cfg.NodeTimeout
	if c.Op == AddVoter && !l.isThere(c.Node) {
		return // the controller will ask again
	}
	err := l.cons.waits.ask(context.Background(), func() raft.Future {
		switch c.Op {
		case AddVoter:
			return l.cons.AddVoter(id, at, 0, timeout)
		case AddNonvoter:
			return l.cons.AddNonvoter(id, at, 0, timeout)
		case DemoteVoter:
			return l.cons.DemoteVoter(id, 0, timeout)
		default:
			return l.cons.RemoveServer(id, 0, timeout)
		}
	})
	if c.Op == RemoveServer {
		l.cons.trans.wake(id)
	}
	if err != nil {
		l.n.log.Debug("changing the voters", "op", string(c.Op), "node", c.Node, "err", err)
		return
	}
	l.n.log.Info("the voters changed", "op", string(c.Op), "node", c.Node)
	signal(l.events)
}
