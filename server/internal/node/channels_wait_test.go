package node

import (
	"crypto/sha1" // names scripts
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

var heldClient = regexp.MustCompile(`flags=x?b`)

// TestVirtualTransactionsWaitForSubscribers has a client subscribe while the primary of its channel is away. What that primary runs first when it is back must reach the client.
func TestVirtualTransactionsWaitForSubscribers(t *testing.T) {
	const script = "redis.call('set', KEYS[1], 1) return redis.call('publish', KEYS[1], 'x')"
	key, far := keyOn(0, 2, "ch"), keyOn(1, 2, "far")
	for name, lines := range map[string][]string{
		"transaction":   {cmd("MULTI"), cmd("SET " + key + " 1"), cmd("PUBLISH " + key + " x"), cmd("EXEC")},
		"two owners":    {cmd("MULTI"), cmd("SET " + key + " 1"), cmd("SET " + far + " 1"), cmd("PUBLISH " + key + " x"), cmd("EXEC")},
		"queued script": {cmd("MULTI"), encode("EVAL", script, "1", key), cmd("EXEC")},
		"script":        {encode("EVAL", script, "1", key)},
		"sum":           {encode("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(script))), "1", key)},
		"function":      {cmd("FCALL tell 1 " + key)},
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nodes := startNodes(t, 2, 1)
				away, c, admin := nodes[0], nodes[0].client(t), nodes[0].client(t)
				c.send(encode("SCRIPT", "LOAD", script), encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('tell', function(KEYS) "+script+" end)"))
				c.reply()
				c.wantReply("$1|l|")
				c.want("PUBLISH "+key+" x", ":0|")

				back := forgetSubscriptions(t, away)
				nodes[1].setView(func(v *control.View) { v.Nodes[away.id] = control.NodeView{State: control.StateDown} })
				sub := nodes[1].subscriber(t, key)
				admin.wantMulti("*1|$-1|", "GET "+key) // what publishes nothing need not wait
				admin.want("EVAL return 0", "$-1|")

				c.send(lines...)
				waitFor(t, "the request to wait, or to have run", func() bool {
					return heldClient.MatchString(admin.do("CLIENT LIST")) || away.ks.SlotKeys(slotOf(key)) > 0
				})
				nodes[1].setView(func(v *control.View) { v.Nodes[away.id] = control.NodeView{State: control.StateUp} })
				back()
				var last string
				for range lines {
					last = c.reply()
				}
				if !strings.HasSuffix(last, ":1|") {
					t.Fatalf("the reply is %q", last)
				}
				sub.wantReply(pushed("*", "message", key, "x"))
			})
		})
	}
}

// TestResetEndsManySubscriptions has more subscriptions than one batch ends. None may count when RESET is answered.
func TestResetEndsManySubscriptions(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	var names []string
	for i := range 100 * broker.StepsAtOnce {
		names = append(names, strconv.Itoa(i))
	}
	c := nodes[0].subscriber(t, names...)
	c.send(cmd("RESET"), cmd("PUBSUB CHANNELS"))
	c.wantReply("+RESET|")
	for _, got := range []string{nodes[1].client(t).do("PUBSUB CHANNELS"), c.reply()} {
		if got != "*0|" {
			t.Errorf("channels are left: %.20q", got)
		}
	}
}

// TestNoMessageInPlaceOfReply has a transaction subscribe and unsubscribe. A client that speaks RESP2 would take a message behind it for the reply to its next command.
func TestNoMessageInPlaceOfReply(t *testing.T) {
	c := startNodes(t, 2, 1)[0].client(t)
	c.wantMulti("*3|*3|$9|subscribe|$2|ch|:1|:1|*3|$11|unsubscribe|$2|ch|:0|", "SUBSCRIBE ch", "PUBLISH ch x", "UNSUBSCRIBE ch")
	c.want("PING", "+PONG|")
}

// TestNoReplyPassesPush has a push wait behind late replies, and then the client goes back to RESP2. It would take a push behind that for the reply to its next command.
func TestNoReplyPassesPush(t *testing.T) {
	for line, reply := range map[string]string{"RESET": "+RESET|", "HELLO 2": "*14|"} {
		t.Run(line, func(t *testing.T) {
			nodes := hearing(t, startNodes(t, 2, 1))
			key, c, admin := keyOn(0, 2, "k"), nodes[0].client(t), nodes[0].client(t)
			c.do("HELLO 3")
			id := strings.Trim(c.do("CLIENT ID"), ":|")
			w := nodes[0].tracker(t, "REDIRECT "+id)
			w.want("GET "+key, "_|")
			goOn := stall(nodes[1])
			c.send(cmd("SET "+keyOn(1, 2, "stuck")+" 1"), cmd("PING"))
			waitStalled(t, nodes[1])
			shows := func(field string) func() bool {
				return func() bool { return strings.Contains(admin.do("CLIENT LIST ID "+id), field) }
			}
			waitFor(t, "PING to run", shows("cmd=ping"))
			w.want("SET "+key+" 1", "+OK|")
			waitFor(t, "the push to wait", shows(fmt.Sprintf("omem=%d ", len(strings.ReplaceAll("+PONG|"+invalidation(key), "|", "\r\n")))))
			c.send(cmd(line))
			waitFor(t, "the command to run", shows("resp=2"))
			goOn()
			c.wantReply("+OK|")
			c.wantReply("+PONG|")
			c.wantReply(invalidation(key))
			if got := c.reply(); !strings.HasPrefix(got, reply) {
				t.Errorf("got %q", got)
			}
		})
	}
}

// TestMonitorsLeaveNothing has monitors come and go, each of which has seen a long line.
func TestMonitorsLeaveNothing(t *testing.T) {
	heavy(t)
	nd := startNodes(t, 1, 1)[0]
	m, c, line := nd.client(t), nd.client(t), "EXISTS "+strings.Repeat("k", 50_000)
	const monitors = 400
	before := liveHeap()
	for range monitors {
		m.want("MONITOR", "+OK|")
		c.want(line, ":0|")
		m.reply()
		m.want("RESET", "+RESET|")
	}
	if more := liveHeap() - before; more > monitors*len(line)/2 {
		t.Errorf("%d bytes are left", more)
	}
}

func TestMonitorHidesPasswords(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	m, c := nd.monitor(t), nd.client(t)
	for _, line := range []string{"AUTH secret", "HELLO AUTH u secret", "HELLO 2 SETNAME n AUTH u secret", "CONFIG SET requirepass secret", "CONFIG SETT requirepass secret"} {
		for _, line := range []string{line, "MULTI", line, "EXEC"} {
			c.do(line)
		}
	}
	c.want("ECHO end", "$3|end|")
	for line := ""; !strings.Contains(line, `"end"`); {
		if line = m.reply(); strings.Contains(line, "secret") {
			t.Errorf("the monitor got %q", line)
		}
	}
}

// TestPublishBehindTransaction has the owner of two channels in one slot get a PUBLISH, maybe before it knows that the transaction with the earlier message exists.
func TestPublishBehindTransaction(t *testing.T) {
	slowUnderRace(t)
	nodes := startTogether(t)
	a := keyOn(1, 3, "a")
	b := "{" + a + "}b"
	sub, c := nodes[2].subscriber(t, a, b), nodes[0].client(t)
	for range 300 {
		c.multi("INCR "+keyOn(0, 3, "k"), "PUBLISH "+a+" x")
		c.want("PUBLISH "+b+" x", ":1|")
		sub.wantReply(pushed("*", "message", a, "x"))
		sub.wantReply(pushed("*", "message", b, "x"))
	}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
