package transactions

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// scriptPipeline encodes calls of a script with keys on the first two nodes. ARGV[1] counts from 1.
func scriptPipeline(source string, calls int) string {
	var b strings.Builder
	for i := 1; i <= calls; i++ {
		b.WriteString(nodetest.Encode("EVAL", source, "2", nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), strconv.Itoa(i)))
	}
	return b.String()
}

func TestVirtualPipelinedScriptsShareACommit(t *testing.T) {
	const count = "redis.call('incr', KEYS[1]) %s return redis.call('incr', KEYS[2])"
	for code, requests := range map[string]int64{
		"": 2,
		// A declined group, its 16 members, and a second group.
		"if ARGV[1] == '5' then redis.call('publish', 'c', 1) end": 18,
		"if ARGV[1] == '16' then redis.call('dbsize') end":         18,
	} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			via := nodetest.WaitForBrokers(t, nodetest.StartReplicated(t))[2]
			c := via.Client(t)
			c.Send(scriptPipeline(fmt.Sprintf(count, code), 32))
			for i := 1; i <= 32; i++ {
				c.WantReply(fmt.Sprintf(":%d|", i))
			}
			c.Want("PING", "+PONG|")
			if got := via.Count(stats.Forwarded); got != requests {
				t.Errorf("%q: %d requests were forwarded, want %d", code, got, requests)
			}
			c.Want("GET "+nodetest.KeyOn(0, 3, "a"), "$2|32|")
		})
	}
}

// TestPipelinedScriptsMatchRedis includes scripts that fail halfway, guess wrongly, or need a goroutine.
func TestPipelinedScriptsMatchRedis(t *testing.T) {
	nodetest.SkipSlowUnderRace(t)
	redis, r := nodetest.Dial(t, testenv.RedisServer(t)), testenv.Rand(t)
	nodes := nodetest.StartReplicated(t)
	clients := []*nodetest.Client{nodes[0].Client(t), nodes[1].Client(t), nodes[2].Client(t)}
	for round := range testenv.Iterations(120, 30) {
		source, calls := "local out, v = {}, tonumber(ARGV[1]) "+randomCalls(r)+" return out", 2+r.IntN(50)
		c, raw := clients[round%3], scriptPipeline(source, calls)
		if round%10 == 9 {
			raw, calls = raw+nodetest.Eval(dumpScript), calls+1
		}
		c.Send(raw)
		redis.Send(raw)
		for i := 1; i <= calls; i++ {
			if got, want := c.Reply(), redis.Reply(); got != want {
				t.Fatalf("call %d of %s\n got %.2000s\nwant %.2000s", i, source, got, want)
			}
		}
	}
}
