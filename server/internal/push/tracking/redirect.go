package tracking

import (
	"strconv"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// target is a client that receives other clients' invalidations (REDIRECT). It has a broker subscription named after
// its ID, so every node knows where it is and whether it is still connected.
type target struct {
	conn Conn
	from map[ring.NodeID]struct{} // the nodes of the clients that redirect to it, or have done so
}

func targetName(id uint64) []byte { return strconv.AppendUint(nil, id, 10) }

// AddTarget makes conn the REDIRECT target of a client on node from, until [Clients.Closed] is called.
func (cs *Clients) AddTarget(conn Conn, from ring.NodeID) {
	name := string(targetName(conn.ID()))
	t := cs.targets[name]
	if t == nil {
		t = &target{conn, map[ring.NodeID]struct{}{}}
		cs.targets[name] = t
		cs.events.AddSubscribers(broker.Tracked, name, 1)
	}
	t.from[from] = struct{}{}
}

// Closed must be called when a client disconnects.
func (cs *Clients) Closed(id uint64) {
	if len(cs.targets) == 0 {
		return
	}
	if name := string(targetName(id)); cs.targets[name] != nil {
		delete(cs.targets, name)
		cs.events.AddSubscribers(broker.Tracked, name, -1)
	}
}

// KnowsTarget reports whether this node can route invalidations to the given REDIRECT target.
func (t *Tracker) KnowsTarget(id uint64) bool {
	return t.broker.Clients(broker.Tracked, targetName(id)) > 0
}

// redirect sends an invalidation to c's target. If the target is gone, c gets tracking-redir-broken.
func (cs *Clients) redirect(c *Client, keys []byte) {
	cs.out = append(append(cs.out[:0], tagRedirected), keys...)
	cs.work += lookupCost + len(keys)/bytesPerNano
	if cs.tracker.broker.Publish(&broker.Event{Kind: broker.Tracked, Name: targetName(c.Redirect), Body: cs.out}) > 0 {
		return
	}
	if c.Broken = true; c.conn.Proto() == 3 {
		w := resp.Writer{B: cs.out[:0], Proto: 3}
		w.Push(2)
		w.BulkString("tracking-redir-broken")
		w.Int(int64(c.Redirect))
		c.conn.Push(w.B)
	}
}

// invalidateTarget invalidates keys, or all keys if empty. A RESP2 target must be a subscriber. t may be nil.
func (cs *Clients) invalidateTarget(t *target, keys []byte) {
	if t != nil && (t.conn.Proto() == 3 || t.conn.Subscribes()) {
		t.conn.Push(cs.message(t.conn.Proto(), keys))
	}
}

// invalidateTargetsOf invalidates everything for the targets that may have missed events from a node.
func (cs *Clients) invalidateTargetsOf(node ring.NodeID) {
	for _, t := range cs.targets {
		if _, ok := t.from[node]; ok || node == cs.tracker.self {
			cs.invalidateTarget(t, nil)
		}
	}
}
