package transactions

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// In these tests a fake node sends the batches, so that they do not depend on when a session forms one.

// batchLayouts put the slots of "from" and "to" on one primary, and on two. Node 0 has "from".
var batchLayouts = []layout{layouts[0], layouts[2]}

const (
	declined   = "*0|"
	incrByEval = "EVAL return(redis.call('INCR',KEYS[1])) 1 "
)

// batchCluster is a cluster with the links of a fake node.
type batchCluster struct {
	tb      testing.TB
	nodes   []*nodetest.Node
	proxies [2]*streamProxy
	client  *nodetest.Client
	links   [3]*nodetest.PeerConn
	number  uint64 // of the last write ID
}

func startBatchCluster(tb testing.TB, l layout) *batchCluster {
	bc, timeout := &batchCluster{tb: tb}, 100*nodetest.Timeout
	if l.primary[0] != l.primary[1] { // the coordinator may have to resend a message
		timeout = nodetest.ShortNodeTimeout
	}
	bc.nodes, bc.proxies = startProxied(tb, l, [2]string{"from", "to"}, timeout)
	bc.client = bc.nodes[2].Client(tb)
	return bc
}

// encode returns a batch that the slot of "from" coordinates. A member may be a command or an encoded request.
func (bc *batchCluster) encode(members ...string) string {
	var b command.BatchBuilder
	rd := request.NewReader(bc.nodes[0].Loops[0].Executor.Ctx.Table)
	for _, raw := range members {
		if raw[0] != '*' {
			raw = nodetest.Cmd(raw)
		}
		b.Add([]byte(raw), append(rd.Slots([]byte(raw)), nodetest.SlotOf("from")))
	}
	return string(b.Append(nil, nodetest.SlotOf("from")))
}

// send sends a request with the last write ID to a node.
func (bc *batchCluster) send(to int, flags uint8, raw string) {
	if bc.links[to] == nil {
		bc.links[to] = bc.nodes[1+to%2].DialPeer(bc.tb, bc.nodes[to])
	}
	h := bus.Header{ID: 1, Hops: 1, Epoch: bc.nodes[to].Map().Epoch, Flags: flags}
	bc.links[to].SendWithID(h, writeid.ID{Origin: 7, Number: bc.number, Low: 1}, raw)
}

func (bc *batchCluster) reply(from int) string {
	_, reply := bc.links[from].ReadReply()
	return strings.ReplaceAll(reply, "\r\n", "|")
}

func (bc *batchCluster) want(to int, flags uint8, raw, want string) {
	bc.tb.Helper()
	bc.send(to, flags, raw)
	if got := bc.reply(to); got != want {
		bc.tb.Errorf("%q with flags %#x: node %d replied %.200q, want %.200q", raw, flags, to, got, want)
	}
}

// run sends a new batch until a member runs, and returns the reply.
func (bc *batchCluster) run(raw string) (reply string) {
	bc.tb.Helper()
	nodetest.WaitFor(bc.tb, "a member to run", func() bool {
		bc.number++
		bc.send(0, 0, raw)
		reply = bc.reply(0)
		return reply != declined
	})
	return reply
}

// wantPrefix checks that a batch ends after these replies. A slow machine may cut it sooner, so the rest is resent.
func (bc *batchCluster) wantPrefix(members []string, want ...string) {
	bc.tb.Helper()
	var got []string
	for len(got) < len(want) {
		reply := bc.run(bc.encode(members[len(got):]...))
		replies, ok := command.SplitBatchReply(nil, []byte(strings.ReplaceAll(reply, "|", "\r\n")), len(members))
		if !ok {
			bc.tb.Fatalf("%q: got %q", members, reply)
		}
		for _, r := range replies {
			got = append(got, strings.ReplaceAll(string(r), "\r\n", "|"))
		}
	}
	if !slices.Equal(got, want) {
		bc.tb.Errorf("%q: got %.80q, want %.80q", members, got, want)
	}
}

