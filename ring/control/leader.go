package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
	"github.com/ringcache/ringcache/ring/gossip"
)

const (
	// ticksPerTimeout is the number of periodic controller ticks per NodeTimeout.
	ticksPerTimeout = 10
	// eventBatchDelay is how long the controller waits for further events, to handle them in one commit.
	eventBatchDelay = 3 * time.Millisecond
	// syncBatchDelay is the minimum time between in-sync additions. A full sync completes hundreds of slots a second.
	syncBatchDelay = 100 * time.Millisecond
	// rebalanceBatchDelay replaces syncBatchDelay during a rebalance, when more syncs are in flight.
	rebalanceBatchDelay = 200 * time.Millisecond
)

// leadership is this node's state for one term as leader.
type leadership struct {
	plane          *Plane
	cons           *consensus
	term           uint64        // Raft term
	since          time.Duration // Mono time at which the term began, or later; final once Plane.lead is set
	ctx            context.Context
	events         chan struct{} // capacity 1: wakes the controller
	syncReports    chan struct{} // capacity 1: a primary has reported newly synced replicas
	handoffReplies chan struct{} // capacity 1: a primary has released or refused handoffs
	quorumChecks   chan *quorumCheck
	view           atomic.Pointer[View]

	// proposing ensures that at most one proposal is in flight. Lock it before mu.
	proposing slowLock
	// importRenewals has the Mono time at which each import last renewed its lease. proposing guards it.
	importRenewals map[string]time.Duration

	// mu guards the controller's inputs.
	mu struct {
		sync.Mutex
		nodes    map[ring.NodeID]*Liveness
		requests map[ring.NodeID]uint64 // the sequence number of each node's last lease request
		// floor is the minimum epoch for new leases. While a proposal is in flight, it is the epoch that the proposal
		// will create, so that a node about to lose slots gets no lease for the old map.
		floor           uint64
		extendable      map[ring.NodeID]bool // nodes that floor does not bind; see raiseFloor
		seen            *ring.Map            // the last map passed to trackSlotChanges
		since           [ring.Slots]uint64   // epoch at which each slot's handoff began, or 0
		open            ring.SlotSet         // slots with a handoff in progress
		handoffDeadline time.Duration        // Mono time until which handoff replies are batched
		replicasSince   [ring.Slots]uint64   // epoch at which each slot's replica set last changed
		wire            []byte               // cached encoding of the map at wireEpoch
		wireEpoch       uint64
		flaps           controller.FlapTracker
		links           controller.LinkTracker // only the control loop modifies it
		loads           loadTurns
		lastRestore     time.Duration // the latest Liveness.FirstRequest of a node with a journal to offer
		fenced          []ring.NodeID // Decision.Fenced
		fencedUntil     time.Duration // Mono time at which fenced lapses, in case the controller is stuck
		reportsChanged  bool          // a report has changed since the last controller run
	}

	idleUntil     time.Duration        // Mono time until which slot scans are skipped; control loop only
	placement     controller.Placement // where slots should go; control loop only
	batchUntil    time.Duration        // Mono time until which replica changes are batched; control loop only
	nextHandoffs  time.Duration        // State.NextHandoffs; control loop only
	transferAt    time.Duration        // Mono time at which Decision.TransferTo is due, or 0; control loop only
	syncTimer     <-chan time.Time     // fires when batched sync reports are due; control loop only
	handoffTimer  <-chan time.Time     // fires when batched handoff replies are due; control loop only
	voterBusy     atomic.Bool
	replicas      controller.ReplicaCount
	notifiedIndex uint64 // last commit index broadcast to followers; control loop only
	auto          controller.AutoRebalancer
	autoRuns      autoRuns
	recovering    atomic.Bool // an automatic recovery of slots is running
	colocator     colocator
	stalls        controller.StallTracker // control loop only
	plans         planner
	sizes         slotSizes
	changeLog     controller.ChangeLog // logs map changes; guarded by proposing
	healthLog     healthLog            // logs node failures; control loop only
	waitLog       waitLog              // logs waiting slots and failed journals; control loop only
	linkLog       linkLog              // logs bad links; control loop only

	probes map[ring.NodeID]nodeProbe // last TCP probe of each node; control loop only
	probed chan probeResult
}

