package transactions

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// startPatient starts nodes whose timeouts do not interfere on a slow machine.
func startPatient(t *testing.T, n int) []*nodetest.Node {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter, settings.Hold = 0, nodetest.Timeout
	return nodetest.StartWith(t, n, n, 1, settings, func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.NodeTimeout = nodetest.Timeout
		}
	})
}

// A participant uses its own clock if a message takes a second, so only a run that took less proves anything.
func TestScriptSeesOneTime(t *testing.T) {
	const script = `local began = os.clock()
		redis.call('set', KEYS[1], 1, 'ex', 1000)
		local first = redis.call('pexpiretime', KEYS[1])
		for i = 1, 1e6 do end
		redis.call('set', KEYS[2], 1, 'ex', 1000)
		local apart = redis.call('pexpiretime', KEYS[2]) - first
		return os.clock() - began < 0.9 and apart`
	c, got := startPatient(t, 2)[0].Client(t), ""
	nodetest.WaitFor(t, "a run without a stall", func() bool {
		c.Send(nodetest.Eval(script, nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")))
		got = c.Reply()
		return got != "$-1|"
	})
	if got != ":0|" {
		t.Errorf("equal TTLs differ by %q ms", got)
	}
}

func TestExpiryRaisesHorizon(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Do("HSET hash f 1")
	for key, lines := range map[string][]string{
		"key":  {"SET key 1 PX 1", "PEXPIRETIME key"},
		"hash": {"HPEXPIRE hash 1 FIELDS 1 f", "HPEXPIRETIME hash FIELDS 1 f"},
	} {
		reply, horizon := c.Multi(lines...), int64(0)
		nodetest.WaitFor(t, "the expiry", func() bool {
			c.Do("HDEL " + key + " other")
			horizon = nd.Keyspace.ExpiryHorizon(nodetest.SlotOf(key))
			return horizon != 0
		})
		if !strings.HasSuffix(reply, fmt.Sprintf(":%d|", horizon-1)) {
			t.Errorf("%s: the horizon is %d after %q", key, horizon, reply)
		}
	}
}

func TestBuiltKeysCountForColocation(t *testing.T) {
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	script := fmt.Sprintf("redis.call('incr', %q) redis.call('incr', %q) return 1", a, b)
	for n := 1; n <= 2; n++ {
		for _, declared := range [][]string{nil, {a}, {nodetest.KeyOn(0, 2, "name")}} {
			nd := nodetest.Start(t, n, 1)[0]
			c := nd.Client(t)
			nodetest.WaitFor(t, fmt.Sprint("a group on ", n, " nodes with the keys ", declared), func() bool {
				for range 16 {
					c.Send(nodetest.Eval(script, declared...))
					c.WantReply(":1|")
				}
				x, y := nodetest.SlotOf(a), nodetest.SlotOf(b)
				return slices.ContainsFunc(nd.CoAccesses(), func(m ring.Meeting) bool { return m.A == min(x, y) && m.B == max(x, y) })
			})
		}
	}
}
