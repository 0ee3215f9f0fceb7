package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualWrongGuessHasNoEffect has a script leave the path that its coordinator has learned. In virtual time no run
// exceeds its budget, so the coordinator is sure to guess.
func TestVirtualWrongGuessHasNoEffect(t *testing.T) {
	const runs, script = 30, `if redis.call('get', KEYS[2]) == 'stop' then return redis.call('strlen', KEYS[2]) end
		local n = redis.call('llen', KEYS[3]) + redis.call('scard', KEYS[3])
		redis.call('incr', KEYS[4])
		redis.pcall('get', 'forbidden')
		return n`
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 3, 1)
		grant(t, nodes, "+@all ~ok*")
		c, primary, flag := login(t, nodes[0]), nodes[1].Client(t), key(1, "ok")
		absent, counter := "ok{"+flag+"}absent", "ok{"+flag+"}counter"
		eval := nodetest.Eval(script, key(0, "ok"), flag, absent, counter)
		c.Want("SET "+flag+" go", "+OK|")
		for range runs {
			c.Send(eval)
			c.WantReply(":0|")
		}
		c.Want("SET "+flag+" stop", "+OK|")
		c.Send(eval)
		c.WantReply(":4|")
		c.Want("GET "+counter, fmt.Sprintf("$2|%d|", runs))
		if log := nodes[0].ACLLog().Entries(10); len(log) != 1 || log[0].Count != runs {
			t.Errorf("the ACL log is %+v", log)
		}
		nodetest.WaitFor(t, "the last call's statistics", func() bool { return strings.Contains(primary.Do("INFO commandstats"), "cmdstat_strlen:") })
		info := primary.Do("INFO commandstats stats")
		wantIn(t, info, fmt.Sprintf("cmdstat_incr:calls=%d,", runs))
		wantIn(t, info, fmt.Sprintf("keyspace_misses:%d|", 2*runs))
	})
}
