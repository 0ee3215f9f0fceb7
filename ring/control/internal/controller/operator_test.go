package controller

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// This file has the operator actions and faults of the simulation in lifecycle_test.go.

// event triggers one random event.
func (l *lifecycle) event() {
	l.events++
	living := l.living()
	if len(living) == 0 {
		return
	}
	n := living[l.rng.IntN(len(living))]
	graceful := l.rng.IntN(2) == 0
	switch what := l.rng.IntN(25); {
	case what < 5 || len(living) == 1 && what < 12:
		l.join()
	case what < 7: // replace the node without removing it
		// A node that is stopped or leaving is due to restart, and is skipped.
		if n.runs && !n.leaving && len(l.Map.Nodes) < lifeMaxNodes+lifeGone && l.expendable(n, graceful) {
			l.gone[n.id] = true
			l.stop(n, graceful, func() {})
			l.join()
		}
	case what < 9:
		if len(living) > 1 && l.expendable(n, true) {
			l.gone[n.id] = true
			l.remove(n)
		}
	case what < 13:
		l.restart(n, graceful)
	case what == 13:
		l.drain(n, !l.Map.Nodes[l.Map.IndexOf(n.id)].Draining)
	case what == 14:
		l.demote(n)
	case what < 18:
		l.rebalance()
	case what == 18:
		l.onLeader("the rebalance is cancelled", func() (bool, error) { return true, l.cancel() })
	case what == 19:
		l.setReplicas(l.rng.IntN(1 + ring.MaxReplicas))
	case what == 20 && n.on():
		n.stopped = true
		l.later(l.between(0, 5*time.Second), name(n.id)+" goes on", func() { n.stopped = false })
	case what == 21 && n.on():
		n.partitioned = true
		l.later(l.between(0, 5*time.Second), name(n.id)+" is reached again", func() { n.partitioned = false })
	case what == 22 && n.on() && l.Voters[n.id] && l.majority():
		l.note("%s leads", name(n.id))
		l.elect(n)
	case what == 23:
		if dead := l.dead(); len(dead) > 0 {
			l.remove(dead[0])
		}
	default:
		l.fill()
	}
}

// join adds a node, up to lifeMaxNodes.
func (l *lifecycle) join() {
	if len(l.living()) >= lifeMaxNodes {
		return
	}
	id := ring.NodeID(fmt.Sprintf("%016x%016x%08x", l.rng.Uint64(), l.rng.Uint64(), l.rng.Uint32()))
	n := &simNode{id: id, every: 2, replicas: &l.replicasFlag, addr: l.address()}
	node := ring.Node{ID: id, Addr: n.addr, Bus: n.addr, Weight: []int{1, 1, 1, 2}[l.rng.IntN(4)], Zone: l.zones[l.rng.IntN(len(l.zones))]}
	l.onLeader(name(id)+" joins", func() (bool, error) {
		l.start(n)
		node.Incarnation = n.inc
		if err := l.apply(ring.AddNode{Node: node}); err != nil {
			return false, err
		}
		n.m, l.nodes[id] = l.Map, n
		return true, nil
	})
}

func (l *lifecycle) address() string {
	return fmt.Sprintf("10.0.%d.%d:7000", l.rng.IntN(4), 1+l.rng.IntN(250))
}

// start starts a node with a time-based incarnation.
func (l *lifecycle) start(n *simNode) {
	last := n.inc
	n.start(l.Map)
	n.inc = max(last+1, uint64(l.Wall)<<RandomBits)
}

// restart stops a node and starts it after a delay, sometimes at a new address.
func (l *lifecycle) restart(n *simNode, graceful bool) {
	l.stop(n, graceful, func() {
		pause := l.between(0, lifePause)
		if l.rng.IntN(2) == 0 {
			pause /= 10
		}
		l.later(pause, name(n.id)+" starts", func() {
			if l.rng.IntN(3) == 0 {
				n.addr = l.address()
			}
			l.start(n)
		})
	})
}

// stop shuts down or kills a node, and calls then once it has exited.
func (l *lifecycle) stop(n *simNode, graceful bool, then func()) {
	if !n.runs || n.leaving {
		return // already stopping
	}
	kill := func(why string) {
		l.note("%s is killed%s", name(n.id), why)
		n.runs, n.crashed = false, l.Now
	}
	if !graceful {
		kill("")
		then()
		return
	}
	n.leaving, n.since = true, l.Now
	l.note("%s is told to stop", name(n.id))
	l.tasks = append(l.tasks, operatorTask{name(n.id) + " stops", func() (bool, error) {
		switch {
		case !n.runs:
			l.note("%s has stopped", name(n.id))
			then()
			return true, nil
		case l.Now-n.since > lifeShutdownTimeout && !l.gone[n.id]:
			kill(": it has not stopped")
		case l.leader != nil && n.on() && n.exitAt == 0:
			if r := JudgeDeparture(&l.State, n.id, n.since); r.MayExit() {
				_, err := l.quit(n, l.between(0, l.NodeTimeout/2))
				return false, err
			}
		}
		return false, nil
	}})
}

// expendable reports whether a quorum survives the permanent loss of n. In a graceful shutdown n counts, because it
// transfers its vote first.
func (l *lifecycle) expendable(n *simNode, graceful bool) bool {
	stay, all := 0, 0
	for id, votes := range l.Voters {
		if votes {
			all++
			if (graceful || id != n.id) && !l.gone[id] {
				stay++
			}
		}
	}
	return 2*stay > all && (!graceful || len(l.living()) > 1)
}

