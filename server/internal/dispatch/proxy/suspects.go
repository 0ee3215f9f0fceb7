package proxy

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// suspectDivisor divides the node timeout to give how long a peer may owe a reply before it is a suspect.
const suspectDivisor = 10

// suspect reports whether the link is down or its replies are late. The peer may well be just busy.
func (l *Link) suspect(now time.Duration) bool {
	late := l.inflight > 0 && now-max(l.lastRecv, l.busySince) > l.proxy.shared.Timeout/suspectDivisor
	return late || l.Down()
}

// TakeSuspects returns the peers to which forwarding has lagged or failed since the last call.
func (sh *Shared) TakeSuspects() (ids []ring.NodeID) {
	for id := range sh.suspects.Range {
		sh.suspects.Delete(id)
		ids = append(ids, id.(ring.NodeID))
	}
	return ids
}
