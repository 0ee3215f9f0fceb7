package router

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// AwaitsUsers reports whether a command on keys or channels must be held because the node has no lease, and so may have
// missed a change of the cluster's users.
func (rt *Router) AwaitsUsers() bool { return rt.view.Settings.ClusterUsers && rt.AwaitsLease() }

// AwaitsLease reports whether the node has no lease. That outage began at View.LeaseLostAt.
func (rt *Router) AwaitsLease() bool { return !rt.view.Leased }

// waitsForUsers reports whether r must not even begin on a node without a lease. Once it is split, or waits for the
// leader on a worker, nothing checks its rights again.
func (rt *Router) waitsForUsers(r *request.Request) bool {
	if r.Row.ChangesUsers {
		return rt.AwaitsLease()
	}
	if r.Hops > 0 {
		return false
	}
	needsLease := r.Row.Has(command.Write) || r.Row.NeedsLease != nil && r.Row.NeedsLease(r.Args)
	return needsLease && rt.AwaitsUsers()
}

// rejectRevoked fails a local client's held request if its user has lost a right that it needs, and reports whether it
// did. A split write that may be partly applied is completed instead.
func (rt *Router) rejectRevoked(r *request.Request) bool {
	sink, ok := r.Sink.(request.Rechecker)
	if !ok || r.Row == nil || r.Row.IsBatch() { // a batch that was held on its client's node runs nothing
		return false
	}
	mayBePartlyApplied := r.ID.Retry && r.Row.Split != command.NoSplit && !r.Atomic
	if mayBePartlyApplied {
		return false
	}
	text := sink.Recheck(r.Caller, r.Raw)
	if text == "" {
		return false
	}
	if r.ID.Retry { // NOPERM would promise that the first attempt had no effect
		text = request.ErrLostWrite
	}
	rt.proxy.Finish(r.Sink, r.Tag, r.ID, request.ErrorReply(text))
	return true
}

// Recheck implements request.Rechecker for a part of a read, by checking the whole command.
func (g *gather) Recheck(command.Caller, []byte) string {
	if sink, ok := g.sink.(request.Rechecker); ok && !g.row.Has(command.Write) {
		return sink.Recheck(g.Caller, g.raw)
	}
	return ""
}

// Recheck implements request.Rechecker for a part of a long MGET, which is an MGET itself.
func (l *longRead) Recheck(caller command.Caller, raw []byte) string {
	if sink, ok := l.r.Sink.(request.Rechecker); ok {
		return sink.Recheck(caller, raw)
	}
	return ""
}
