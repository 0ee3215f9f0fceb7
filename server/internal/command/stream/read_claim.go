package stream

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// XREADGROUP CLAIM delivers idle pending entries before new ones. A blocked call is retried when the longest idle entry
// becomes idle enough (Wait.RetryAt), and after each command that may bring that time forward (signalClaimers).

const (
	errReadClaim     = "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."
	errReadClaimInt  = "ERR min-idle-time is not an integer or out of range"
	errReadClaimSign = "ERR min-idle-time must be a positive integer"
)

// claimArg parses argument i as the value of CLAIM, or replies with an error.
func claimArg(c *command.Ctx, o *readArgs, i int) bool {
	switch n, isInt := store.ParseInt(c.Args[i]); {
	case !o.ofGroup:
		c.Out.Error(errReadClaim)
	case !isInt:
		c.Out.Error(errReadClaimInt)
	case n < 0:
		c.Out.Error(errReadClaimSign)
	default:
		o.claims, o.minIdle = true, n
		return true
	}
	return false
}

// hasClaim reports whether an XREADGROUP has the CLAIM option.
func hasClaim(args [][]byte) bool { return readOptionAt(args, "claim") > 0 }

// idleEntries returns the pending entries that the call claims.
func idleEntries(c *command.Ctx, g *store.StreamGroup, o *readArgs) (idle []store.PendingEntry) {
	if !o.claims {
		return nil
	}
	for p := range g.ByIdleTime() {
		if max(c.Now-p.Time, 0) < o.minIdle {
			break
		}
		if idle = append(idle, p); int64(len(idle)) == o.count {
			break
		}
	}
	return idle
}

// replyDelivery writes an entry with its idle time and its number of earlier deliveries.
func replyDelivery(c *command.Ctx, it *store.StreamIter, idle, count int64) {
	c.Out.Array(4)
	writeIDAndFields(c, it)
	c.Out.Int(idle)
	c.Out.Int(count)
}

// nextClaimTime returns when a call that has found nothing can claim an entry (Unix milliseconds), or 0 for never.
func nextClaimTime(c *command.Ctx, o *readArgs) (at int64) {
	for i := o.keyAt; o.claims && i < o.keyAt+o.keys; i++ {
		r := c.Ref(i)
		s := asStream(c.LookupWrite(r))
		for p := range s.Group(o.group).ByIdleTime() {
			if p.Time <= math.MaxInt64-o.minIdle && (at == 0 || p.Time+o.minIdle < at) {
				at = max(p.Time+o.minIdle, c.Now)
			}
			break
		}
		s.SyncUsage(r)
	}
	return at
}

// signalClaimers retries the readers that may be blocked with CLAIM, which have built the group's idle index.
func signalClaimers(c *command.Ctx, r store.Ref, g *store.StreamGroup) {
	if g.HasIdleIndex() {
		command.SignalKey(c, r)
	}
}
