package proxy

import "github.com/ringcache/ringcache/server/internal/netloop"

// Links and the node's memory ledger.
//
// A link's unanswered requests are limited to its share of the ledger. The size of their replies is unknown, and peers
// send them at full speed. So above the ledger's hard mark a link stops reading, and TCP slows the peer. A paused link
// still reads once per tick: its replies may be what releases the memory, and the peer must not seem to be silent. A
// link also pauses in a large reply while keys are evicted for it.

// maxInflightBytes limits a link's unanswered bytes per SizeClass where memory is ample. More would only add latency.
const maxInflightBytes = 64 << 20

// minInflightBytes is the least of that limit, which keeps a link busy during a round trip.
const minInflightBytes = 512 << 10

// linkBytes returns the limit of a link's unanswered bytes per SizeClass. A single request may exceed it.
func (px *Proxy) linkBytes() int {
	return min(max(px.req.Memory.Share(), minInflightBytes), maxInflightBytes)
}

// Bytes returns the memory of the unanswered requests, and of their unsent copies.
func (px *Proxy) Bytes() int {
	n := px.bytes
	if n >= netloop.LargeOutput {
		for _, l := range px.links {
			if l.c != nil {
				n += l.c.OutputMemory()
			}
		}
	}
	return n
}

// mustPause reports whether l should stop reading. The link that owes the most replies goes on unless the clients have
// much to read, because the replies of the other links wait for its own.
func (l *Link) mustPause() bool {
	mem := l.proxy.req.Memory
	if l.pieces.HasPartial() && mem.Ledger().Lags() {
		return true
	}
	if !mem.Paused() {
		return false
	}
	for _, other := range l.proxy.links {
		if other.inflight > l.inflight {
			return true
		}
	}
	return mem.Draining()
}

func (l *Link) pause() {
	l.c.Pause()
	l.proxy.anyPaused = true
}

// ResumeLinks resumes the paused links that may read again, or all of them.
func (px *Proxy) ResumeLinks(all bool) {
	if !px.anyPaused {
		return
	}
	px.anyPaused = false
	for _, l := range px.links {
		switch {
		case l.c == nil || !l.c.Paused():
		case all || !l.mustPause():
			l.lastRecv = px.loop.Mono()
			l.c.Resume()
		default:
			px.anyPaused = true
		}
	}
}
