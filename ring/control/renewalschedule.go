package control

import (
	"time"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// renewalSchedule aligns the lease renewals of older nodes, which lack leaseReply.Age, to four instants per
// NodeTimeout. Each such renewal needs a fresh heartbeat round to all nodes, and aligned renewals share one round. The
// leader sends the delay in leaseReply.Next; urgent reports ignore it. The value is the NodeTimeout.
type renewalSchedule time.Duration

const (
	renewalSlackDivisor = 250
	// maxRenewalSlack is small because urgent reports that arrive in the window wait too, which can delay clients.
	maxRenewalSlack = 4 * time.Millisecond
)

// slack returns how early or late a request may be and still join a scheduled batch.
func (s renewalSchedule) slack() time.Duration {
	return min(time.Duration(s)/renewalSlackDivisor, maxRenewalSlack)
}

// next returns the time until the next scheduled renewal.
func (s renewalSchedule) next(now time.Duration) time.Duration {
	every := controller.RenewInterval(time.Duration(s))
	return every - now%every
}

// wait returns the time until the current batching window closes, or 0 outside a window.
func (s renewalSchedule) wait(now time.Duration) time.Duration {
	every, slack := controller.RenewInterval(time.Duration(s)), s.slack()
	switch at := now % every; {
	case at < slack:
		return slack - at
	case at > every-slack:
		return every - at + slack
	}
	return 0
}
