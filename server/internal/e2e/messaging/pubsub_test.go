package messaging

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// TestTransactionKeepsOrderOfMessages publishes to many slots of one primary, which learn of the commit in any order.
func TestTransactionKeepsOrderOfMessages(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.StartReplicated(t)
	var channels, lines []string
	for i := range 20 {
		channels = append(channels, nodetest.KeyOn(1, 3, "ch"+strconv.Itoa(i)))
		lines = append(lines, "PUBLISH "+channels[i]+" x")
	}
	sub := nodes[2].Subscriber(t, channels...)
	for _, nd := range nodes {
		c := nd.Client(t)
		for _, send := range []func() string{
			func() string { return c.Multi(lines...) },
			func() string { return c.Multi(append([]string{"INCR " + nodetest.KeyOn(0, 3, "k")}, lines...)...) },
			func() string {
				c.Send(nodetest.Encode(append([]string{"EVAL", "for _, name in ipairs(ARGV) do redis.call('publish', name, 'x') end", "0"}, channels...)...))
				return c.Reply()
			},
		} {
			if reply := send(); strings.HasPrefix(reply, "-") {
				t.Fatal(reply)
			}
			for _, channel := range channels {
				sub.WantReply(nodetest.Push("*", "message", channel, "x"))
			}
		}
	}
	sub.Want("PING", nodetest.Push("*", "pong", ""))
}

// TestRetriedTransactionsPublishOnce has transactions and scripts conflict, so that they restart repeatedly.
func TestRetriedTransactionsPublishOnce(t *testing.T) {
	nodetest.SkipHeavy(t)
	const each = 30
	nodes := nodetest.StartReplicated(t)
	counter, sibling, far, channel := nodetest.KeyOn(0, 3, "n"), nodetest.KeyOn(0, 3, "m"), nodetest.KeyOn(1, 3, "far"), nodetest.KeyOn(2, 3, "ch")
	sub := nodes[1].Subscriber(t, channel, counter)
	var wg sync.WaitGroup
	for _, nd := range nodes {
		scripts, batched, multis := nd.Client(t), nd.Client(t), nd.Client(t)
		wg.Go(func() {
			for range each {
				scripts.Send(nodetest.Encode("EVAL", "return redis.call('publish', ARGV[1], redis.call('incr', KEYS[1]))", "1", far, channel))
				scripts.WantReply(":1|")
			}
		})
		wg.Go(func() { // starts in a group commit, publishes, and only then needs another primary
			for range each {
				batched.Send(nodetest.Encode("EVAL", "redis.call('publish', KEYS[1], 'batch') redis.call('get', ARGV[1]) return 1", "2", counter, sibling, far))
				batched.WantReply(":1|")
			}
		})
		wg.Go(func() {
			for range each {
				if got := multis.Multi("PUBLISH "+channel+" multi", "EXISTS "+far, "GET "+counter); !strings.HasPrefix(got, "*3|:1|") {
					t.Errorf("EXEC: %q", got)
				}
			}
		})
	}
	wg.Wait()
	counted := 0
	got := map[string]int{}
	for range 9 * each {
		switch m := sub.Reply(); m {
		case nodetest.Push("*", "message", channel, "multi"), nodetest.Push("*", "message", counter, "batch"):
			got[m]++
		case nodetest.Push("*", "message", channel, strconv.Itoa(counted+1)):
			counted++
		default:
			t.Fatalf("after number %d came %q", counted, m)
		}
	}
	for m, n := range got {
		if n != 3*each {
			t.Errorf("%q came %d times, want %d", m, n, 3*each)
		}
	}
	// any message still in flight would arrive first
	sub.Want("UNSUBSCRIBE "+channel, fmt.Sprintf("*3|$11|unsubscribe|$%d|%s|:1|", len(channel), channel))
}

