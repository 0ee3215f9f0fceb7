package replication

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestNoExpiryDuringDistributedScript has a set's TTL run out before a script reaches a second primary. Cross-node
// commands in that script must still see the set.
func TestNoExpiryDuringDistributedScript(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a, b, to := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(1, 2, "to")
	c := nodes[0].Client(t)
	c.Want("SADD "+b+" y", ":1|")
	c.Send(nodetest.Eval(`redis.call('sadd', KEYS[1], 'x')
		redis.call('pexpire', KEYS[1], 1)
		for i = 1, 1000 do redis.call('scard', KEYS[1]) end
		for i = 1, 1e6 do end
		return {#redis.call('sunion', KEYS[1], KEYS[2]), redis.call('sunionstore', KEYS[3], KEYS[1], KEYS[2]), redis.call('scard', KEYS[1])}`, a, b, to))
	c.WantReply("*3|:2|:2|:1|")
}

// TestExpiredOnArrival moves a string to a primary by whose clock it has expired. Restoring its encoding there must not
// create a key without a TTL.
func TestExpiredOnArrival(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nodes[0].Client(t)
	for _, name := range []string{"rename", "copy"} {
		c.Send(nodetest.Eval(`redis.call('setbit', KEYS[1], 7, 1)
			redis.call('pexpire', KEYS[1], 1)
			for i = 1, 1000 do redis.call('strlen', KEYS[1]) end
			for i = 1, 1e6 do end
			redis.call('`+name+`', KEYS[1], KEYS[2])`, a, b))
		c.WantReply("$-1|")
		if c.Do("PTTL "+b) == ":-1|" {
			t.Errorf("%s has left %q for ever", name, c.Do("GETDEL "+b))
		}
	}
}