// beginLeading starts the leader's goroutines, and returns a function that stops them.
func (pl *Plane) beginLeading(ctx context.Context, c *consensus) (l *leadership, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	l = &leadership{
		plane: pl, cons: c, term: c.CurrentTerm(), since: Mono(), ctx: ctx,
		proposing:      make(slowLock, 1),
		events:         make(chan struct{}, 1),
		syncReports:    make(chan struct{}, 1),
		handoffReplies: make(chan struct{}, 1),
		quorumChecks:   make(chan *quorumCheck, quorumCheckQueue),
		placement:      controller.NewPlacement(),

		probes: map[ring.NodeID]nodeProbe{},
		probed: make(chan probeResult),
	}
	l.auto.Mode = pl.cfg.autoMode()
	l.mu.nodes, l.mu.requests = map[ring.NodeID]*Liveness{}, map[ring.NodeID]uint64{}
	pl.levels.becomeLeader(pl.Self())
	pl.keyManager.becomeLeader()
	c.trans.becomeLeader()
	c.setLeading(true)
	var wg sync.WaitGroup
	wg.Add(2)
	go func() { defer wg.Done(); l.controlLoop() }()
	go func() { defer wg.Done(); l.heartbeatLoop() }()
	return l, func() {
		cancel()
		c.setLeading(false)
		pl.lead.CompareAndSwap(l, nil)
		c.trans.wake("")
		wg.Wait()
	}
}

func (l *leadership) controlLoop() {
	n := l.plane
	timeout := n.cfg.NodeTimeout
	// Everything that earlier leaders committed must be in the map before the first decision and the first lease.
	for l.barrier() != nil {
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(timeout / ticksPerTimeout):
		}
	}
	// No node could renew its lease until now, so slow disks must not make all look silent.
	l.since = max(l.since, Mono()-timeout/ticksPerTimeout)
	if n.Map().Epoch == 0 {
		if err := l.bootstrap(); err != nil {
			n.log.Error("could not bootstrap the cluster", "err", err)
		}
	}
	l.mu.Lock()
	l.mu.flaps.Inherit(n.View().Nodes, n.Map(), Mono())
	l.mu.links.Inherit(n.View().Nodes, n.Map(), Mono())
	l.mu.Unlock()
	l.healthLog.inherit(n.View())
	s := l.currentState()
	l.publishView(&s, &Decision{})
	n.lead.Store(l)
	defer n.lead.CompareAndSwap(l, nil)
	defer n.sole.Store(false)
	n.log.Info("this node is the leader now", "term", l.term, "epoch", n.Map().Epoch)
	signal(n.lease.kick)

	ticks, tick := clock.NewTicker(timeout / ticksPerTimeout)
	defer tick.Stop()
	due := time.NewTimer(0) // lets a failover start at its deadline instead of at the next tick
	defer due.Stop()
	var background sync.WaitGroup
	defer background.Wait()
	for {
		d, s := l.step()
		l.broadcastCommit(background.Go)
		l.transferTo(d.TransferTo, &s, background.Go)
		if d.Voter != nil && l.voterBusy.CompareAndSwap(false, true) {
			background.Go(func() {
				defer l.voterBusy.Store(false)
				l.changeVoter(*d.Voter)
			})
		}
		if d.StepDown && d.Voter == nil && l.voterBusy.CompareAndSwap(false, true) {
			background.Go(func() {
				defer l.voterBusy.Store(false)
				if err := l.cons.transferLeadership(l.ctx); err != nil {
					n.log.Debug("could not transfer leadership", "err", err)
				}
			})
		}
		l.updateSole()
		q, asks := l.placement.NextQuery(&s, &d)
		if asks {
			background.Go(func() {
				l.placement.Compute(q, n.log)
				signal(l.events)
			})
		}
		l.probe(&s, background.Go)
		l.refreshSizes(&s, &d, background.Go)
		l.expireImportLeases()
		l.autoRecoverSlots(&s, background.Go)
		l.autoRemove(&s)
		l.autoRebalance(&s, background.Go)
		l.autoColocate(&s, background.Go)
		if l.idleUntil = 0; !asks && l.isIdle(&s, &d) {
			l.idleUntil = s.Now + timeout
			due.Stop()
		} else {
			due.Reset(controller.NextDue(&s) - Mono())
		}
		if !l.await(ticks, due.C) {
			return
		}
	}
}

