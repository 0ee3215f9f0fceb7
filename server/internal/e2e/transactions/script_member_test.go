package transactions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// countingScript returns a call that increments "from", runs code, and copies the count to "to". code has no spaces.
func countingScript(code string) string {
	return "EVAL local--[[]]n=redis.call('incr',KEYS[1]);" + code + "redis.call('set',KEYS[2],n);return(n) 2 from to"
}

// queueScripts queues a countingScript for each piece of code, through nodes 1 and 2.
func (sc *stalledCluster) queueScripts(codes ...string) (clients []*nodetest.Client) {
	for i, code := range codes {
		clients = append(clients, sc.queue(sc.nodes[1+i%2].Client(sc), countingScript(code)))
	}
	return clients
}

// wantIfGrouped checks the start of a reply in virtual time. In real time, any script may be preempted and evicted.
func wantIfGrouped(t *testing.T, c *nodetest.Client, want string) {
	t.Helper()
	if got := c.Reply(); netloop.Portable && !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// An evicted script runs after the rest of its group, and the rollback leaves no trace.
func TestVirtualEvictedScriptRunsOnce(t *testing.T) {
	const read = "redis.call('strlen',KEYS[1]);"
	for _, code := range []string{"redis.call('publish','c',n);", "redis.call('dbsize');"} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			var monitor *nodetest.Client
			j := startStalledAcross(t, func(j *stalledCluster) { monitor = nodetest.WaitForBrokers(t, j.nodes)[0].Monitor(t) })
			clients := j.queueScripts(read, code, read, read)
			j.proxies[0].allow(-1)
			for i, want := range []string{":1|", ":4|", ":2|", ":3|"} {
				wantIfGrouped(t, clients[i], want)
			}
			c := j.nodes[0].Client(t)
			c.Want("MGET from to", "*2|$1|4|$1|4|")
			nodetest.WaitFor(t, "each STRLEN to count once", func() bool {
				return !netloop.Portable || strings.Contains(c.Do("INFO commandstats"), "cmdstat_strlen:calls=3,")
			})
			for n := 1; n <= len(clients); {
				if line := monitor.Reply(); strings.Contains(line, `lua] "set"`) {
					if !strings.Contains(line, fmt.Sprintf(`"to" "%d"`, n)) {
						t.Fatalf("%s: MONITOR shows call %d as %q", code, n, line)
					}
					n++
				}
			}
		})
	}
}

// Members keep their order on undeclared keys, and one that fails keeps its earlier writes.
func TestVirtualGroupedScriptsAreSerial(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		far := nodetest.KeyOn(2, 3, "far")
		note := "redis.call('append','" + far + "',n);"
		j := startStalledAcross(t, nil)
		clients := j.queueScripts(note, note+"error();", "n=redis.call('get','"+far+"');", note)
		last := j.queueAll("MULTI,GET from,GET to,GET " + far + ",EXEC")[0]
		j.proxies[0].allow(-1)
		for i, want := range []string{":1|", "-ERR ", "$2|12|", ":4|"} {
			wantIfGrouped(t, clients[i], want)
		}
		wantIfGrouped(t, last, "*3|$1|4|$1|4|$3|124|")
	})
}

// A member that never ends leaves its group, and SCRIPT KILL rolls it back.
func TestKillEvictedScript(t *testing.T) {
	j := startStalledAcross(t, nil)
	clients := j.queueScripts("repeat--[[]]until(false);")
	other := j.queueAll("MULTI,INCR from,INCR to,EXEC")[0]
	j.proxies[0].allow(-1)
	c := j.nodes[0].Client(t)
	nodetest.WaitFor(t, "the script to run alone", func() bool { return c.Do("SCRIPT KILL") == "+OK|" })
	if got := clients[0].Reply(); !strings.Contains(got, "killed") {
		t.Errorf("got %q", got)
	}
	other.WantReply("*2|:1|:1|") // it follows the script if the group has run out of time
	c.Want("MGET from to", "*2|$1|1|$1|1|")
}

// A client that is blocked on any node gets an element before the next script of the pipeline can take it.
func TestVirtualPipelinedScriptsYieldToBlockedClient(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartReplicated(t)
		for primary, list := range []string{nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(2, 3, "c")} {
			const calls = 8
			source := fmt.Sprintf("if ARGV[1] == '4' then redis.call('rpush', '%s', 'x') else return redis.call('lpop', '%[1]s') end", list)
			blocked, c := nodes[primary].Client(t), nodes[2].Client(t)
			blocked.Block(t, nodes[primary], 1, "BLPOP "+list+" 0")
			c.Send(scriptPipeline(source, calls))
			for range calls {
				c.WantReply("$-1|")
			}
			blocked.WantReply(fmt.Sprintf("*2|$%d|%s|$1|x|", len(list), list))
		}
	})
}
