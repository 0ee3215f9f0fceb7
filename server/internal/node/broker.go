package node

import (
	"context"
	"net"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// newBroker creates the event broker, and makes handoffs wait for the delivery of its events.
func (s *Server) newBroker() *broker.Broker {
	dial := s.opt.DialEvents
	if dial == nil {
		dial = func(context.Context, string, ring.NodeID) (net.Conn, error) { return nil, bus.ErrKind }
	}
	b := broker.New(broker.Options{
		Self: s.opt.Self.ID, NodeTimeout: s.replicator.Options().NodeTimeout, Context: s.ctx, Go: s.wg.Go, Logger: s.log, Map: s.opt.Cluster.Map, Level: s.level, Dial: dial,
		Warmed: s.opt.Cluster.Kick, Memory: s.opt.Keyspace.Overhead().Account(overhead.Subscriptions),
		Down: func(id ring.NodeID) bool { return s.opt.Cluster.View().StateOf(id, s.opt.Self.ID) == control.StateDown },
	})
	s.ownership.EventsDelivered = b.DeliveryCheck
	return b
}

// AcceptEvents serves a peer's connection for an event stream (bus kind 'N', after the handshake).
func (s *Server) AcceptEvents(nc net.Conn, from bus.Peer) {
	s.broker.Accept(nc, ring.NodeID(from.NodeID))
}

func (n *node) Broker() *broker.Broker { return n.broker }
