package proxy

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// identify tells the peer which client sent a request, for its slow log. For a relayed request it asks upstream first.
func (l *Link) identify(query *bus.Header) {
	var of request.ID
	if id := query.ID; id > 0 && int(id) <= len(l.calls) && l.calls[id-1].used {
		of = request.ID{Sink: l.calls[id-1].sink, Tag: l.calls[id-1].tag}
	}
	c, number := l.c, query.Epoch
	request.Identify(of, func(addr, name string) {
		if l.c != c || l.Down() {
			return
		}
		frame := bus.AppendClient(nil, number, addr, name)
		c.Reserve(len(frame))
		c.Out = append(c.Out, frame...)
		c.Dirty()
	})
}