// await blocks until the controller should run again. It returns false when the term ends.
func (l *leadership) await(tick <-chan struct{}, due <-chan time.Time) bool {
	for {
		select {
		case <-l.ctx.Done():
			return false
		case <-tick:
			if !l.stillIdle(Mono()) {
				return true
			}
			l.publishLoads(Mono())
		case <-due:
			return true
		case r := <-l.probed:
			l.recordProbe(r)
			return true
		case <-l.syncReports:
			// Sync reports are frequent and a slot scan takes most of a millisecond, so batch them.
			if l.syncTimer == nil {
				l.syncTimer = time.After(max(eventBatchDelay, l.batchUntil-Mono()))
			}
		case <-l.syncTimer:
			l.syncTimer = nil
			return true
		case <-l.handoffReplies:
			l.mu.Lock()
			l.trackSlotChanges(l.plane.Map())
			due := l.handoffBatchWait(Mono())
			l.mu.Unlock()
			if due == 0 {
				return true
			}
			l.handoffTimer = time.After(due)
		case <-l.handoffTimer:
			l.handoffTimer = nil
			return true
		case <-l.events:
			select {
			case <-l.ctx.Done():
				return false
			case <-time.After(eventBatchDelay):
			}
			return true
		}
	}
}

// bootstrap commits the first map, in which this node is primary of every slot.
func (l *leadership) bootstrap() error {
	self := l.plane.cfg.Self
	changes := []ring.Change{
		ring.Form{ClusterID: l.plane.dir.ClusterID(), HashKey: ring.NewHashKey()},
		ring.AddNode{Node: self},
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: ring.Slots - 1}}, Primary: self.ID},
	}
	if l.plane.cfg.NewClusterDensity {
		changes = append(changes, ring.SetSetting{Setting: ring.Setting{Name: createdWithDensitySetting, Value: "yes"}})
	}
	_, err := l.propose(append(changes, controller.FirstSettings(l.plane.cfg.Settings, l.plane.cfg.NewClusterSettings)...)...)
	return err
}

// step runs the controller once and proposes its changes.
func (l *leadership) step() (Decision, State) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	l.clearFloor()
	s := l.currentState()
	l.placement.Fill(&s)
	s.Spread = s.Spread && !l.plans.busy()

	l.mu.Lock()
	l.mu.reportsChanged = false
	l.endDemotions(s.Map)
	s.Now, s.Nodes = Mono(), l.liveness()
	probations := l.mu.flaps.Update(&s)
	l.mu.flaps.Fill(s.Nodes)
	degradations := l.mu.links.Update(&s)
	l.mu.links.Fill(s.Nodes)
	batchDelay := syncBatchDelay
	if s.Map.Rebalance.Running() {
		batchDelay = rebalanceBatchDelay
	}
	s.BatchReplicaChanges, s.BatchHandoffs = s.Now < l.batchUntil, l.handoffBatchWait(s.Now) > 0
	s.NextHandoffs = l.nextHandoffs
	d := Decide(s)
	l.nextHandoffs = controller.PauseAfter(&s, d.Changes)
	if slices.ContainsFunc(d.Changes, isBatched) {
		l.batchUntil = s.Now + batchDelay
	}
	l.publishView(&s, &d)
	l.mu.fenced, l.mu.fencedUntil = d.Fenced, s.Now+s.NodeTimeout
	if len(d.Changes) > 0 {
		l.raiseFloor(s.Map, s.Now)
	}
	l.mu.Unlock()
	l.healthLog.update(l.plane.log, &s)
	l.waitLog.update(l.plane.log, &s, l.view.Load())
	controller.LogProbations(l.plane.log, probations)
	l.linkLog.update(l.plane.log, s.Map, l.view.Load(), degradations)

	if len(d.Changes) > 0 && l.ctx.Err() == nil {
		if _, err := l.commit(&s, d.Changes); err != nil {
			l.plane.log.Debug("a proposal failed", "err", err)
		} else {
			l.changeLog.Record(l.plane.log, &s, controller.Notable(&d))
		}
	}
	return d, s
}

