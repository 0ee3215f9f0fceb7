package transactions

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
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
		"": 1,
		// The batch is cut, and a few calls run alone before the next one.
		"if ARGV[1] == '5' then redis.call('publish', 'c', 1) end": 8,
		"if ARGV[1] == '16' then redis.call('dbsize') end":         8,
	} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			via := nodetest.WaitForBrokers(t, nodetest.StartReplicated(t))[2]
			c := via.Client(t)
			c.Send(scriptPipeline(fmt.Sprintf(count, code), 32))
			for i := 1; i <= 32; i++ {
				c.WantReply(fmt.Sprintf(":%d|", i))
			}
			c.Want("PING", "+PONG|")
			if got := via.Count(stats.Forwarded); netloop.Portable && got > requests { // groups end after 10 ms
				t.Errorf("%q: %d requests were forwarded, want at most %d", code, got, requests)
			}
			c.Want("GET "+nodetest.KeyOn(0, 3, "a"), "$2|32|")
		})
	}
}

// TestPipelinedScriptsMatchRedis includes scripts that fail halfway, guess wrongly, or need a goroutine.
func TestPipelinedScriptsMatchRedis(t *testing.T) {
	nodetest.SkipHeavy(t)
	redis, r := nodetest.Dial(t, testenv.RedisServer(t)), testenv.Rand(t)
	nodes := nodetest.StartReplicated(t)
	clients := []*nodetest.Client{nodes[0].Client(t), nodes[1].Client(t), nodes[2].Client(t)}
	for round := range testenv.Iterations(120, 20) {
		source, calls := "local out, v = {}, tonumber(ARGV[1]) "+randomCalls(r)+" return out", 2+r.IntN(50)
		if strings.Contains(source, "dbsize") { // each call prepares all slots, which is slow
			calls = 2
		}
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

// TestVirtualScriptGroupAppliesOnce kills a primary while a group prepares, with and without its record on the replica.
func TestVirtualScriptGroupAppliesOnce(t *testing.T) {
	const calls, prepareFrames = 20, 2
	keys := [2]string{"from", "to"}
	for _, l := range []layout{layouts[2], layouts[3], {"the keys stay apart", [2]ring.Index{0, 1}, [2]ring.Index{2, 0}}} {
		for _, frames := range []int{prepareFrames - 1, prepareFrames} {
			for via := 1; via < 3; via++ {
				t.Run(fmt.Sprintf("%s/%d through %d", l.name, frames, via), func(t *testing.T) {
					nodetest.InVirtualTime(t, func(t *testing.T) {
						nodes, proxies := startProxied(t, l, keys, nodetest.ShortNodeTimeout)
						c, dying, other := nodes[via].Client(t), proxies[l.primary[0]], proxies[l.primary[1]]
						other.allow(-1)
						dying.allow(frames)
						dying.dropAcksAfter(1)
						c.Send(strings.Repeat(nodetest.Eval(moveScript, keys[:]...), calls))
						nodetest.WaitFor(t, "the group to prepare", func() bool {
							// If a real stall evicts a script from its group, the other primary prepares nothing.
							otherIsReady := other.passed() >= prepareFrames || !netloop.Portable
							return dying.passed() == frames && otherIsReady
						})
						killFirst(nodes, proxies, l, keys)
						nodetest.ChangeMap(nodes[1:], func(m *ring.Map) {
							if e := &m.Slots[nodetest.SlotOf("to")]; e.IsInSync(0) {
								*e = ring.Slot{Primary: e.Primary, Next: ring.None, Epoch: e.Epoch}
							}
						})
						for i := 1; i <= calls; i++ {
							c.WantReply(fmt.Sprintf(":%d|", i))
						}
						c.Want("MGET from to", "*2|$3|-20|$2|20|")
					})
				})
			}
		}
	}
}

// TestVirtualScriptGroupWithUnavailableSlot checks that only the call that needs the slot fails.
func TestVirtualScriptGroupWithUnavailableSlot(t *testing.T) {
	up, shared, down := nodetest.KeyOn(0, 3, "up"), nodetest.KeyOn(1, 3, "shared"), nodetest.KeyOn(2, 3, "down")
	for name, keys := range map[string][]string{"follower": {up, down, up}, "coordinator": {down, up, up}} {
		for via := range 2 {
			t.Run(fmt.Sprint(name, via), func(t *testing.T) {
				nodetest.InVirtualTime(t, func(t *testing.T) {
					nodes := startWithShortHold(t, 3)
					nodes[2].SetLease(0)
					c, raw, n := nodes[via].Client(t), "", 0
					for _, key := range keys {
						raw += nodetest.Eval(moveScript, key, shared)
					}
					c.Send(raw)
					for _, key := range keys {
						if key != down {
							n++
							c.WantReply(fmt.Sprintf(":%d|", n))
						} else if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
							t.Errorf("got %q", got)
						}
					}
				})
			})
		}
	}
}

// TestVirtualWaitAfterScriptGroup checks that WAIT covers the slots of all members, and no others.
func TestVirtualWaitAfterScriptGroup(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartReplicated(t)
		a, b, bare := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(1, 3, "bare")
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			e := &m.Slots[nodetest.SlotOf(bare)]
			*e = ring.Slot{Primary: e.Primary, Next: ring.None, Epoch: e.Epoch}
		})
		const script = "redis.call('set', KEYS[1], 1) redis.call('set', KEYS[2], 1) return 1"
		c := nodes[2].Client(t)
		for _, step := range [][2]string{{b, ":1|"}, {bare, ":0|"}} {
			c.Send(nodetest.Eval(script, a, b) + nodetest.Eval(script, a, step[0]))
			c.WantReply(":1|")
			c.WantReply(":1|")
			c.Want("WAIT 1 2000", step[1])
		}
	})
}

