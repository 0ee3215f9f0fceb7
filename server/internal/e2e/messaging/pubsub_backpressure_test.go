package messaging

import (
	"crypto/sha1"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

var heldClient = regexp.MustCompile(`flags=x?b`)

// TestVirtualTransactionsWaitForSubscribers subscribes while the channel's primary is down. The first message that the
// primary publishes after it returns must reach the client.
func TestVirtualTransactionsWaitForSubscribers(t *testing.T) {
	const script = "redis.call('set', KEYS[1], 1) return redis.call('publish', KEYS[1], 'x')"
	key, far := nodetest.KeyOn(0, 2, "ch"), nodetest.KeyOn(1, 2, "far")
	for name, lines := range map[string][]string{
		"transaction":   {nodetest.Cmd("MULTI"), nodetest.Cmd("SET " + key + " 1"), nodetest.Cmd("PUBLISH " + key + " x"), nodetest.Cmd("EXEC")},
		"two primaries": {nodetest.Cmd("MULTI"), nodetest.Cmd("SET " + key + " 1"), nodetest.Cmd("SET " + far + " 1"), nodetest.Cmd("PUBLISH " + key + " x"), nodetest.Cmd("EXEC")},
		"queued script": {nodetest.Cmd("MULTI"), nodetest.Encode("EVAL", script, "1", key), nodetest.Cmd("EXEC")},
		"script":        {nodetest.Encode("EVAL", script, "1", key)},
		"sum":           {nodetest.Encode("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(script))), "1", key)},
		"function":      {nodetest.Cmd("FCALL tell 1 " + key)},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := nodetest.Start(t, 2, 1)
				away, c, admin := nodes[0], nodes[0].Client(t), nodes[0].Client(t)
				c.Send(nodetest.Encode("SCRIPT", "LOAD", script), nodetest.Encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('tell', function(KEYS) "+script+" end)"))
				c.Reply()
				c.WantReply("$1|l|")
				c.Want("PUBLISH "+key+" x", ":0|")

				back := forgetSubscriptions(t, away)
				nodes[1].SetView(func(v *control.View) { v.Nodes[away.ID] = control.NodeView{State: control.StateDown} })
				sub := nodes[1].Subscriber(t, key)
				admin.WantMulti("*1|$-1|", "GET "+key) // requests that do not publish are not held
				admin.Want("EVAL return 0", "$-1|")

				c.Send(lines...)
				nodetest.WaitFor(t, "the request to wait, or to have run", func() bool {
					return heldClient.MatchString(admin.Do("CLIENT LIST")) || away.Keyspace.SlotKeys(nodetest.SlotOf(key)) > 0
				})
				nodes[1].SetView(func(v *control.View) { v.Nodes[away.ID] = control.NodeView{State: control.StateUp} })
				back()
				var last string
				for range lines {
					last = c.Reply()
				}
				if !strings.HasSuffix(last, ":1|") {
					t.Fatalf("the reply is %q", last)
				}
				sub.WantReply(nodetest.Push("*", "message", key, "x"))
			})
		})
	}
}

// TestResetEndsManySubscriptions checks that all subscriptions are gone when RESET replies, even if that takes many
// batches.
func TestResetEndsManySubscriptions(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	var names []string
	for i := range 100 * broker.StepsPerBatch {
		names = append(names, strconv.Itoa(i))
	}
	c := nodes[0].Subscriber(t, names...)
	c.Send(nodetest.Cmd("RESET"), nodetest.Cmd("PUBSUB CHANNELS"))
	c.WantReply("+RESET|")
	for _, got := range []string{nodes[1].Client(t).Do("PUBSUB CHANNELS"), c.Reply()} {
		if got != "*0|" {
			t.Errorf("channels are left: %.20q", got)
		}
	}
}

// TestNoMessageInPlaceOfReply subscribes and unsubscribes in one transaction. No message may follow, because a RESP2
// client would mistake it for its next reply.
func TestNoMessageInPlaceOfReply(t *testing.T) {
	c := nodetest.Start(t, 2, 1)[0].Client(t)
	c.WantMulti("*3|*3|$9|subscribe|$2|ch|:1|:1|*3|$11|unsubscribe|$2|ch|:0|", "SUBSCRIBE ch", "PUBLISH ch x", "UNSUBSCRIBE ch")
	c.Want("PING", "+PONG|")
}

