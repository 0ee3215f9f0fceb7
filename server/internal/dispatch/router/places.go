package router

import "github.com/ringcache/ringcache/server/internal/dispatch/request"

// Only a few scripts run beside the event loops at a time. Those of other nodes wait for a place among the held requests, and those of this node's clients in their
// sessions. A loop tries the held ones first. So they leave a place to the sessions when they have had one: else busy nodes would keep this node's clients waiting for ever.

// retrying is what a loop knows of its passes through the held requests.
type retrying struct {
	on       bool // RetryHeld is under way
	yields   bool // in this pass, or the last one, held requests take no place
	heldLast bool // the last place that this loop took was for a held request
	wanted   bool // a session has found no place since the last pass began
}

// begin begins a pass. One that yields is followed by one that does not, because the session may want no place any more.
func (t *retrying) begin() {
	t.on, t.yields, t.wanted = true, t.wanted && t.heldLast && !t.yields, false
}

// takePlace reports whether r has got a place for its scripts.
func (l *Router) takePlace(r *request.Request) bool {
	t := &l.retrying
	if t.on && t.yields {
		l.req.Wake = true
		return false
	}
	ofSession := !t.on && request.PeerOf(r.To) == nil
	if !l.n.Apart.Scripts.TakePlace() {
		t.wanted = t.wanted || ofSession
		return false
	}
	t.heldLast = !ofSession
	return true
}
