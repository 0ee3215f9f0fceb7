package proxy

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// identify tells the peer which client sent a request, for its slow log. For a relayed request it asks upstream first.
func (k *Link) identify(question *bus.Header) {
	var of request.ID
	if id := question.ID; id > 0 && int(id) <= len(k.flights) && k.flights[id-1].used {
		of = request.ID{To: k.flights[id-1].to, Tag: k.flights[id-1].tag}
	}
	c, number := k.c, question.Epoch
	request.Identify(of, func(addr, name string) {
		if k.c != c || k.Down() {
			return
		}
		frame := bus.AppendClient(nil, number, addr, name)
		k.appended += uint64(len(frame))
		c.Reserve(len(frame))
		c.Out = append(c.Out, frame...)
		c.Dirty()
	})
}
