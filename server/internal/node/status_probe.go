package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/health"
)

const (
	probeTimeout      = 4 * time.Second // less than cachectl waits for a reply
	probeInterval     = 100 * time.Millisecond
	maxParallelProbes = 16 // each needs a connection
)

var (
	errPrimarySilent = errors.New("a primary is not responding")
	errNotServing    = errors.New("a node does not accept clients")
)

// ProbeNodes implements admin.Node. A node that has just died or restarted looks healthy until its lease expires, but
// fails the probe until this node has the new cluster map.
func (n *node) ProbeNodes() error {
	ctx, cancel := context.WithTimeout(n.ctx, probeTimeout)
	defer cancel()
	if !pollUntil(ctx, func() bool { return n.primariesConfirm(ctx) }) {
		return errPrimarySilent
	}
	if !pollUntil(ctx, func() bool { return health.AllServe(ctx, n.opt.RPC, reachable(n.opt.RPC, n.opt.Cluster.View())) }) {
		return errNotServing
	}
	return nil
}

// pollUntil reports whether done has returned true before the end of ctx.
func pollUntil(ctx context.Context, done func() bool) bool {
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(probeInterval):
		}
	}
	return true
}

// reachable returns this node, and the others that are neither down nor behind a cut link. The status shows the rest.
func reachable(reg *rpc.Registry, view *control.View) []rpc.Member {
	self := reg.Self().ID
	return slices.DeleteFunc(reg.Members(), func(m rpc.Member) bool {
		isCut := func(l control.BadLink) bool {
			return l.State != control.LinkSlow && (l.A == self && l.B == m.ID || l.A == m.ID && l.B == self)
		}
		return m.Down || m.ID != self && view.Nodes[m.ID].Cut || slices.ContainsFunc(view.BadLinks, isCut)
	})
}

func (n *node) primariesConfirm(ctx context.Context) bool {
	m := n.opt.Cluster.Map()
	var others []rpc.Member
	for i, held := range m.Counts() {
		if id := m.Nodes[i].ID; held.Primaries > 0 && id != n.opt.Self.ID {
			others = append(others, rpc.Member{ID: id})
		}
	}
	results := rpc.Collect(others, maxParallelProbes, func(primary rpc.Member) (bool, error) {
		return n.opt.Cluster.IsCurrentIncarnation(ctx, primary.ID)
	})
	return n.srv().leased() && !slices.ContainsFunc(results, func(r rpc.Result[bool]) bool { return !r.Value })
}
