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

	group, member int       // indexes of the next receiver
	encoded       [2][]byte // the messages as the current group gets them, in RESP2 and RESP3; filled lazily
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
	coalesceThreshold = 16
	// keptBytes is the largest encoding buffer that is reused.
	keptBytes = 256 << 10
)

// Delivery costs, in estimated nanoseconds.
const (
	clientCost    = 2000 // per subscriber, mostly for the write system call
	bytesPerNano  = 2
	lookupCost    = 50
	stepCost      = 3         // per step of pattern matching
	bytesPerBatch = 256 << 10 // bytes of a long body that are written in one batch
	maxKeptGroups = 1024
)

// Consume implements [broker.Consumer].
func (subs *Subscriptions) Consume(ev *broker.Event, budget *int) bool {
	r, remote := &subs.run, subs.events.Broker().IsRemote(ev)
	switch {
	case ev.Kind != broker.Channel && ev.Kind != broker.Shard:
		return true
	case len(r.bodies) == 0:
		if r.groups = subs.groupsOf(r.groups[:0], ev, budget); len(r.groups) == 0 {
			return true
		}
		r.kind, r.remote, r.channel = ev.Kind, remote, ev.Name
	case len(r.groups) > 1 || r.member > 0 || r.bytes+len(ev.Body) >= runBytes,
		r.kind != ev.Kind || r.remote != remote || !bytes.Equal(r.channel, ev.Name):
		return false
	}
	if subs.seen.add(ev.Stamp) {
		r.bodies = append(r.bodies, ev.Body)
		r.bytes += len(ev.Name) + len(ev.Body) + messageBytes
	}
	return true
}

func (subs *Subscriptions) groupsOf(dst []*group, ev *broker.Event, budget *int) []*group {
	if *budget -= lookupCost; len(ev.Name) <= broker.MaxName {
		if g := subs.groups[ev.Kind][string(ev.Name)]; g != nil {
			dst = append(dst, g)
		}
	}
	if ev.Kind == broker.Channel && len(subs.groups[broker.Pattern]) > 0 {
		var effort broker.SearchCost
		dst, effort = subs.patterns.Search(dst, ev.Name)
		*budget -= effort.Steps * stepCost
	}
	return dst
}

// Flush implements [broker.Consumer].
func (subs *Subscriptions) Flush(budget *int) bool {
	r := &subs.run
	for ; len(r.bodies) > 0 && r.group < len(r.groups); r.nextGroup() {
		g := r.groups[r.group]
		for ; r.member < len(g.members); r.member++ {
			if *budget <= 0 {
				return false
			}
			switch c := g.members[r.member].subscriber.client; {
			case c == nil:
			case r.remote && c.AtShardPort():
				*budget -= lookupCost
			default:
				*budget -= clientCost + r.deliver(c, g)/bytesPerNano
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
func (r *run) deliver(c Client, g *group) int {
	p := r.encode(g, c.Proto())
	if r.isLong() {
		c.PushLong(p, r.bodies[0])
		return len(p) + min(len(r.bodies[0]), bytesPerBatch)
	}
	if len(g.members) >= coalesceThreshold {
		c.PushCoalesced(p)
	} else {
		c.Push(p)
	}
	return len(p)
}

func (r *run) nextGroup() {
	r.group, r.member = r.group+1, 0
	for i, b := range r.encoded {
		if r.encoded[i] = b[:0]; cap(b) > keptBytes {
			r.encoded[i] = nil
		}
	}
}

// encode returns the run in RESP for the subscribers of g. For a long message it returns only the header.
func (r *run) encode(g *group, proto int) []byte {
	w := resp.Writer{B: r.encoded[proto-2], Proto: proto}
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
		r.encoded[proto-2] = append(strconv.AppendInt(append(w.B, '$'), int64(len(r.bodies[0])), 10), "\r\n"...)
		return r.encoded[proto-2]
	}
	head := len(w.B)
	for i, body := range r.bodies {
		if i > 0 {
			w.Raw(w.B[:head])
		}
		w.Bulk(body)
	}
	r.encoded[proto-2] = w.B
	return w.B
}
