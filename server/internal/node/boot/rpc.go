package boot

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// topicCall needs no protocol level: an older node rejects the unknown call, and is skipped.
const topicCall = "survey"

// rpcCluster adapts the control plane to rpc.Cluster.
type rpcCluster struct{ ctl *control.Plane }

// newTopicRegistry returns the registry for querying other nodes. They can query this one after serveTopics.
func newTopicRegistry(ctl *control.Plane, self *ring.Node) *rpc.Registry {
	return rpc.NewRegistry(rpc.Member{ID: self.ID, Addr: self.Addr}, rpcCluster{ctl})
}

func serveTopics(ctl *control.Plane, n *rpc.Registry) {
	control.HandleCall(ctl, topicCall, func(ctx context.Context, from bus.Peer, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
		return n.Answer(ctx, ring.NodeID(from.NodeID), q)
	})
}

// Members implements rpc.Cluster.
func (c rpcCluster) Members() []rpc.Member {
	m, view := c.ctl.Map(), c.ctl.View()
	members := make([]rpc.Member, len(m.Nodes))
	for i := range m.Nodes {
		n := &m.Nodes[i]
		members[i] = rpc.Member{ID: n.ID, Addr: n.Addr, Down: view.StateOf(n.ID, c.ctl.Self()) == control.StateDown}
	}
	return members
}

// Ask implements rpc.Cluster.
func (c rpcCluster) Ask(ctx context.Context, to ring.NodeID, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
	reply, err := control.Call[rpc.TopicReply](ctx, c.ctl, to, topicCall, q)
	if errors.Is(err, rpc.ErrUnknownCall) {
		err = rpc.ErrOlderVersion
	}
	return &reply, err
}
