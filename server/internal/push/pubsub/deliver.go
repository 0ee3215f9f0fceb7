package pubsub

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// run is messages that have followed each other in one channel. They are written once, and then copied to each subscriber in one piece.
type run struct {
	kind    broker.Kind
	remote  bool // they are keyspace events of other nodes
	channel []byte
	bodies  [][]byte
	bytes   int
	groups  []*group // that get them. A client that is in several must get one message in all forms before the next, so such a run has only one

	group, seat int       // who is next
	written     [2][]byte // for that group, in RESP2 and RESP3; empty = not yet
}

const (
	// runBytes is about how long a run of several messages gets.
	runBytes = 16 << 10
	// messageBytes is about what a message has beside its channel and its body.
	messageBytes = 32
	// longBytes is from which length on a body is not copied for each subscriber. It is alone in its run. A shorter one shares its memory in the inbox with other items,
	// so a subscriber that does not read it would keep more than its limit says.
	longBytes = 64 << 10
	// crowd is from how many subscribers of a group on their messages may wait to share a write. Writing to fewer takes less time than the next message needs to come.
	crowd = 16
	// keptBytes is the size up to which the buffers of a run are used again.
	keptBytes = 256 << 10
)

// What delivering costs, in about nanoseconds.
const (
	clientCost    = 2000 // most of it is the system call that writes
	bytesPerNano  = 2
	lookupCost    = 50
	stepCost      = 3         // of a search for patterns
	writeTurn     = 256 << 10 // bytes of a long body that are written in the same batch
	maxKeptGroups = 1024
)

// Hear implements news.Audience.
func (l *Subscriptions) Hear(it *broker.Item, budget *int) bool {
	r, remote := &l.run, l.news.Node().IsRemote(it)
	switch {
	case it.Kind != broker.Channel && it.Kind != broker.Shard:
		return true
	case len(r.bodies) == 0:
		if r.groups = l.groupsOf(r.groups[:0], it, budget); len(r.groups) == 0 {
			return true
		}
		r.kind, r.remote, r.channel = it.Kind, remote, it.Name
	case len(r.groups) > 1 || r.seat > 0 || r.bytes+len(it.Body) >= runBytes,
		r.kind != it.Kind || r.remote != remote || !bytes.Equal(r.channel, it.Name):
		return false
	}
	if l.seen.first(it.Stamp) {
		r.bodies = append(r.bodies, it.Body)
		r.bytes += len(it.Name) + len(it.Body) + messageBytes
	}
	return true
}

func (l *Subscriptions) groupsOf(dst []*group, it *broker.Item, budget *int) []*group {
	if *budget -= lookupCost; len(it.Name) <= broker.MaxName {
		if g := l.groups[it.Kind][string(it.Name)]; g != nil {
			dst = append(dst, g)
		}
	}
	if it.Kind == broker.Channel && len(l.groups[broker.Pattern]) > 0 {
		var effort broker.Effort
		dst, effort = l.patterns.Search(dst, it.Name)
		*budget -= effort.Steps * stepCost
	}
	return dst
}

// Flush implements news.Audience.
func (l *Subscriptions) Flush(budget *int) bool {
	r := &l.run
	for ; len(r.bodies) > 0 && r.group < len(r.groups); r.nextGroup() {
		g := r.groups[r.group]
		for ; r.seat < len(g.seats); r.seat++ {
			if *budget <= 0 {
				return false
			}
			switch c := g.seats[r.seat].of.client; {
			case c == nil:
			case r.remote && c.AtShardPort():
				*budget -= lookupCost
			default:
				*budget -= clientCost + r.give(c, g)/bytesPerNano
			}
		}
	}
	clear(r.bodies)
	if clear(r.groups); cap(r.groups) > maxKeptGroups {
		r.groups = nil
	}
	r.channel, r.bodies, r.groups, r.bytes, r.group = nil, r.bodies[:0], r.groups[:0], 0, 0
	return true
}

func (r *run) isLong() bool { return len(r.bodies[0]) >= longBytes }

// give gives the run to a subscriber of a group, and returns how many bytes that costs now.
func (r *run) give(c Client, g *group) int {
	p := r.messages(g, c.Proto())
	if r.isLong() {
		c.PushLong(p, r.bodies[0])
		return len(p) + min(len(r.bodies[0]), writeTurn)
	}
	if len(g.seats) >= crowd {
		c.PushSoon(p)
	} else {
		c.Push(p)
	}
	return len(p)
}

func (r *run) nextGroup() {
	r.group, r.seat = r.group+1, 0
	for i, b := range r.written {
		if r.written[i] = b[:0]; cap(b) > keptBytes {
			r.written[i] = nil
		}
	}
}

// messages is the run as the subscribers of a group get it. Of a long one it is only what comes before the body.
func (r *run) messages(g *group, proto int) []byte {
	w := resp.Writer{B: r.written[proto-2], Proto: proto}
	if len(w.B) > 0 {
		return w.B
	}
	switch g.kind {
	case broker.Pattern:
		w.Push(4)
		w.BulkString("pmessage")
		w.BulkString(g.name)
	case broker.Shard:
		w.Push(3)
		w.BulkString("smessage")
	default:
		w.Push(3)
		w.BulkString("message")
	}
	w.Bulk(r.channel)
	if r.isLong() {
		r.written[proto-2] = append(strconv.AppendInt(append(w.B, '$'), int64(len(r.bodies[0])), 10), "\r\n"...)
		return r.written[proto-2]
	}
	head := len(w.B)
	for i, body := range r.bodies {
		if i > 0 {
			w.Raw(w.B[:head])
		}
		w.Bulk(body)
	}
	r.written[proto-2] = w.B
	return w.B
}