// TestSubscribeInMultiMissesNothing reads a counter and subscribes in one transaction, while another client counts and
// publishes.
func TestSubscribeInMultiMissesNothing(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 2)
	key, done := nodetest.KeyOn(1, 3, "n"), make(chan struct{})
	writer := nodes[1].Client(t)
	writer.Want("SET "+key+" 0", "+OK|")
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				writer.Send(nodetest.Encode("EVAL", "return redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))", "1", key))
				writer.Reply()
			}
		}
	})
	number := func(reply string, at int) int {
		n, err := strconv.Atoi(strings.Split(reply, "|")[at])
		if err != nil {
			t.Fatalf("no number in %q", reply)
		}
		return n
	}
	for i := range 30 {
		c := nodes[i%3].Client(t)
		read := number(c.Multi("GET "+key, "SUBSCRIBE "+key), 2)
		if first := number(c.Reply(), 6); first > read+1 {
			t.Fatalf("it has read %d, and the first message is %d", read, first)
		}
		c.Conn.Close()
	}
}

// TestSubscriberInRESP3 has a subscriber call other commands. Replies come before the messages that they cause, and
// CLIENT REPLY silences only replies.
func TestSubscriberInRESP3(t *testing.T) {
	for _, nd := range nodetest.Start(t, 3, 2) {
		c := nd.Client(t)
		c.Do("HELLO 3")
		c.Send(nodetest.Cmd("SUBSCRIBE ch"), nodetest.Encode("EVAL", "return redis.call('publish', 'ch', 'first')", "0"))
		c.WantReply(">3|$9|subscribe|$2|ch|:1|")
		c.WantReply(":1|")
		c.WantReply(nodetest.Push(">", "message", "ch", "first"))
		c.Want("PING", "+PONG|")
		c.Want("PUBLISH ch x", ":1|")
		c.WantReply(nodetest.Push(">", "message", "ch", "x"))
		c.WantMulti("*3|>3|$10|psubscribe|$2|p*|:2|:1|+PONG|", "PSUBSCRIBE p*", "PUBLISH p y", "PING")
		c.WantReply(nodetest.Push(">", "pmessage", "p*", "p", "y"))
		c.Send(nodetest.Cmd("CLIENT REPLY OFF"), nodetest.Cmd("PUBLISH ch z"))
		c.WantReply(nodetest.Push(">", "message", "ch", "z"))
		c.Want("UNSUBSCRIBE", ">3|$11|unsubscribe|$2|ch|:1|")
		c.Want("CLIENT REPLY ON", "+OK|")
		c.Want("SUNSUBSCRIBE", ">3|$12|sunsubscribe|_|:0|")
		c.Want("RESET", "+RESET|")
	}
}

// TestSubscriberLeaves checks that PUBLISH stops counting a client once RESET or QUIT replies, or soon after a
// half-close.
func TestSubscriberLeaves(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 2)
	channel, publisher := nodetest.KeyOn(0, 3, "ch"), nodes[0].Client(t)
	for i := range 30 {
		c := nodes[i%3].Subscriber(t, channel)
		if i%2 == 0 {
			c.Want("RESET", "+RESET|")
		} else {
			c.Want("QUIT", "+OK|")
		}
		publisher.Want("PUBLISH "+channel+" x", ":0|")
	}
	c := nodes[1].Client(t)
	c.Send(nodetest.Cmd("SUBSCRIBE a"), nodetest.Cmd("PSUBSCRIBE *"), nodetest.Cmd("PING"))
	c.Conn.(*net.TCPConn).CloseWrite()
	c.WantReply("*3|$9|subscribe|$1|a|:1|")
	c.WantReply("*3|$10|psubscribe|$1|*|:2|")
	c.WantReply(nodetest.Push("*", "pong", ""))
	c.WantClosed()
	nodetest.WaitFor(t, "the subscriptions to end", func() bool { return publisher.Do("PUBLISH a x") == ":0|" })
}

