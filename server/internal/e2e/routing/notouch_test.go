package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// CLIENT NO-TOUCH holds for local, forwarded and split commands.
func TestNoTouchReachesPrimaries(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Policy = "allkeys-lfu"
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	policy, err := store.ParsePolicy(settings.Policy)
	if err != nil {
		t.Fatal(err)
	}
	for _, nd := range nodes {
		nd.Keyspace.SetEviction(policy, 5)
		nd.Keyspace.SetLFU(0, 0) // otherwise counters decay at each full minute of the clock
	}
	c := nodes[0].Client(t)
	near, far, far2 := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(1, 2, "other")
	keys := []string{near, far, far2}
	reads := []string{
		"GET " + far, "GETRANGE " + far + " 0 -1", "MGET " + far + " " + far2, "MGET " + near + " " + far, "MGET " + near + " " + near,
		"LCS " + near + " " + near, "LCS " + far + " " + far2, "LCS " + near + " " + far,
	}
	for _, read := range reads {
		for _, key := range keys {
			c.Want("SET "+key+" v", "+OK|") // a new key starts at a frequency of 5
		}
		c.Want("CLIENT NO-TOUCH ON", "+OK|")
		c.Do(read)
		for _, key := range keys {
			if got := c.Do("OBJECT FREQ " + key); got != ":5|" {
				t.Errorf("%s has %s used as often as %s", read, key, got)
			}
		}
		c.Want("CLIENT NO-TOUCH OFF", "+OK|")
		c.Do(read)
		used := false
		for _, key := range keys {
			used = used || c.Do("OBJECT FREQ "+key) != ":5|"
			c.Want("DEL "+key, ":1|")
		}
		if !used {
			t.Errorf("%s uses no key without CLIENT NO-TOUCH", read)
		}
	}
}

// CLIENT NO-TOUCH holds for a request that is retried after its link broke or its slot moved.
func TestNoTouchSurvivesRetries(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	reader, waiter := nd.Client(t), nd.Client(t)
	expect := func(line string) bus.Header {
		t.Helper()
		h := peer.Expect(line)
		if h.Flags&bus.FlagNoTouch == 0 {
			t.Errorf("%s comes with the flags %x", line, h.Flags)
		}
		return h
	}
	for _, c := range []*nodetest.Client{reader, waiter} {
		c.Want("CLIENT NO-TOUCH ON", "+OK|")
	}
	waiter.Send(nodetest.Cmd("BLPOP " + far + " 0"))
	h := expect("BLPOP " + far + " 0")
	peer.SendMoved(h.ID, nodetest.Cmd("BLPOP "+far+" 0"))
	expect("BLPOP " + far + " 0")
	reader.Send(nodetest.Cmd("GET " + far))
	expect("GET " + far)
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	h = expect("BLPOP " + far + " 0")
	peer.SendReply(h.ID, "*-1\r\n")
	h = expect("GET " + far)
	peer.SendReply(h.ID, "$-1\r\n")
	waiter.WantReply("*-1|")
	reader.WantReply("$-1|")
	reader.Want("CLIENT NO-TOUCH OFF", "+OK|")
	reader.Send(nodetest.Cmd("GET " + far))
	if h = peer.Expect("GET " + far); h.Flags != 0 {
		t.Errorf("without it a read comes with the flags %x", h.Flags)
	}
	peer.SendReply(h.ID, "$-1\r\n")
	reader.WantReply("$-1|")
}

// TestNoTouchInTransactions checks that CLIENT NO-TOUCH holds for every key of a distributed transaction or script,
// whether or not the client's node is the coordinator. While a node is too old for that, the requests still succeed.
func TestNoTouchInTransactions(t *testing.T) {
	nodetest.SkipHeavy(t)
	settings := nodetest.DefaultSettings()
	settings.Policy = "allkeys-lfu"
	policy, err := store.ParsePolicy(settings.Policy)
	if err != nil {
		t.Fatal(err)
	}
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	const getBoth = "return{redis.call('GET',KEYS[1]),redis.call('GET',KEYS[2])}"
	set := "SET " + nodetest.KeyOn(0, 2, "c") + " v" // a write itself always touches its key
	eval := "EVAL " + getBoth + " 2 " + a + " " + b
	requests := map[string][]string{
		"reads":           {"MULTI", "GET " + a, "GET " + b, "EXEC"},
		"writes":          {"MULTI", "GET " + a, set, "GET " + b, "EXEC"},
		"split command":   {"MULTI", "MGET " + a + " " + b, "EXEC"},
		"watch":           {"WATCH " + a + " " + b, "MULTI", "GET " + a, "GET " + b, set, "EXEC"},
		"local command":   {"MULTI", "GET " + a, "PING", "GET " + b, "EXEC"},
		"all keys":        {"MULTI", "GET " + a, "DBSIZE", "GET " + b, "EXEC"},
		"script":          {eval},
		"script in MULTI": {"MULTI", "GET " + b, eval, "EXEC"},
		"undeclared key":  {"EVAL return{redis.call('GET',KEYS[1]),redis.call('GET',ARGV[1])} 1 " + a + " " + b},
	}
	for _, tc := range []struct {
		name    string
		level   int
		noTouch string
		touches bool
	}{
		{"on", 0, "ON", false},
		{"off", 0, "OFF", true},
		{"older nodes", feature.StepCaller - 1, "ON", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			nodes := nodetest.StartWith(t, 2, 2, 1, settings, func(nodes []*nodetest.Node) {
				for _, nd := range nodes {
					nd.ProtocolLevel, nd.Replicate = tc.level, true // WATCH needs the replicator
				}
			})
			for _, nd := range nodes {
				nd.Keyspace.SetEviction(policy, 5)
				nd.Keyspace.SetLFU(0, 0) // otherwise counters decay at each full minute of the clock
			}
			for i, nd := range nodes {
				c := nd.Client(t)
				c.Want("CLIENT NO-TOUCH "+tc.noTouch, "+OK|")
				for name, lines := range requests {
					c.Want("MSET "+a+" v "+b+" v", "+OK|") // a new key starts at a frequency of 5
					for _, line := range lines {
						if reply := c.Do(line); strings.Contains("|"+reply, "|-") || reply == "*-1|" {
							t.Fatalf("%s through node %d: %s returned %s", name, i, line, reply)
						}
					}
					for _, key := range []string{a, b} {
						if freq := c.Do("OBJECT FREQ " + key); (freq != ":5|") != tc.touches {
							t.Errorf("%s through node %d: frequency of %s is %s", name, i, key, freq)
						}
						c.Want("DEL "+key, ":1|")
					}
				}
			}
		})
	}
}
