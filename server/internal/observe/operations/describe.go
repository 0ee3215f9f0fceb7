package operations

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// Cluster is what a node knows about the operations of all nodes.
type Cluster struct {
	Self ring.NodeID
	Own  control.Operations // newer than the view, and known without a quorum
	Map  *ring.Map
	View *control.View
	Now  time.Time
}

// Running lists the running operations: first those of the whole cluster, and then those of single nodes.
func (c *Cluster) Running() (list []client.Operation) {
	all := sumOf(c.Map, c.View)
	add := func(kind, name string, p control.Progress) {
		if running(p) {
			list = append(list, client.Operation{Kind: kind, Name: name, Progress: describe(progress.Figures(p))})
		}
	}
	if c.Map.Rebalance.Running() && c.View.NoQuorumSince == 0 {
		list = append(list, client.Operation{Kind: client.OperationRebalance, Name: "rebalance", Progress: c.Rebalance()})
	} else {
		kind, name := c.syncCause()
		add(kind, name, all.Sync)
	}
	add(client.OperationCatchUp, "catch-up", all.CatchUp)
	add(client.OperationSnapshot, "journal snapshot", all.Snapshot)
	return append(list, c.ofSingleNodes()...)
}

func (c *Cluster) ofSingleNodes() (list []client.Operation) {
	for i := range c.Map.Nodes {
		n := &c.Map.Nodes[i]
		o := c.Own
		if n.ID != c.Self {
			o = reported(c.View, n.ID)
		}
		add := func(kind, name string, p control.Progress) {
			list = append(list, client.Operation{Kind: kind, Node: n.Addr, Name: name, Progress: describe(progress.Figures(p))})
		}
		if o.Load != (control.Progress{}) {
			add(client.OperationLoad, "journal load on "+n.Addr, o.Load)
		}
		if o.SaveStep != 0 {
			add(client.OperationSave, "save on "+n.Addr+", "+backup.Step(o.SaveStep).String(), o.Save)
		}
	}
	slices.SortStableFunc(list, func(a, b client.Operation) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// Rebalance returns the progress of the running rebalance, or zero. The map counts a slot only once it has moved, so
// the nodes' figures are finer. But they lack what older nodes send.
func (c *Cluster) Rebalance() client.Progress {
	r := c.Map.Rebalance
	if !r.Running() {
		return client.Progress{}
	}
	syncs := sumOf(c.Map, c.View).Sync
	f := progress.Figures{Done: c.Map.Progress().Bytes, Total: r.Bytes, Rate: syncs.Rate}
	if syncs.Done < f.Done || syncs.Total == 0 {
		f.Rate = progress.Rate(f.Done, c.Now.Sub(time.UnixMilli(r.Began)))
	}
	f.Done = min(max(f.Done, syncs.Done), f.Total)
	return describe(f)
}

// syncCause names the likely reason for full syncs.
func (c *Cluster) syncCause() (kind, name string) {
	var found [leaving + 1]bool
	for id := range c.View.Nodes {
		n := c.View.Nodes[id]
		role := roleOf(n)
		found[role] = found[role] || role == gone || n.PrimarySlots+n.ReplicaSlots > 0
	}
	switch {
	case found[leaving]:
		return client.OperationHandoff, "shutdown handoff"
	case found[draining]:
		return client.OperationDrain, "drain"
	case found[gone]:
		return client.OperationRepair, "repair"
	}
	return client.OperationFullSync, "full sync"
}

func describe(f progress.Figures) client.Progress {
	return client.Progress{BytesDone: f.Done, Bytes: f.Total, BytesPerSec: f.Rate, SecondsLeft: f.SecondsLeft(), Text: f.String()}
}

// reported returns a node's figures, unless they are out of date.
func reported(v *control.View, id ring.NodeID) control.Operations {
	n := v.Nodes[id]
	if restoring := n.Journal.State.Restoring(); v.NoQuorumSince != 0 || n.State == control.StateDown && !restoring {
		return control.Operations{}
	}
	return n.Operations
}

// sumOf adds up the nodes' parts of the operations of the whole cluster.
func sumOf(m *ring.Map, v *control.View) (sum control.Operations) {
	add := func(to *control.Progress, p control.Progress) {
		to.Done, to.Total, to.Rate = to.Done+p.Done, to.Total+p.Total, to.Rate+p.Rate
	}
	for id := range v.Nodes {
		o := reported(v, id)
		if o.Rebalance == runningRebalance(m) { // otherwise the figures are those of the previous operation
			add(&sum.Sync, o.Sync)
		}
		add(&sum.CatchUp, o.CatchUp)
		add(&sum.Snapshot, o.Snapshot)
	}
	return sum
}