// TestCommandWithManyChannels subscribes to more names than one batch handles. Later commands must wait, and the client
// may disconnect halfway.
func TestCommandWithManyChannels(t *testing.T) {
	nodes := nodetest.Start(t, 3, 2)
	var names []string
	for i := range 20 * broker.StepsPerBatch {
		names = append(names, strconv.Itoa(i))
	}
	subscribe, last := "SUBSCRIBE "+strings.Join(names, " "), names[len(names)-1]
	c, other := nodes[0].Client(t), nodes[1].Client(t)
	c.Do("HELLO 3")
	c.Send(nodetest.Cmd(subscribe), nodetest.Cmd("SUBSCRIBE more"), nodetest.Cmd("PUBLISH "+last+" x"), nodetest.Cmd("UNSUBSCRIBE"))
	for i, name := range append(names, "more") {
		c.WantReply(fmt.Sprintf(">3|$9|subscribe|$%d|%s|:%d|", len(name), name, i+1))
	}
	c.WantReply(":1|")
	c.WantReply(nodetest.Push(">", "message", last, "x"))
	for left := len(names); left >= 0; left-- {
		if got := c.Reply(); !strings.HasPrefix(got, ">3|$11|unsubscribe|") || !strings.HasSuffix(got, fmt.Sprintf("|:%d|", left)) {
			t.Fatalf("with %d left: %q", left, got)
		}
	}
	other.Want("PUBSUB CHANNELS", "*0|")

	c.Want("SUBSCRIBE 7", ">3|$9|subscribe|$1|7|:1|")
	c.Want("WATCH k", "+OK|")
	other.Want("SET k v", "+OK|")
	c.WantMulti("_|", subscribe)
	c.Want("PUBSUB CHANNELS", "*1|$1|7|") // only the earlier subscription remains

	c.Send(nodetest.Cmd(subscribe))
	c.Conn.Close()
	nodetest.WaitFor(t, "the subscriptions to end", func() bool { return other.Do("PUBSUB CHANNELS") == "*0|" })
}

func TestPublishDuringPause(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	admin, publisher := nd.Client(t), nd.Client(t)
	admin.Want("CLIENT PAUSE 1000000 WRITE", "+OK|")
	publisher.Send(nodetest.Cmd("PUBLISH ch x"))
	nodetest.WaitFor(t, "PUBLISH to wait", func() bool { return strings.Contains(admin.Do("CLIENT LIST"), "flags=b") })
	sub := nd.Subscriber(t, "ch")
	admin.Want("PUBSUB NUMSUB ch", "*2|$2|ch|:1|")
	admin.Want("CLIENT UNPAUSE", "+OK|")
	publisher.WantReply(":1|")
	sub.WantReply(nodetest.Push("*", "message", "ch", "x"))
}

// A command that waits for a lease to learn the protocol level is held for --hold from the loss of the lease.
func TestUnsupportedCommandIsHeldFromLeaseLoss(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, l := nd.Client(t), nd.Loops[0]
	c.Want("PING", "+PONG|")
	nd.SetLevel(feature.Broker - 1)
	nd.SetLease(0)
	nodetest.WaitFor(t, "the loss of the lease", func() bool { return c.Do("PING") != "" && nd.Count(stats.LeasesLost) > 0 })
	deadline := clock.Mono() + nodetest.DefaultSettings().Hold
	c.Send(nodetest.Cmd("SUBSCRIBE ch"))
	nodetest.WaitForHeld(t, nd, 0, 1)
	nodetest.OnLoop(t, l, func() {
		if l.Sessions.ExpireParked(deadline); l.Sessions.Parked() != 0 {
			t.Error("SUBSCRIBE is still held")
		}
	})
}

func TestChannelsAmongOldNodes(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nd.SetLevel(feature.Broker - 1)
	c := nd.Client(t)
	for _, line := range []string{"SUBSCRIBE a", "PSUBSCRIBE a", "SSUBSCRIBE a", "PUBLISH a x", "SPUBLISH a x", "EVAL return~redis.call('publish','a','x') 0", "MONITOR"} {
		c.Send(encodeStep(line))
		if got := c.Reply(); !strings.HasPrefix(got, "-ERR ") || !strings.Contains(got, "until all nodes are upgraded") {
			t.Errorf("%s: %q", line, got)
		}
	}
	c.Want("PUBSUB NUMPAT", ":0|")
	nd.SetLevel(feature.Broker)
	c.Want("PUBLISH a x", ":0|")
}

