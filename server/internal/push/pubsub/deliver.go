package pubsub

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// run is a sequence of consecutive messages of one channel. It is encoded once, and copied to each subscriber.
type run struct {
	kind    broker.Kind
	remote  bool // the messages are keyspace events of other nodes
	channel []byte
	bodies  [][]byte
	bytes   int
	// groups are the receivers. A run with several groups has only one message, because a client in more than one group
	// must get all forms of a message before the next message.
	groups []*group

	group, seat int       // indexes of the next receiver
	written     [2][]byte // for the current group, in RESP2 and RESP3; filled lazily
}

const (
	// runBytes is the approximate size limit of a run of several messages.
	runBytes = 16 << 10
	// messageBytes is the approximate encoding overhead of a message.
	messageBytes = 32
	// A body of at least longBytes gets its own run, and subscribers share its bytes. Shorter bodies are copied: they
	// share an inbox chunk with other events, so a slow subscriber would pin more memory than its limit allows.
	longBytes = 64 << 10
	// coalesceThreshold is the group size from which socket writes are delayed and merged. Writing to fewer subscribers
	// finishes before the next message arrives.
	crowd = 16
	// keptBytes is the largest encoding buffer that is reused.
	keptBytes = 256 << 10
)

// Delivery costs, in estimated nanoseconds.
const (
	clientCost    = 2000 // mostly the write system call
	bytesPerNano  = 2
	lookupCost    = 50
	stepCost      = 3         // per step of pattern matching
	writeTurn     = 256 << 10 // bytes of a long body that are written in one batch
	maxKeptGroups = 1024
)

// Consume implements [broker.Consumer].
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

// Flush implements [broker.Consumer].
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

// deliver pushes the run to one subscriber of g, and returns the bytes to charge to this batch.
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

// encode returns the run in RESP for the subscribers of g. For a long message it returns only the header.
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
