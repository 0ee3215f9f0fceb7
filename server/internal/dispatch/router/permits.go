package router

import "github.com/ringcache/ringcache/server/internal/dispatch/request"

// retryState shares the few permits for long-running scripts between held requests and parked sessions. Held requests
// are retried first, so they yield after getting a permit; otherwise busy peers would starve local clients.
type retryState struct {
	active   bool // RetryHeld is running
	yields   bool // held requests get no permit in the current or latest pass
	heldLast bool // this loop's last permit went to a held request
	wanted   bool // a session was denied a permit since the last pass began
}

// begin starts a pass of RetryHeld. Two passes in a row never yield, since the session may no longer want a permit.
func (s *retryState) begin() {
	s.active, s.yields, s.wanted = true, s.wanted && s.heldLast && !s.yields, false
}

func (rt *Router) acquireScriptPermit(r *request.Request) bool {
	t := &rt.retry
	if t.active && t.yields {
		rt.req.Wake = true
		return false
	}
	ofSession := !t.active && request.PeerOf(r.Sink) == nil
	if !rt.shared.LongScripts.Scripts.AcquirePermit() {
		t.wanted = t.wanted || ofSession
		return false
	}
	t.heldLast = !ofSession
	return true
}