// eachBatchKind runs fn with a second key that is in the slot of "from", on its primary, and on another primary.
func eachBatchKind(t *testing.T, fn func(t *testing.T, bc *batchCluster, l layout, key string)) {
	t.Run("one slot", func(t *testing.T) { fn(t, startBatchCluster(t, layouts[0]), layouts[0], "{from}b") })
	for i, name := range []string{"one primary", "two primaries"} {
		t.Run(name, func(t *testing.T) { fn(t, startBatchCluster(t, batchLayouts[i]), batchLayouts[i], "to") })
	}
}

func TestBatchRunsEveryKindOfMember(t *testing.T) {
	nodetest.Raced(t)
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, _ layout, key string) {
		multi := nodetest.Encode("exec-fills", "INCR", "from", "INCR", key, "\x00\x02\x00\x02")
		bc.wantPrefix([]string{"SET from 1", "LPUSH from x", incrByEval + key, multi, "GET " + key},
			"+OK|", "-"+resp.ErrWrongType+"|", ":1|", "*2|:2|:2|", "$1|2|")
		bc.client.Want("MGET from "+key, "*2|$1|2|$1|2|")
	})
}

// A retry gets the first attempt's reply through a relay, and after a failover, even if the batch changed nothing.
func TestRetriedBatchFindsItsReply(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, l layout, key string) {
		type sent struct {
			number     uint64
			raw, reply string
		}
		var batches []sent
		for _, members := range [][]string{
			{"DEL from", "GET " + key},
			{"INCR " + key, "GET from"},
			{"INCR " + key, "EVAL return(redis.call('GET','far')) 1 from"}, // the coordinator's member is cut
		} {
			raw := bc.encode(members...)
			reply := bc.run(raw)
			batches = append(batches, sent{bc.number, raw, reply})
			bc.want(1, bus.FlagRetry, raw, reply)
		}
		bc.client.Want("SET from kept", "+OK|")
		killFirst(bc.nodes, bc.proxies, l, [2]string{"from", "to"})
		for _, b := range batches {
			bc.number = b.number
			bc.want(2, bus.FlagRetry, b.raw, b.reply)
		}
		bc.client.Want("MGET from "+key, "*2|$4|kept|$1|2|")
	})
}

// A retry overtakes its first attempt, which must not run then, on this primary or the next.
func TestRetriedBatchStopsFirstAttempt(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, l layout, key string) {
		raw := bc.encode("INCR "+key, "INCR from")
		bc.number++
		bc.want(2, bus.FlagRetry, raw, declined)
		bc.want(0, 0, raw, declined)
		bc.client.Want("SET {from}synced 1", "+OK|")
		killFirst(bc.nodes, bc.proxies, l, [2]string{"from", "to"})
		bc.client.Want("EXISTS from "+key, ":0|")
		bc.want(1, 0, raw, declined)
		bc.client.Want("EXISTS from "+key, ":0|")
	})
}

func TestBatchIsDeclined(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, _ layout, key string) {
		raw := bc.encode("INCR from", "INCR "+key)
		bc.number++
		bc.want(1, 0, raw, declined) // not the coordinator
		bc.nodes[0].ChangeSettings(func(s *node.Settings) { s.MinReplicas = 2 })
		bc.settle()
		bc.number++
		bc.want(0, 0, raw, declined)
		bc.want(0, bus.FlagRetry, raw, declined)
		bc.client.Want("EXISTS from "+key, ":0|")
	})
}

// settle returns once all event loops use the current settings.
func (bc *batchCluster) settle() {
	for _, nd := range bc.nodes {
		c := nd.Client(bc.tb)
		c.Do("PING")
		c.Do("PING")
	}
}