// isBatched reports whether c is the kind of change that State.BatchReplicaChanges defers.
func isBatched(c ring.Change) bool {
	set, ok := c.(ring.SetSlots)
	return ok && set.Primary == "" && (len(set.InSync) > 0 || len(set.Drop) > 0)
}

// currentState returns the controller's input, without the target placement.
func (l *leadership) currentState() State {
	m := l.plane.Map()
	timeouts := l.plane.timeoutsIn(m)
	s := State{
		Wall:        time.Now().UnixMilli(),
		LeaderSince: l.since, NodeTimeout: timeouts.Longest, ShortestTimeout: timeouts.Shortest, Self: l.plane.Self(),
		ReplicasFlag: l.plane.cfg.Replicas, Flags: l.plane.cfg.Settings, NodeFlags: l.plane.cfg.NodeFlags,
		Level: l.plane.usableLevel(m), MinSpreadSlots: controller.MinSpreadSlots, Costs: l.sizes.costs.Load(),
		LostSlotsAfter: cmp.Or(l.plane.cfg.LostSlotsAfter, DefaultLostSlotsAfter), LostSlotsAuto: l.plane.cfg.LostSlotsAfter == 0,
		RepairAfter: l.plane.cfg.RepairAfter,
		Map:         m, Voters: l.servers(),
		AutoRemoveAfter: l.plane.cfg.AutoRemoveAfter, AutoRecover: l.plane.cfg.AutoRecover, LastView: cmp.Or(l.view.Load(), l.plane.View()).Nodes,
		HandoffSince:  func(slot int) uint64 { return l.mu.since[slot] },
		ReplicasSince: func(slot int) uint64 { return l.mu.replicasSince[slot] },
	}
	s.LoadsFiles = len(s.Map.Nodes) == 1 && l.plane.cfg.LoadsFiles != nil && l.plane.cfg.LoadsFiles()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trackSlotChanges(s.Map)
	s.Now, s.Nodes = Mono(), l.liveness()
	s.Replicas = l.replicas.Choose(&s)
	return s
}

// Propose commits changes as one batch and returns a map that contains them. On a follower it returns a redirect for
// CallLeader, so an RPC handler can call it directly. After an error from ring.Map.Apply nothing has changed. After any
// other error the batch may or may not have been committed.
func (pl *Plane) Propose(ctx context.Context, changes ...ring.Change) (*ring.Map, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l := pl.lead.Load()
	if l == nil {
		return nil, pl.notLeader()
	}
	return l.propose(changes...)
}

// propose commits changes that do not come from the controller.
func (l *leadership) propose(changes ...ring.Change) (*ring.Map, error) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	return l.proposeLocked(changes)
}

// proposeLocked is like propose, but the caller must hold l.proposing.
func (l *leadership) proposeLocked(changes []ring.Change) (*ring.Map, error) {
	l.mu.Lock()
	l.raiseFloor(l.plane.Map(), Mono())
	l.mu.Unlock()
	if !slices.ContainsFunc(changes, controller.Discards) {
		return l.commit(nil, changes)
	}
	s := l.currentState()
	return l.commit(&s, changes)
}