// TestLimitsOfChannelCommands sends oversized arguments. A large value must not bypass subscriber mode.
func TestLimitsOfChannelCommands(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, sub := nd.Client(t), nd.Subscriber(t, "ch")
	c.Want("PUBSUB CHANNELS "+strings.Repeat("*", broker.MaxPattern+1), "-"+broker.ErrLongPattern.Error()+"|")
	if got := c.Do("PUBSUB NUMSUB" + strings.Repeat(" ch", 5000)); got != "*10000|"+strings.Repeat("$2|ch|:1|", 5000) {
		t.Errorf("NUMSUB of many channels: %.100q", got)
	}
	sub.Send(nodetest.Encode("SET", "k", strings.Repeat("v", 8<<20)))
	if got := sub.Reply(); !strings.HasPrefix(got, "-ERR Can't execute 'set'") {
		t.Errorf("SET of a long value: %.100q", got)
	}
}

// TestScriptPublishesTooMuch checks that a script's buffered messages are limited, so that they cannot exhaust memory.
func TestScriptPublishesTooMuch(t *testing.T) {
	nodetest.SkipHeavy(t)
	set := nodetest.DefaultSettings()
	set.Subscribers.Hard = 1 << 20
	nd := nodetest.StartPartial(t, 1, 1, 1, set)[0]
	nd.Subscriber(t, "ch")
	c := nd.Client(t)
	c.Send(nodetest.Encode("EVAL", "local m = string.rep('x', 4e6) for i = 1, 100 do redis.call('publish', 'ch', m) end", "0"))
	if got := c.Reply(); !strings.HasPrefix(got, "-ERR too many messages") {
		t.Errorf("got %q", got)
	}
}

func TestKilledScriptPublishesNothing(t *testing.T) {
	nodes := nodetest.Start(t, 3, 2)
	near, far := nodetest.KeyOn(0, 3, "near"), nodetest.KeyOn(1, 3, "far")
	sub, c, admin := nodes[2].Subscriber(t, near, far), nodes[0].Client(t), nodes[0].Client(t)
	c.Send(nodetest.Encode("EVAL", "redis.call('publish', KEYS[1], 'lost') redis.call('publish', ARGV[1], 'lost') while true do end", "1", near, far))
	nodetest.WaitFor(t, "the script to have the slot of its second channel", func() bool {
		nodes[1].Keyspace.LockSlot(nodetest.SlotOf(far))
		defer nodes[1].Keyspace.UnlockSlot(nodetest.SlotOf(far))
		return nodes[1].Keyspace.IsTxnLocked(nodetest.SlotOf(far))
	})
	nodetest.WaitFor(t, "the script to be killed", func() bool { return admin.Do("SCRIPT KILL") == "+OK|" })
	if got := c.Reply(); !strings.HasPrefix(got, "-") {
		t.Errorf("EVAL: %q", got)
	}
	for _, channel := range []string{near, far} {
		c.Want("PUBLISH "+channel+" next", ":1|")
		sub.WantReply(nodetest.Push("*", "message", channel, "next"))
	}
}

// TestMonitorShowsScriptsOnce runs scripts inline, in a group commit, and restarted as long-running scripts.
func TestMonitorShowsScriptsOnce(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	a, near, far := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "near"), nodetest.KeyOn(1, 3, "far")
	monitors := []*nodetest.Client{nodes[0].Monitor(t), nodes[2].Monitor(t), nodes[2].Monitor(t), nodes[2].Monitor(t)}
	const two = "redis.call('get', KEYS[1]) redis.call('del', ARGV[1])"
	for _, nd := range nodes {
		c := nd.Client(t)
		for _, args := range [][]string{{two, "1", a, a}, {two, "2", a, near, near}, {two, "1", a, far}, {two, "2", a, near, far}, {two + " for i = 1, 1e6 do end", "1", a, a}} {
			c.Send(nodetest.Encode(append([]string{"EVAL"}, args...)...))
			c.WantReply("$-1|")
			for _, m := range monitors {
				m.WantMonitorLines(`[0] "EVAL" "`+strings.Join(args, `" "`)+`"`, `[0 lua] "get" "`+a+`"`, `[0 lua] "del" "`+args[len(args)-1]+`"`)
			}
		}
	}
	for _, m := range monitors {
		m.Want("RESET", "+RESET|")
		for _, other := range monitors[slices.Index(monitors, m)+1:] {
			other.WantMonitorLines(`[0] "RESET"`)
		}
	}
	nodetest.WaitFor(t, "commands to be shown no more", func() bool { return !nodes[1].Broker.HasSubscribers(broker.Monitor) })
}

