package session

import (
	"errors"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// Messages on a node without a lease.
//
// Such a node may have missed a change of the cluster's users, while other nodes still send it messages and MONITOR
// lines. So it withholds a connection's output from the first of them on, which preserves the order of pushes and
// replies. A new lease releases the output. The connection closes if its user has changed, or after --hold.

// withheldOutput describes the output of a session that waits for a lease. It has one of output.holds.
type withheldOutput struct {
	from int64     // offset of the first withheld byte
	user *acl.User // the user at that time; the client may since have unsubscribed or switched users
}

var errUnconfirmedRights = errors.New("the node has no lease, and cannot confirm the rights of a subscriber or monitor")

// admitMessage must precede the push of each message or MONITOR line.
func (q *pushQueue) admitMessage() {
	if v := q.s.mgr.view; !v.Leased && v.Settings.ClusterUsers {
		q.s.mgr.withhold(q.s)
	}
}

func (mgr *Manager) withhold(s *Session) {
	if _, ok := mgr.withheld[s]; ok || s.c.Closed() || s.closing {
		return
	}
	if mgr.withheld == nil {
		mgr.withheld = map[*Session]withheldOutput{}
	}
	mgr.withheld[s] = withheldOutput{s.c.Produced(), s.caller.User}
	s.out.addHold(s.c.Produced())
}

func (mgr *Manager) releaseWithheld() {
	for s, w := range mgr.withheld {
		s.out.endHold(w.from)
	}
	mgr.withheld = nil
}

// recheckWithheld closes the sessions whose withheld output their user may no longer see.
func (mgr *Manager) recheckWithheld() {
	for s, w := range mgr.withheld {
		if user := mgr.userNamed([]byte(w.user.Name())); user != w.user && !user.Unrestricted() {
			s.c.Close(errRevoked)
		}
	}
}

// expireWithheld closes the sessions with withheld output if no lease is to be expected.
func (mgr *Manager) expireWithheld() {
	if !mgr.shuttingDown && mgr.loop.Mono() < mgr.view.LeaseLostAt+mgr.view.Settings.Hold {
		return
	}
	for s := range mgr.withheld {
		s.c.Close(errUnconfirmedRights)
	}
}

// invalidations implements tracking.Conn. Invalidations never wait for a lease, because the client would keep stale
// values. If they cannot be sent, the connection closes, which makes the client drop its cache.
type invalidations struct{ *pushQueue }

func (q invalidations) Push(p []byte) {
	if q.closeIfWithheld(); q.push(p, nil) {
		q.s.c.Dirty()
	}
}

func (q invalidations) KeyFilter() func(key []byte) bool {
	if user := q.s.caller.User; !user.AllowsAllKeys() {
		return user.AllowsKey
	}
	return nil
}

func (q invalidations) HasKeyAccess() bool { return q.s.caller.User.AllowsSomeKeys() }

func (q invalidations) closeIfWithheld() {
	if _, ok := q.s.mgr.withheld[q.s]; ok {
		q.s.c.Close(errUnconfirmedRights)
	}
}