// TestScriptGroupWithBusySlot checks that only the call that needs the slot gets BUSY.
func TestScriptGroupWithBusySlot(t *testing.T) {
	nodes := nodetest.StartWithNodeTimeout(t, 3, 3, 1, nodetest.DefaultSettings())
	free, shared, busy := nodetest.KeyOn(0, 3, "free"), nodetest.KeyOn(1, 3, "shared"), nodetest.KeyOn(0, 3, "busy")
	nodes[0].ChangeSettings(func(s *node.Settings) { s.BusyAfter = 1 })
	nodes[0].Client(t).Send(nodetest.Eval("while true do end", busy))
	probe := nodes[0].Client(t)
	nodetest.WaitFor(t, "the script to be busy", func() bool { return probe.Do("GET "+busy) == "-"+resp.ErrBusy+"|" })
	for i, nd := range nodes {
		c := nd.Client(t)
		c.Send(nodetest.Eval(moveScript, busy, shared) + nodetest.Eval(moveScript, free, shared))
		c.WantReply("-" + resp.ErrBusy + "|")
		c.WantReply(fmt.Sprintf(":%d|", 2*i+1))
		c.Send(nodetest.Eval(moveScript, free, shared) + nodetest.Eval(moveScript, busy, shared))
		c.WantReply(fmt.Sprintf(":%d|", 2*i+2))
		c.WantReply("-" + resp.ErrBusy + "|")
	}
}

// TestVirtualScriptGroupsChangeNoReply compares pipelined calls with single ones, also where writes are refused.
func TestVirtualScriptGroupsChangeNoReply(t *testing.T) {
	const script = "if ARGV[1] % 3 == 0 then redis.call('incr', KEYS[2]) end return {map={n=redis.call('get', KEYS[2])}}"
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b")
	for name, edit := range map[string]func(*node.Settings){
		"default":      func(*node.Settings) {},
		"maxmemory":    func(s *node.Settings) { s.MaxMemory, s.Policy = 1, "noeviction" },
		"min-replicas": func(s *node.Settings) { s.MinReplicas = 1 },
	} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			nodes := nodetest.Start(t, 3, 1)
			nodes[0].Client(t).Want("MSET "+a+" x "+b+" x", "+OK|")
			for _, nd := range nodes {
				nd.ChangeSettings(edit)
			}
			for via, nd := range nodes {
				grouped, single := nd.Client(t), nd.Client(t)
				for i, c := range []*nodetest.Client{grouped, single} {
					c.Do("HELLO 3")
					c.Want(fmt.Sprint("SELECT ", i+1), "+OK|")
				}
				var calls []string
				for _, call := range [][2]string{{"EVAL", script}, {"EVAL", "#!lua\n" + script}, {"EVAL", "("}, {"EVALSHA", strings.Repeat("0", 40)}} {
					for i := 1; i <= 5; i++ {
						calls = append(calls, nodetest.Encode(call[0], call[1], "2", a, b, strconv.Itoa(i)))
					}
				}
				grouped.Send(strings.Join(calls, ""))
				for i, call := range calls {
					single.Send(call)
					if got, want := grouped.Reply(), single.Reply(); got != want {
						t.Errorf("%s: call %d through node %d got %q, not %q", name, i, via, got, want)
					}
				}
			}
		})
	}
}
