package proxy

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// suspectDivisor divides the node timeout to give how long a peer may owe a reply before it is a suspect.
const suspectDivisor = 10

// suspect reports whether the link is down or its replies are late. The peer may well be just busy.
func (l *Link) suspect(now time.Duration) bool {
	return l.silence(now) > l.proxy.shared.Timeout/suspectDivisor || l.Down()
}

// silence returns how long the peer has sent nothing although a reply is due. Blocking commands do not count.
func (l *Link) silence(now time.Duration) time.Duration {
	if l.inflight == 0 {
		return 0
	}
	return now - max(l.lastRecv, l.busySince)
}

// LongestSilence returns the longest time for which a peer has sent nothing although a reply is due.
func (px *Proxy) LongestSilence(now time.Duration) (longest time.Duration) {
	for _, l := range px.links {
		longest = max(longest, l.silence(now))
	}
	return longest
}

// TakeSuspects returns the peers to which forwarding has lagged or failed since the last call.
func (sh *Shared) TakeSuspects() (ids []ring.NodeID) {
	for id := range sh.suspects.Range {
		sh.suspects.Delete(id)
		ids = append(ids, id.(ring.NodeID))
	}
	return ids
}