// Only a prefix commits: a member that lacks memory rolls back the later ones, wherever they have run.
func TestBatchIsCutAtMaxMemory(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, _ layout, key string) {
		bc.client.Want("MSET from 1 {from}old 1", "+OK|")
		bc.client.Want("RPUSH "+key+" a b", ":2|")
		bc.nodes[0].ChangeSettings(func(s *node.Settings) { s.MaxMemory, s.Policy = 1, "noeviction" })
		bc.settle()
		bc.wantPrefix([]string{"DEL {from}old", "LPOP " + key, "INCR from", "LPOP " + key}, ":1|", "$1|a|")
		bc.client.Want("MGET from {from}old", "*2|$1|1|$-1|")
		bc.client.Want("LLEN "+key, ":1|")
	})
}

// A script that leaves its slots or runs long is rolled back, even if the batch has the slot that it needs.
func TestBatchIsCutBeforeScript(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, l layout, key string) {
		for _, rest := range []string{"redis.call('INCR','to')", "while true do end"} {
			script := nodetest.Eval("redis.call('INCR',KEYS[1]) "+rest, "from")
			bc.wantPrefix([]string{"SET from 1", script, "INCR " + key}, "+OK|")
			bc.client.Want("MGET from to "+key, "*3|$1|1|$-1|$-1|")
		}
		bc.client.Want("SET {from}synced 1", "+OK|")
		killFirst(bc.nodes, bc.proxies, l, [2]string{"from", "to"})
		bc.client.Want("GET from", "$1|1|")
	})
}

func TestBatchLetsBlockedClientsGoFirst(t *testing.T) {
	eachBatchKind(t, func(t *testing.T, bc *batchCluster, _ layout, key string) {
		for _, members := range [][]string{
			{"RPUSH from x", "LPOP from"},
			{"RPUSH from x", "EVAL return(redis.call('LPOP','from')) 1 {from}other"},
			{"EVAL return(redis.call('RPUSH','from','x')) 1 {from}other", "LPOP from"},
		} {
			nodetest.WaitForWaiters(t, bc.nodes[0], 0)
			bc.client.Block(t, bc.nodes[0], 1, "BLPOP from 0")
			want, deleted := []string{":1|"}, ":0|"
			if nodetest.SlotOf(key) == nodetest.SlotOf("from") { // the batch resumes once the client is served
				want, deleted = []string{":1|", "$-1|", ":1|"}, ":1|"
			}
			bc.wantPrefix(append(members, "INCR "+key), want...)
			bc.client.WantReply("*2|$4|from|$1|x|")
			bc.client.Want("DEL "+key, deleted)
		}
	})
}

// Each primary publishes at its own commit, so only a batch of one slot keeps the order of messages.
func TestBatchWithMessages(t *testing.T) {
	bc := startBatchCluster(t, batchLayouts[1])
	sub := nodetest.WaitForBrokers(t, bc.nodes)[2].Subscriber(t, "from", "to")
	const publish = "EVAL redis.call('PUBLISH',KEYS[1],ARGV[1]) 1 "
	bc.wantPrefix([]string{"INCR from", publish + "to early", publish + "from early"}, ":1|")
	bc.wantPrefix([]string{publish + "from 1", publish + "from 2"}, "$-1|", "$-1|")
	sub.WantReply(nodetest.Push("*", "message", "from", "1"))
	sub.WantReply(nodetest.Push("*", "message", "from", "2"))
}

func TestOneSlotBatchIsCutBeforeLongWork(t *testing.T) {
	bc := startBatchCluster(t, layouts[0])
	nodetest.FillLongList(t, bc.nodes[0], "from")
	bc.client.Do("SETRANGE {from}long 2000000 x")
	length := bc.client.Do("LLEN from")
	for _, long := range []string{"LRANGE from 0 -1", "LPOP from 30000", "GET {from}long"} {
		bc.wantPrefix([]string{"LLEN from", long, "DEL from"}, length)
	}
}

func TestBatchIsCutBeforeLargeStore(t *testing.T) {
	eachBatchKind(t, func(t *testing.T, bc *batchCluster, _ layout, key string) {
		nodetest.FillLongList(t, bc.nodes[0], "from")
		for _, large := range []string{"COPY from {from}to", "SORT from ALPHA STORE {from}to"} {
			small := []string{"SET {from}old 1", "RENAME {from}old {from}new", "ZUNIONSTORE {from}z 1 {from}none"}
			bc.wantPrefix(append(small, large, "INCR "+key), "+OK|", "+OK|", ":0|")
			bc.client.Want("EXISTS {from}to "+key, ":0|")
		}
	})
}