// TestMonitorShowsHeldCommandOnce has a command wait for the end of a pause, and then for the lease.
func TestMonitorShowsHeldCommandOnce(t *testing.T) {
	nodetest.Raced(t)
	nd := nodetest.Start(t, 1, 1)[0]
	m, admin, c := nd.Monitor(t), nd.Client(t), nd.Client(t)
	admin.Want("CLIENT PAUSE 1000000 WRITE", "+OK|")
	c.Send(nodetest.Cmd("SET k v"))
	nodetest.WaitFor(t, "SET to wait", func() bool { return strings.Contains(admin.Do("CLIENT LIST"), "flags=b") })
	admin.Want("ECHO paused", "$6|paused|")
	m.WantMonitorLines(`[0] "ECHO" "paused"`)
	lease := nd.LeaseUntil()
	nd.SetLease(0)
	admin.Want("CLIENT UNPAUSE", "+OK|")
	m.WantMonitorLines(`[0] "SET" "k" "v"`)
	nd.SetLease(lease)
	c.WantReply("+OK|")
	c.Want("PING", "+PONG|")
	m.WantMonitorLines(`[0] "PING"`)
}

func TestMonitorTruncates(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	m, c := nd.Monitor(t), nd.Client(t)
	long := strings.Repeat("v", command.MaxMonitorCallBytes+100)
	c.Send(nodetest.Encode("RPUSH", "l", long, "a", "b"))
	c.WantReply(":3|")
	m.WantMonitorLines(`[0] "RPUSH" "l" "` + long[106:] + `... (106 more bytes)" "... (2 more arguments)"`)

	c.Send(nodetest.Encode("SET", "k", strings.Repeat("v", 8<<20)))
	c.WantReply("+OK|")
	if got := nodetest.NormalizeMonitorLine(m.Reply()); !strings.HasPrefix(got, `[0] "SET" "k" "`) || !strings.HasSuffix(got, ` more bytes)"|`) || len(got) > 2*command.MaxMonitorCallBytes {
		t.Errorf("a long value: %.100q, %d bytes", got, len(got))
	}

	const calls = 50_000
	c.Send(nodetest.Encode("EVAL", "for i = 1, ARGV[1] do redis.call('ping') end", "0", strconv.Itoa(calls)))
	c.WantReply("$-1|")
	m.Reply()
	shown, line := 0, nodetest.NormalizeMonitorLine(m.Reply())
	for ; line == `[0 lua] "ping"|`; line = nodetest.NormalizeMonitorLine(m.Reply()) {
		shown++
	}
	if want := fmt.Sprintf(`[0 lua] "... (%d more commands)"|`, calls-shown); line != want {
		t.Errorf("got %q, want %q", line, want)
	}
}

// TestMonitorThatDoesNotRead checks that such a monitor is disconnected at its output buffer limit.
func TestMonitorThatDoesNotRead(t *testing.T) {
	set := nodetest.DefaultSettings()
	set.OutputHard, set.Subscribers.Hard = 1<<20, 1<<20
	nd := nodetest.StartPartial(t, 1, 1, 2, set)[0]
	nd.Monitor(t)
	c, line := nd.Client(t), "EXISTS "+strings.Repeat("k", 30_000)
	nodetest.WaitFor(t, "the monitor to be disconnected", func() bool {
		c.Want(line, ":0|")
		return !nd.Broker.HasSubscribers(broker.Monitor)
	})
}