// remove removes a node. A live node is drained first.
func (l *lifecycle) remove(n *simNode) {
	asked := l.Now
	l.onLeader(name(n.id)+" is removed", func() (bool, error) {
		at := l.Map.IndexOf(n.id)
		if at == ring.None {
			return true, nil
		}
		if n.runs && !n.leaving && !l.Map.Nodes[at].Draining {
			changes, _, err := Drain(&l.State, n.id, true)
			switch {
			case errors.Is(err, errNoSuccessor):
				l.drain(l.living()[0], false)
			case err == nil && len(changes) > 0:
				return false, l.apply(changes...)
			}
			return false, nil
		}
		changes, err := Remove(&l.State, n.id)
		switch {
		case errors.Is(err, ErrTooFewReplicas) && l.Now-asked > lifeShutdownTimeout/2:
			asked = l.Now
			for _, o := range l.dead() { // the error asks to remove dead nodes first
				l.remove(o)
			}
		case err == nil && n.id == l.Self:
			l.yield()
		case err == nil:
			return l.applyRemoval(n, changes)
		}
		return false, nil
	})
}

// applyRemoval commits a node's removal. Its process exits one NodeTimeout later.
func (l *lifecycle) applyRemoval(n *simNode, changes []ring.Change) (bool, error) {
	if err := l.apply(changes...); err != nil {
		return false, err
	}
	delete(l.Nodes, n.id)
	l.later(l.NodeTimeout, name(n.id)+" has heard that it is removed", func() { n.runs = false })
	return true, nil
}

// autoRemove tracks replacements and removes dead nodes, as a leader does. A node that was only away joins again.
func (l *lifecycle) autoRemove() error {
	l.refreshView()
	r := AutoRemoval(&l.State)
	if r == nil {
		return nil
	}
	n := l.nodes[r.Node.ID]
	l.autoRemoved++
	l.note("%s is removed automatically: %s", name(n.id), r.Reason)
	at := l.Map.IndexOf(n.id)
	for i := range l.Map.Slots {
		slot := &l.Map.Slots[i]
		hasLastCopy := slot.IsInSync(at) && l.nodes[l.Map.ID(slot.Primary)].data[i] < l.acked[uint16(i)]
		if slot.Primary == at || hasLastCopy {
			return fmt.Errorf("%v: %s is removed with the data of slot %d", l.Now, name(n.id), i)
		}
	}
	if !l.gone[n.id] {
		l.gone[n.id] = true
		l.join()
	}
	_, err := l.applyRemoval(n, r.Changes)
	return err
}

// dead returns the members that are gone for good but not removed.
func (l *lifecycle) dead() []*simNode {
	return slices.DeleteFunc(l.sorted(), func(n *simNode) bool { return !l.gone[n.id] || n.runs || l.Map.IndexOf(n.id) == ring.None })
}

// drain sets or clears a node's draining mark, ignoring a refusal.
func (l *lifecycle) drain(n *simNode, on bool) {
	l.onLeader(fmt.Sprintf("%s is drained: %v", name(n.id), on), func() (bool, error) {
		if changes, _, err := Drain(&l.State, n.id, on); err == nil && len(changes) > 0 {
			return true, l.apply(changes...)
		}
		return true, nil
	})
}

// demote runs a manual failover of n.
func (l *lifecycle) demote(n *simNode) {
	l.onLeader(name(n.id)+" is relieved", func() (bool, error) {
		changes, _, err := Failover(&l.State, n.id)
		if err != nil || len(changes) == 0 {
			return true, nil //nolint:nilerr // refused
		}
		n.demoted = true
		return true, l.apply(changes...)
	})
}

func (l *lifecycle) setReplicas(copies int) {
	l.onLeader(fmt.Sprintf("%d copies of each slot", copies), func() (bool, error) {
		l.wantReplicas = copies
		if l.Replicas == copies {
			return true, nil
		}
		return true, l.apply(ring.SetAgreed{Agreed: ring.Agreed{Replicas: copies, Setting: l.replicasFlag}})
	})
}

// rebalance begins a rebalance, unless one runs.
func (l *lifecycle) rebalance() {
	l.onLeader("a rebalance", func() (bool, error) {
		if l.Map.Rebalance.Running() {
			return true, nil
		}
		p := l.newPass()
		if !p.allReported() {
			return false, nil
		}
		want, moves, err := l.plan(p)
		if errors.Is(err, ring.ErrPlace) {
			return true, nil // refused: all nodes leave
		}
		if err != nil || len(moves) == 0 {
			return true, err
		}
		l.planned = want
		return true, l.apply(ring.StartRebalance{Rebalance: ring.NewRebalance(want, moves, func(uint16) int64 { return 1000 }, 0, l.Wall)})
	})
}

// plan returns what a rebalance would move now.
func (l *lifecycle) plan(p *pass) (*ring.Map, []ring.Move, error) {
	goal := ring.Goal{
		Replicas: l.Replicas, Free: p.empty(), Costs: new([ring.Slots]ring.Cost),
		Exclude: func(i ring.Index) bool { return !p.nodes[i].present || p.nodes[i].leaving },
	}
	for _, slot := range l.slots {
		goal.Costs[slot] = ring.Cost{Keys: 10, Bytes: 1000, Ops: 5}
	}
	want, err := ring.Target(l.Map, goal)
	if err != nil {
		return nil, nil, err
	}
	moves, err := ring.Plan(l.Map, want, goal.Costs)
	if err != nil {
		return nil, nil, err
	}
	return want, moves.Moves, nil
}
