package router

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// longRead scatters and gathers an MGET with so many keys that even hashing them would stall the event loop. Workers
// cut the request and join the replies. It runs alone in its pipeline, so it need not wait behind held requests.
type longRead struct {
	router    *Router
	r         request.Request
	order     []int // the part of each key
	parts     []longPart
	remaining int // parts without a reply
}

// longReadCopies is how often the values are in memory: as they arrived, in one piece per part, and joined.
const longReadCopies = 3

type longPart struct {
	first []byte // its first key
	keys  int
	raw   resp.Writer
	reply *longcopy.Borrowed
}

// StartLongRead starts r as a long read, and reports whether it did. If not, the caller must route r as usual. It uses
// only r.Raw, so r.Args may be nil.
//
// The client's node must delay the client's next command until the read ends. Nodes below feature.OneRound do not, so
// a cluster with such a node has no long reads.
func (rt *Router) StartLongRead(r *request.Request) bool {
	if r.Atomic || r.Contended || rt.exec.Level() < feature.OneRound || rt.AwaitsUsers() {
		return false
	}
	l := &longRead{router: rt, r: *r}
	if l.r.Args = nil; !r.OwnsRaw {
		l.r.Raw = longcopy.Append(nil, r.Raw)
	}
	if r.Hops > 0 || len(rt.view.Map.Nodes) == 1 {
		rt.exec.RunLongRead(&l.r)
	} else {
		l.scatter()
	}
	return true
}

func (l *longRead) scatter() {
	m := l.router.view.Map
	l.router.exec.Offload(l.Requester(0), func(*command.Ctx) { l.cut(m) }, l.send)
}

// maxRestarts limits how often a long read starts over. Then it is held like any MGET, which runs as soon as its slots
// are free, so that it cannot starve.
const maxRestarts = 4

// RestartLongRead routes r anew, after the probe has been answered. That is an MGET of one key whose slot was locked or
// had no reachable primary, or nil. It waits and times out in place of r, which would be parsed for each retry.
func (rt *Router) RestartLongRead(r *request.Request, probe []byte) {
	l := &longRead{router: rt, r: *r}
	switch l.r.Restarts++; {
	case l.r.Restarts > maxRestarts:
		rt.exec.AbandonLongRead(r)
	case probe == nil:
		l.scatter()
	default:
		rt.DispatchOrHold(l.derive(probe, request.Parse(probe), longReadProbe{l, l}, 0))
	}
}

// derive returns a request that is routed like l.r.
func (l *longRead) derive(raw []byte, args [][]byte, sink request.ReplySink, tag uint32) request.Request {
	r := l.r
	r.Raw, r.OwnsRaw, r.Args, r.Slots, r.Sink, r.Tag = raw, true, args, nil, sink, tag
	return r
}

// longReadProbe is the reply sink of a probe.
type longReadProbe struct {
	request.ReplySink
	read *longRead
}

func (p longReadProbe) Complete(_ uint32, reply []byte) {
	if r := &p.read.r; resp.IsError(reply) {
		r.Sink.Complete(r.Tag, reply)
	} else {
		p.read.scatter()
	}
}

// cut leaves no parts if the request has irregular line ends, which only resp.Reader accepts.
func (l *longRead) cut(m *ring.Map) {
	n, rest, _ := resp.ParseArray(l.r.Raw)
	name, keys, ok := resp.CutArg(rest)
	if !ok {
		return
	}
	var key []byte
	partOf := map[ring.Index]int{}
	l.order, rest = make([]int, n-1), keys
	for i := range l.order {
		if key, rest, ok = resp.CutArg(rest); !ok {
			l.parts = nil
			return
		}
		primary := m.Slots[ring.SlotOf(key)].Primary
		part, ok := partOf[primary]
		if !ok {
			part, l.parts = len(l.parts), append(l.parts, longPart{first: key})
			partOf[primary] = part
		}
		l.order[i] = part
		l.parts[part].keys++
	}
	for _, part := range l.order {
		p := &l.parts[part]
		if p.raw.B = longcopy.GrowAhead(p.raw.B); p.raw.B == nil {
			p.raw.Array(1 + p.keys)
			p.raw.Bulk(name)
		}
		key, keys, _ = resp.CutArg(keys)
		p.raw.Bulk(key)
	}
}

// send dispatches the parts. If slots have moved since the cut, a part is split again where it arrives.
func (l *longRead) send() {
	rt := l.router
	if l.remaining = len(l.parts); l.remaining == 0 {
		rt.exec.AbandonLongRead(&l.r)
	}
	for i, p := range l.parts {
		sub, slot := l.derive(p.raw.B, nil, l, uint32(i)), ring.SlotOf(p.first)
		switch k, _ := rt.LinkTo(slot); {
		case rt.view.Local(slot):
			rt.exec.RunLongRead(&sub)
		case k == nil || rt.needsNewerMap(&sub):
			rt.RestartLongRead(&sub, resp.AppendCommand(nil, [][]byte{[]byte("MGET"), p.first}))
		case waitsForLink(&sub, k, len(sub.Raw)):
			rt.exec.AbandonLongRead(&sub)
		default:
			k.Send(&sub, slot)
		}
	}
}

func (l *longRead) Gone() bool { return l.r.Sink.Gone() }

func (l *longRead) Requester(uint32) request.ID { return l.r.Sink.Requester(l.r.Tag) }

func (l *longRead) Complete(part uint32, reply []byte) {
	l.CompleteZeroCopy(part, &longcopy.Borrowed{Parts: [][]byte{longcopy.Append(nil, reply)}, Release: func() {}})
}

func (l *longRead) CompleteZeroCopy(part uint32, reply *longcopy.Borrowed) {
	l.parts[part].reply = reply
	if l.remaining--; l.remaining > 0 {
		return
	}
	var joined []byte
	l.router.exec.Offload(l.Requester(0), func(c *command.Ctx) {
		replies, size := make([][]byte, len(l.parts)), 0
		for _, p := range l.parts {
			size += p.reply.Len()
		}
		if !c.ReplyFits(longReadCopies * size) {
			for _, p := range l.parts {
				p.reply.Release()
			}
			joined = request.ErrorReply(request.ErrNoMemoryForReply)
			return
		}
		for i, p := range l.parts {
			replies[i] = p.reply.AppendTo(nil)
		}
		c.Load(l.r.Caller, nil, nil, 0, longcopy.Alloc(size))
		c.Join(l.r.Row, replies, l.order)
		joined = c.Out.B
		for _, reply := range replies {
			longcopy.Discard(reply)
		}
	}, func() {
		if len(l.parts) > 1 {
			l.router.exec.LogIfLarge(l.r.Row, l.r.Raw, joined, l.Requester(0))
		}
		request.CompleteImmutable(l.r.Sink, l.r.Tag, joined)
	})
}