// TestNoReplyOvertakesPush switches to RESP2 while a push is queued behind slow replies. The push must come before the
// reply to the switch, or the client would mistake it for its next reply.
func TestNoReplyOvertakesPush(t *testing.T) {
	nodetest.Raced(t)
	for line, reply := range map[string]string{"RESET": "+RESET|", "HELLO 2": "*14|"} {
		t.Run(line, func(t *testing.T) {
			nodes := nodetest.Start(t, 2, 1)
			key, c, admin := nodetest.KeyOn(0, 2, "k"), nodes[0].Client(t), nodes[0].Client(t)
			c.Do("HELLO 3")
			id := strings.Trim(c.Do("CLIENT ID"), ":|")
			w := nodes[0].TrackingClient(t, "REDIRECT "+id)
			w.Want("GET "+key, "_|")
			resume := stall(nodes[1])
			c.Send(nodetest.Cmd("SET "+nodetest.KeyOn(1, 2, "stuck")+" 1"), nodetest.Cmd("PING"))
			waitStalled(t, nodes[1])
			shows := func(field string) func() bool {
				return func() bool { return strings.Contains(admin.Do("CLIENT LIST ID "+id), field) }
			}
			nodetest.WaitFor(t, "PING to run", shows("cmd=ping"))
			w.Want("SET "+key+" 1", "+OK|")
			nodetest.WaitFor(t, "the push to wait", shows(fmt.Sprintf("omem=%d ", len(strings.ReplaceAll("+PONG|"+invalidation(key), "|", "\r\n")))))
			c.Send(nodetest.Cmd(line))
			nodetest.WaitFor(t, "the command to run", shows("resp=2"))
			resume()
			c.WantReply("+OK|")
			c.WantReply("+PONG|")
			c.WantReply(invalidation(key))
			if got := c.Reply(); !strings.HasPrefix(got, reply) {
				t.Errorf("got %q", got)
			}
		})
	}
}

// TestMonitorsDoNotLeak checks that a monitor's buffer for a long line is freed when monitoring ends.
func TestMonitorsDoNotLeak(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd := nodetest.Start(t, 1, 1)[0]
	m, c, line := nd.Client(t), nd.Client(t), "EXISTS "+strings.Repeat("k", 50_000)
	const monitors = 400
	before := nodetest.LiveHeap()
	for range monitors {
		m.Want("MONITOR", "+OK|")
		c.Want(line, ":0|")
		m.Reply()
		m.Want("RESET", "+RESET|")
	}
	if more := nodetest.LiveHeap() - before; more > monitors*len(line)/2 {
		t.Errorf("%d bytes are left", more)
	}
}

func TestMonitorHidesPasswords(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	m, c := nd.Monitor(t), nd.Client(t)
	for _, line := range []string{"AUTH secret", "HELLO AUTH u secret", "HELLO 2 SETNAME n AUTH u secret", "CONFIG SET requirepass secret", "CONFIG SETT requirepass secret"} {
		for _, line := range []string{line, "MULTI", line, "EXEC"} {
			c.Do(line)
		}
	}
	c.Want("ECHO end", "$3|end|")
	for line := ""; !strings.Contains(line, `"end"`); {
		if line = m.Reply(); strings.Contains(line, "secret") {
			t.Errorf("the monitor got %q", line)
		}
	}
}

// TestPublishBehindTransaction checks that PUBLISH does not overtake an earlier transaction's message in the same slot,
// even if the primary has not yet learned of the commit.
func TestPublishBehindTransaction(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.StartReplicated(t)
	a := nodetest.KeyOn(1, 3, "a")
	b := "{" + a + "}b"
	sub, c := nodes[2].Subscriber(t, a, b), nodes[0].Client(t)
	for range 300 {
		c.Multi("INCR "+nodetest.KeyOn(0, 3, "k"), "PUBLISH "+a+" x")
		c.Want("PUBLISH "+b+" x", ":1|")
		sub.WantReply(nodetest.Push("*", "message", a, "x"))
		sub.WantReply(nodetest.Push("*", "message", b, "x"))
	}
}