// A long reply ends its batch, and a retry loses only that reply.
func TestOneSlotBatchWithLongReply(t *testing.T) {
	bc := startBatchCluster(t, layouts[0])
	bc.client.Do("SETRANGE {from}long 1100000 x")
	raw := bc.encode("SET from 1", "GETRANGE {from}long 0 -1", "DEL from")
	nodetest.WaitFor(t, "two members to run", func() bool { return strings.HasPrefix(bc.run(raw), "*2|+OK|$1100001|") })
	bc.want(0, bus.FlagRetry, raw, "*2|+OK|-"+request.ErrLostReply+"|")
}

func TestOneSlotBatchWaitsForSlotLock(t *testing.T) {
	j := startStalled(t, func(*stalledCluster) {})
	bc, held := &batchCluster{tb: t, nodes: j.nodes, number: 1}, j.nodes[0].Count(stats.Held)
	bc.send(0, 0, bc.encode("INCR from"))
	nodetest.WaitFor(t, "the batch to be held", func() bool { return j.nodes[0].Count(stats.Held) > held })
	j.proxies[0].allow(-1)
	if got := bc.reply(0); got != "*1|:101|" {
		t.Errorf("got %q", got)
	}
}

// Neither a batch nor its retry is answered before the replica has it.
func TestOneSlotBatchWaitsForReplica(t *testing.T) {
	bc := startBatchCluster(t, layouts[0])
	bc.client.Want("SET from 0", "+OK|")
	bc.proxies[0].allow(0)
	bc.number++
	bc.send(0, 0, bc.encode("INCR from"))
	bc.send(0, bus.FlagRetry, bc.encode("INCR from"))
	bc.number++
	bc.want(0, 0, nodetest.Cmd("SET "+nodetest.KeyOn(0, 3, "unreplicated")+" 1"), "+OK|")
	bc.proxies[0].allow(-1)
	if got := bc.reply(0) + bc.reply(0); got != "*1|:1|*1|:1|" {
		t.Errorf("got %q", got)
	}
}

// A long script is compiled in the background first. An unknown one fails only its own member.
func TestOneSlotBatchWithMissingScripts(t *testing.T) {
	long := nodetest.Eval("return 1 --"+strings.Repeat("x", 4<<10), "from")
	members := []string{long, "EVALSHA " + strings.Repeat("0", 40) + " 1 from", "FCALL f 1 from", "INCR from"}
	startBatchCluster(t, layouts[0]).wantPrefix(members,
		":1|", "-NOSCRIPT No matching script. Please use EVAL.|", "-ERR Function not found|", ":1|")
}

// A retry that waits for its coordinator must not delay other clients of its slots.
func TestHeldBatchDelaysNobody(t *testing.T) {
	bc := startBatchCluster(t, batchLayouts[1])
	nodetest.ChangeMap(bc.nodes[1:2], func(m *ring.Map) {
		m.Slots[nodetest.SlotOf("from")] = ring.Slot{Primary: ring.None, Next: ring.None, Epoch: m.Epoch}
	})
	bc.number++
	bc.send(1, bus.FlagRetry, bc.encode("INCR from", "INCR to"))
	nodetest.WaitForHeld(t, bc.nodes[1], 1, 0)
	bc.client.Want("GET to", "$-1|")
}

