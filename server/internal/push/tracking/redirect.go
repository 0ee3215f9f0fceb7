package tracking

import (
	"strconv"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// REDIRECT.
//
// A client that others redirect to is a target. It has a wish whose name is its id. So every node knows where it is, and whether it is still there.

// target is such a client.
type target struct {
	conn Conn
	from map[ring.NodeID]struct{} // the nodes of the clients that redirect to it, or have done so
}

func targetName(id uint64) []byte { return strconv.AppendUint(nil, id, 10) }

// Aim makes a client the target of a client of some node. It is one until [Clients.Closed].
func (l *Clients) Aim(conn Conn, from ring.NodeID) {
	name := string(targetName(conn.ID()))
	t := l.targets[name]
	if t == nil {
		t = &target{conn, map[ring.NodeID]struct{}{}}
		l.targets[name] = t
		l.news.Want(broker.Tracked, name, 1)
	}
	t.from[from] = struct{}{}
}

// Closed is told of a client that has gone.
func (l *Clients) Closed(id uint64) {
	if len(l.targets) == 0 {
		return
	}
	if name := string(targetName(id)); l.targets[name] != nil {
		delete(l.targets, name)
		l.news.Want(broker.Tracked, name, -1)
	}
}

// Reaches reports whether this node knows where a target is.
func (n *Tracker) Reaches(id uint64) bool { return n.news.Clients(broker.Tracked, targetName(id)) > 0 }

// redirect tells the target of a client. If that is not there, the client itself is told so.
func (l *Clients) redirect(c *Client, keys []byte) {
	l.out = append(append(l.out[:0], tagRedirected), keys...)
	l.work += lookupCost + len(keys)/bytesPerNano
	if l.n.news.Publish(&broker.Item{Kind: broker.Tracked, Name: targetName(c.Redirect), Body: l.out}) > 0 {
		return
	}
	if c.Broken = true; c.conn.Proto() == 3 {
		w := resp.Writer{B: l.out[:0], Proto: 3}
		w.Push(2)
		w.BulkString("tracking-redir-broken")
		w.Int(int64(c.Redirect)) //nolint:gosec // ids are below 2^53
		c.conn.Push(w.B)
	}
}

// tellTarget tells a target to forget some keys, or with none all. In RESP2 only a subscriber can be told. The target may be nil.
func (l *Clients) tellTarget(t *target, keys []byte) {
	if t != nil && (t.conn.Proto() == 3 || t.conn.Subscribes()) {
		t.conn.Push(l.message(t.conn.Proto(), keys))
	}
}

// forgetFrom tells the targets to forget everything that may have missed something from a node.
func (l *Clients) forgetFrom(node ring.NodeID) {
	for _, t := range l.targets {
		if _, ok := t.from[node]; ok || node == l.n.self {
			l.tellTarget(t, nil)
		}
	}
}