// commit proposes a batch and waits for the result. The caller must hold l.proposing and, unless the batch changes
// only the catalogue, have raised l.mu.floor. s is the state for which the batch was decided; it may be nil if the
// batch discards nothing.
func (l *leadership) commit(s *State, changes []ring.Change) (*ring.Map, error) {
	if err := controller.MayDiscard(s, changes); err != nil {
		l.plane.log.Error("refused to change the cluster map", "err", err)
		l.resetFloor()
		return nil, err
	}
	data, err := ring.EncodeChanges(changes)
	if err != nil {
		l.resetFloor()
		return nil, err
	}
	var f raft.ApplyFuture
	err = l.cons.futures.do(context.Background(), func() raft.Future {
		f = l.cons.Apply(data, l.plane.cfg.NodeTimeout)
		return f
	})
	if err != nil {
		// The batch may still commit, so leases keep requiring its epoch until clearFloor.
		l.endExtensions()
		return nil, fmt.Errorf("proposing a change: %w", err)
	}
	a := f.Response().(applyResult)
	l.resetFloor()
	return a.m, a.err
}

// barrier waits until all committed entries have been applied.
func (l *leadership) barrier() error {
	return l.cons.futures.do(context.Background(), func() raft.Future { return l.cons.Barrier(l.plane.cfg.NodeTimeout) })
}

// servers returns Raft's membership, with true for voters.
func (l *leadership) servers() map[ring.NodeID]bool {
	out := map[ring.NodeID]bool{}
	for _, s := range l.cons.GetConfiguration().Configuration().Servers {
		out[ring.NodeID(s.ID)] = s.Suffrage == raft.Voter
	}
	return out
}

// liveness returns a copy of the per-node state. The caller must hold mu; gossip's lock is a leaf.
func (l *leadership) liveness() map[ring.NodeID]Liveness {
	out := make(map[ring.NodeID]Liveness, len(l.mu.nodes))
	for id, v := range l.mu.nodes {
		c := *v
		if g := l.plane.gossip.Load(); g != nil {
			m, known := g.Lookup(id)
			c.GossipDead = known && m.State == gossip.Dead
		}
		if l.plane.hasSoleLease() && id == l.plane.Self() {
			c.LastRequest = Mono() // a late renewal is no failure
		}
		out[id] = c
	}
	l.mu.flaps.Fill(out)
	l.mu.links.Fill(out)
	return out
}

// admit adds a node to the map, or updates its description.
func (l *leadership) admit(ctx context.Context, node ring.Node, level int, timeout time.Duration) (*ring.Map, error) {
	m := l.plane.Map()
	node.Draining = false
	at := m.IndexOf(node.ID)
	if at == ring.None {
		l.plane.log.Info("accepting a node", "node", node.Addr, "id", node.ID.Short())
		return l.addNode(node, level, timeout)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	has := *m.Node(at)
	has.Draining, has.Incarnation = false, node.Incarnation
	if has == node {
		return m, nil
	}
	// Leave the incarnation to the controller, which reassigns the node's slots in the same commit.
	return l.propose(ring.UpdateNode{ID: node.ID, Addr: node.Addr, Bus: node.Bus, Weight: node.Weight, Zone: node.Zone})
}

// addNode adds a node to the map. Its join request counts as contact, or it would seem silent since the term began.
func (l *leadership) addNode(node ring.Node, level int, timeout time.Duration) (*ring.Map, error) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := l.plane.checkCanReadMap(level); err != nil {
		return nil, err // the map has changed since accept checked
	}
	// The same commit records a new timeout, because the node knows no former one if it becomes the leader.
	s := l.currentState()
	s.Nodes[node.ID], s.Level = Liveness{Timeout: timeout}, min(s.Level, level)
	m, err := l.proposeLocked(append(controller.ReconcileTimeouts(&s), ring.AddNode{Node: node}))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.mu.nodes[node.ID] == nil {
		l.mu.nodes[node.ID] = &Liveness{LastRequest: Mono()}
	}
	return m, err
}