func TestBatchIsObservedAsItsMembers(t *testing.T) {
	bc := startBatchCluster(t, layouts[0])
	tracker := nodetest.WaitForBrokers(t, bc.nodes)[1].TrackingClient(t, "")
	tracker.Want("GET from", "_|")
	bc.nodes[0].SetNotifications("K$")
	sub := bc.nodes[0].Subscriber(t, "__keyspace@0__:from")
	monitor := bc.nodes[0].Monitor(t)
	bc.wantPrefix([]string{incrByEval + "from", "DECR from", "LLEN from"}, ":1|", ":0|", "-"+resp.ErrWrongType+"|")
	tracker.WantReply(">2|$10|invalidate|*1|$4|from|")
	for range 2 {
		sub.WantReply(nodetest.Push("*", "message", "__keyspace@0__:from", "incrby"))
	}
	if line := monitor.Reply(); !strings.Contains(line, `lua] "INCR" "from"`) {
		t.Errorf("MONITOR shows %q", line)
	}
	c := bc.nodes[0].Client(t)
	for _, name := range []string{"eval", "decr", "llen"} {
		nodetest.WaitFor(t, "one call of "+name, func() bool {
			return strings.Contains(c.Do("INFO commandstats"), "cmdstat_"+name+":calls=1,")
		})
	}
	log := bc.nodes[0].SlowLog
	log.Apply(slowlog.Settings{MaxLen: [slowlog.Kinds]int{slowlog.Slow: 10}, EventThreshold: slowlog.Never})
	bc.number++
	bc.send(0, 0, bc.encode("STRLEN from"))
	bc.reply(0) // the question for the entry's client
	bc.links[0].Conn.Close()
	if list := log.Before(slowlog.Slow, slowlog.Newest, 10); !slices.ContainsFunc(list, func(e slowlog.Entry) bool {
		return string(e.Args[0]) == "STRLEN"
	}) {
		t.Errorf("the slow log has %v", list)
	}
}

// The batch of an older node never runs, but its retry finds what an older primary has recorded.
func TestLegacyBatchIsDeclined(t *testing.T) {
	bc := startBatchCluster(t, layouts[0])
	group := nodetest.Encode("exec-convoy", "from", "to", nodetest.Cmd("MSETNX from 1 to 1"))
	bc.number++
	bc.want(0, 0, group, declined)
	bc.want(1, bus.FlagRetry, group, declined)
	bc.want(0, bus.FlagRetry, nodetest.Cmd("INCR to"), declined) // every slot has the refusal
	bc.client.Want("EXISTS from to", ":0|")
	reply := bc.run(bc.encode("MSETNX from 1 to 1"))
	bc.want(0, bus.FlagRetry, group, reply)
}

// FuzzBatchRequest checks that a batch with an arbitrary member gets exactly one reply, and stays within its slots.
func FuzzBatchRequest(f *testing.F) {
	seeds := []string{"", "x", "*1\r\n"}
	for _, line := range []string{
		"SMOVE from to a", "INCR from", "INCR far", "EXEC", "exec-batch 0 1 from x", "BLPOP from 0", "EVALSHA x 1 from",
		"EVAL redis.call('INCR','far') 1 from",
	} {
		seeds = append(seeds, nodetest.Cmd(line))
	}
	for _, seed := range seeds {
		f.Add(seed)
	}
	nodes := startBatchCluster(f, layouts[0]).nodes
	var number uint64
	f.Fuzz(func(t *testing.T, member string) {
		in := nodes[1].DialPeer(t, nodes[0])
		for _, args := range [][]string{
			{"exec-batch", "0", "1", "from"}, {"exec-batch", "0", "2", "from", "to"}, {"exec-convoy", "from", "to"},
		} {
			number++
			h := bus.Header{ID: 1, Hops: 1, Epoch: 1}
			in.SendWithID(h, writeid.ID{Origin: 7, Number: number, Low: number}, nodetest.Encode(append(args, member)...))
			_, reply := in.ReadReply()
			if n, rest, err := nodetest.CountReplies([]byte(reply)); n != 1 || len(rest) > 0 || err != nil {
				t.Errorf("%q is not one reply", reply)
			}
			if reply[0] != '*' && reply != "-ERR malformed batch request\r\n" {
				t.Errorf("got %q", reply)
			}
		}
		nodes[0].Client(t).Want("EXISTS far", ":0|")
	})
}
