package node

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// subscriber is a new client of the node that has subscribed to channels.
func (n *testNode) subscriber(tb testing.TB, channels ...string) *tclient {
	tb.Helper()
	c := n.client(tb)
	c.send(encode(append([]string{"SUBSCRIBE"}, channels...)...))
	for range channels {
		if got := c.reply(); !strings.HasPrefix(got, "*3|$9|subscribe|") {
			tb.Fatalf("SUBSCRIBE: %q", got)
		}
	}
	return c
}

// TestTransactionKeepsOrderOfMessages publishes to many slots of one owner, which learn in any order that the transaction exists.
func TestTransactionKeepsOrderOfMessages(t *testing.T) {
	nodes := startTogether(t)
	var channels, lines []string
	for i := range 20 {
		channels = append(channels, keyOn(1, 3, "ch"+strconv.Itoa(i)))
		lines = append(lines, "PUBLISH "+channels[i]+" x")
	}
	sub := nodes[2].subscriber(t, channels...)
	for _, nd := range nodes {
		c := nd.client(t)
		for _, send := range []func() string{
			func() string { return c.multi(lines...) },
			func() string { return c.multi(append([]string{"INCR " + keyOn(0, 3, "k")}, lines...)...) },
			func() string {
				c.send(encode(append([]string{"EVAL", "for _, name in ipairs(ARGV) do redis.call('publish', name, 'x') end", "0"}, channels...)...))
				return c.reply()
			},
		} {
			if reply := send(); strings.HasPrefix(reply, "-") {
				t.Fatal(reply)
			}
			for _, channel := range channels {
				sub.wantReply(pushed("*", "message", channel, "x"))
			}
		}
	}
	sub.want("PING", pushed("*", "pong", ""))
}

// TestMessagesOfConflictsComeOnce has transactions and scripts of all nodes want the same slots, so that they begin again and again. Each publishes the number that it has counted.
func TestMessagesOfConflictsComeOnce(t *testing.T) {
	slowUnderRace(t)
	const each = 30
	nodes := startTogether(t)
	counter, beside, far, channel := keyOn(0, 3, "n"), keyOn(0, 3, "m"), keyOn(1, 3, "far"), keyOn(2, 3, "ch")
	sub := nodes[1].subscriber(t, channel, counter)
	var wg sync.WaitGroup
	for _, nd := range nodes {
		scripts, batched, multis := nd.client(t), nd.client(t), nd.client(t)
		wg.Go(func() {
			for range each {
				scripts.send(encode("EVAL", "return redis.call('publish', ARGV[1], redis.call('incr', KEYS[1]))", "1", far, channel))
				scripts.wantReply(":1|")
			}
		})
		wg.Go(func() { // it begins in a batch, publishes, and only then finds that it needs another owner
			for range each {
				batched.send(encode("EVAL", "redis.call('publish', KEYS[1], 'batch') redis.call('get', ARGV[1]) return 1", "2", counter, beside, far))
				batched.wantReply(":1|")
			}
		})
		wg.Go(func() {
			for range each {
				if got := multis.multi("PUBLISH "+channel+" multi", "EXISTS "+far, "GET "+counter); !strings.HasPrefix(got, "*3|:1|") {
					t.Errorf("EXEC: %q", got)
				}
			}
		})
	}
	wg.Wait()
	counted := 0
	got := map[string]int{}
	for range 9 * each {
		switch m := sub.reply(); m {
		case pushed("*", "message", channel, "multi"), pushed("*", "message", counter, "batch"):
			got[m]++
		case pushed("*", "message", channel, strconv.Itoa(counted+1)):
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
	sub.want("UNSUBSCRIBE "+channel, fmt.Sprintf("*3|$11|unsubscribe|$%d|%s|:1|", len(channel), channel)) // all that was on its way comes before
}

// TestSubscribeInMultiMissesNothing reads a counter and subscribes in one transaction, while another client counts and publishes.
func TestSubscribeInMultiMissesNothing(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	key, done := keyOn(1, 3, "n"), make(chan struct{})
	writer := nodes[1].client(t)
	writer.want("SET "+key+" 0", "+OK|")
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				writer.send(encode("EVAL", "return redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))", "1", key))
				writer.reply()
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
		c := nodes[i%3].client(t)
		read := number(c.multi("GET "+key, "SUBSCRIBE "+key), 2)
		if first := number(c.reply(), 6); first > read+1 {
			t.Fatalf("it has read %d, and the first message is %d", read, first)
		}
		c.nc.Close()
	}
}

// TestSubscriberInRESP3 has a subscriber call other commands. Replies come before the messages that they cause, and CLIENT REPLY silences only replies.
func TestSubscriberInRESP3(t *testing.T) {
	for _, nd := range startNodes(t, 3, 2) {
		c := nd.client(t)
		c.do("HELLO 3")
		c.send(cmd("SUBSCRIBE ch"), encode("EVAL", "return redis.call('publish', 'ch', 'first')", "0"))
		c.wantReply(">3|$9|subscribe|$2|ch|:1|")
		c.wantReply(":1|")
		c.wantReply(pushed(">", "message", "ch", "first"))
		c.want("PING", "+PONG|")
		c.want("PUBLISH ch x", ":1|")
		c.wantReply(pushed(">", "message", "ch", "x"))
		c.wantMulti("*3|>3|$10|psubscribe|$2|p*|:2|:1|+PONG|", "PSUBSCRIBE p*", "PUBLISH p y", "PING")
		c.wantReply(pushed(">", "pmessage", "p*", "p", "y"))
		c.send(cmd("CLIENT REPLY OFF"), cmd("PUBLISH ch z"))
		c.wantReply(pushed(">", "message", "ch", "z"))
		c.want("UNSUBSCRIBE", ">3|$11|unsubscribe|$2|ch|:1|")
		c.want("CLIENT REPLY ON", "+OK|")
		c.want("SUNSUBSCRIBE", ">3|$12|sunsubscribe|_|:0|")
		c.want("RESET", "+RESET|")
	}
}

// TestSubscriberLeaves has PUBLISH count a client no longer once RESET or QUIT is answered, and soon after it has shut its side.
func TestSubscriberLeaves(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	channel, publisher := keyOn(0, 3, "ch"), nodes[0].client(t)
	for i := range 30 {
		c := nodes[i%3].subscriber(t, channel)
		if i%2 == 0 {
			c.want("RESET", "+RESET|")
		} else {
			c.want("QUIT", "+OK|")
		}
		publisher.want("PUBLISH "+channel+" x", ":0|")
	}
	c := nodes[1].client(t)
	c.send(cmd("SUBSCRIBE a"), cmd("PSUBSCRIBE *"), cmd("PING"))
	c.nc.(*net.TCPConn).CloseWrite()
	c.wantReply("*3|$9|subscribe|$1|a|:1|")
	c.wantReply("*3|$10|psubscribe|$1|*|:2|")
	c.wantReply(pushed("*", "pong", ""))
	c.wantEnd()
	waitFor(t, "the subscriptions to end", func() bool { return publisher.do("PUBLISH a x") == ":0|" })
}

// TestCommandWithManyChannels subscribes to more names than one batch takes. The commands behind it wait, and a client may go in the middle.
func TestCommandWithManyChannels(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	var names []string
	for i := range 20 * broker.StepsAtOnce {
		names = append(names, strconv.Itoa(i))
	}
	subscribe, last := "SUBSCRIBE "+strings.Join(names, " "), names[len(names)-1]
	c, other := nodes[0].client(t), nodes[1].client(t)
	c.do("HELLO 3")
	c.send(cmd(subscribe), cmd("SUBSCRIBE more"), cmd("PUBLISH "+last+" x"), cmd("UNSUBSCRIBE"))
	for i, name := range append(names, "more") {
		c.wantReply(fmt.Sprintf(">3|$9|subscribe|$%d|%s|:%d|", len(name), name, i+1))
	}
	c.wantReply(":1|")
	c.wantReply(pushed(">", "message", last, "x"))
	for left := len(names); left >= 0; left-- {
		if got := c.reply(); !strings.HasPrefix(got, ">3|$11|unsubscribe|") || !strings.HasSuffix(got, fmt.Sprintf("|:%d|", left)) {
			t.Fatalf("with %d left: %q", left, got)
		}
	}
	other.want("PUBSUB CHANNELS", "*0|")

	c.want("SUBSCRIBE 7", ">3|$9|subscribe|$1|7|:1|")
	c.want("WATCH k", "+OK|")
	other.want("SET k v", "+OK|")
	c.wantMulti("_|", subscribe)
	c.want("PUBSUB CHANNELS", "*1|$1|7|") // only what it had before is left

	c.send(cmd(subscribe))
	c.nc.Close()
	waitFor(t, "the subscriptions to end", func() bool { return other.do("PUBSUB CHANNELS") == "*0|" })
}

func TestPublishDuringPause(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	admin, publisher := nd.client(t), nd.client(t)
	admin.want("CLIENT PAUSE 1000000 WRITE", "+OK|")
	publisher.send(cmd("PUBLISH ch x"))
	waitFor(t, "PUBLISH to wait", func() bool { return strings.Contains(admin.do("CLIENT LIST"), "flags=b") })
	sub := nd.subscriber(t, "ch")
	admin.want("PUBSUB NUMSUB ch", "*2|$2|ch|:1|")
	admin.want("CLIENT UNPAUSE", "+OK|")
	publisher.wantReply(":1|")
	sub.wantReply(pushed("*", "message", "ch", "x"))
}

func TestChannelsAmongOldNodes(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	nd.speak(feature.Broker - 1)
	c := nd.client(t)
	for _, line := range []string{"SUBSCRIBE a", "PSUBSCRIBE a", "SSUBSCRIBE a", "PUBLISH a x", "SPUBLISH a x", "EVAL return~redis.call('publish','a','x') 0", "MONITOR"} {
		c.send(spaced(line))
		if got := c.reply(); !strings.HasPrefix(got, "-ERR ") || !strings.Contains(got, "when all nodes have this version") {
			t.Errorf("%s: %q", line, got)
		}
	}
	c.want("PUBSUB NUMPAT", ":0|")
	nd.speak(feature.Broker)
	c.want("PUBLISH a x", ":0|")
}

// TestLimitsOfChannelCommands sends what is too long. A long value must not get a subscriber past its restrictions.
func TestLimitsOfChannelCommands(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	c, sub := nd.client(t), nd.subscriber(t, "ch")
	c.want("PUBSUB CHANNELS "+strings.Repeat("*", broker.MaxPattern+1), "-"+broker.ErrLongPattern.Error()+"|")
	if got := c.do("PUBSUB NUMSUB" + strings.Repeat(" ch", 5000)); got != "*10000|"+strings.Repeat("$2|ch|:1|", 5000) {
		t.Errorf("NUMSUB of many channels: %.100q", got)
	}
	sub.send(encode("SET", "k", strings.Repeat("v", 8<<20)))
	if got := sub.reply(); !strings.HasPrefix(got, "-ERR Can't execute 'set'") {
		t.Errorf("SET of a long value: %.100q", got)
	}
}

// TestScriptPublishesTooMuch has a script publish until it is refused. Its messages would take all memory otherwise.
func TestScriptPublishesTooMuch(t *testing.T) {
	slowUnderRace(t)
	set := testSettings
	set.Subscribers.Hard = 1 << 20
	nd := startSome(t, 1, 1, 1, set)[0]
	nd.subscriber(t, "ch")
	c := nd.client(t)
	c.send(encode("EVAL", "local m = string.rep('x', 4e6) for i = 1, 100 do redis.call('publish', 'ch', m) end", "0"))
	if got := c.reply(); !strings.HasPrefix(got, "-ERR too many messages") {
		t.Errorf("got %q", got)
	}
}

func TestKilledScriptPublishesNothing(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	near, far := keyOn(0, 3, "near"), keyOn(1, 3, "far")
	sub, c, admin := nodes[2].subscriber(t, near, far), nodes[0].client(t), nodes[0].client(t)
	c.send(encode("EVAL", "redis.call('publish', KEYS[1], 'lost') redis.call('publish', ARGV[1], 'lost') while true do end", "1", near, far))
	waitFor(t, "the script to have the slot of its second channel", func() bool {
		nodes[1].ks.LockSlot(slotOf(far))
		defer nodes[1].ks.UnlockSlot(slotOf(far))
		return nodes[1].ks.IsTaken(slotOf(far))
	})
	waitFor(t, "the script to be killed", func() bool { return admin.do("SCRIPT KILL") == "+OK|" })
	if got := c.reply(); !strings.HasPrefix(got, "-") {
		t.Errorf("EVAL: %q", got)
	}
	for _, channel := range []string{near, far} {
		c.want("PUBLISH "+channel+" next", ":1|")
		sub.wantReply(pushed("*", "message", channel, "next"))
	}
}

// monitor is a new client of the node that has called MONITOR.
func (n *testNode) monitor(tb testing.TB) *tclient {
	tb.Helper()
	c := n.client(tb)
	c.want("MONITOR", "+OK|")
	return c
}

// wantLines checks the next lines of a monitor. Those of different nodes may come in any order.
func (c *tclient) wantLines(want ...string) {
	c.tb.Helper()
	var got []string
	for range want {
		got = append(got, strings.TrimSuffix(plainLine(c.reply()), "|"))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		c.tb.Fatalf("the monitor got\n%.300q, want\n%.300q", got, want)
	}
}

// TestMonitorShowsScriptsOnce runs scripts on an event loop, in a batch, and beside the loops after they have begun in vain.
func TestMonitorShowsScriptsOnce(t *testing.T) {
	slowUnderRace(t)
	nodes := startTogether(t)
	a, near, far := keyOn(0, 3, "a"), keyOn(0, 3, "near"), keyOn(1, 3, "far")
	monitors := []*tclient{nodes[0].monitor(t), nodes[2].monitor(t), nodes[2].monitor(t), nodes[2].monitor(t)}
	const two = "redis.call('get', KEYS[1]) redis.call('del', ARGV[1])"
	for _, nd := range nodes {
		c := nd.client(t)
		for _, args := range [][]string{{two, "1", a, a}, {two, "2", a, near, near}, {two, "1", a, far}, {two, "2", a, near, far}, {two + " for i = 1, 1e6 do end", "1", a, a}} {
			c.send(encode(append([]string{"EVAL"}, args...)...))
			c.wantReply("$-1|")
			for _, m := range monitors {
				m.wantLines(`[0] "EVAL" "`+strings.Join(args, `" "`)+`"`, `[0 lua] "get" "`+a+`"`, `[0 lua] "del" "`+args[len(args)-1]+`"`)
			}
		}
	}
	for _, m := range monitors {
		m.want("RESET", "+RESET|")
		for _, other := range monitors[slices.Index(monitors, m)+1:] {
			other.wantLines(`[0] "RESET"`)
		}
	}
	waitFor(t, "commands to be shown no more", func() bool { return !nodes[1].news.Wanted(broker.Monitor) })
}

// TestMonitorShowsHeldCommandOnce has a command wait for the end of a pause, and then for the lease.
func TestMonitorShowsHeldCommandOnce(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	m, admin, c := nd.monitor(t), nd.client(t), nd.client(t)
	admin.want("CLIENT PAUSE 1000000 WRITE", "+OK|")
	c.send(cmd("SET k v"))
	waitFor(t, "SET to wait", func() bool { return strings.Contains(admin.do("CLIENT LIST"), "flags=b") })
	admin.want("ECHO paused", "$6|paused|")
	m.wantLines(`[0] "ECHO" "paused"`)
	lease := nd.LeaseUntil()
	nd.setLease(0)
	admin.want("CLIENT UNPAUSE", "+OK|")
	m.wantLines(`[0] "SET" "k" "v"`)
	nd.setLease(lease)
	c.wantReply("+OK|")
	c.want("PING", "+PONG|")
	m.wantLines(`[0] "PING"`)
}

func TestMonitorCutsWhatIsLong(t *testing.T) {
	slowUnderRace(t)
	nd := startNodes(t, 1, 1)[0]
	m, c := nd.monitor(t), nd.client(t)
	long := strings.Repeat("v", command.MaxShownCall+100)
	c.send(encode("RPUSH", "l", long, "a", "b"))
	c.wantReply(":3|")
	m.wantLines(`[0] "RPUSH" "l" "` + long[106:] + `... (106 more bytes)" "... (2 more arguments)"`)

	c.send(encode("SET", "k", strings.Repeat("v", 8<<20)))
	c.wantReply("+OK|")
	if got := plainLine(m.reply()); !strings.HasPrefix(got, `[0] "SET" "k" "`) || !strings.HasSuffix(got, ` more bytes)"|`) || len(got) > 2*command.MaxShownCall {
		t.Errorf("a long value: %.100q, %d bytes", got, len(got))
	}

	const calls = 50_000
	c.send(encode("EVAL", "for i = 1, ARGV[1] do redis.call('ping') end", "0", strconv.Itoa(calls)))
	c.wantReply("$-1|")
	m.reply()
	shown, line := 0, plainLine(m.reply())
	for ; line == `[0 lua] "ping"|`; line = plainLine(m.reply()) {
		shown++
	}
	if want := fmt.Sprintf(`[0 lua] "... (%d more commands)"|`, calls-shown); line != want {
		t.Errorf("got %q, want %q", line, want)
	}
}

// TestMonitorThatDoesNotRead is disconnected at its limit.
func TestMonitorThatDoesNotRead(t *testing.T) {
	slowUnderRace(t)
	set := testSettings
	set.OutputHard, set.Subscribers.Hard = 1<<20, 1<<20
	nd := startSome(t, 1, 1, 2, set)[0]
	nd.monitor(t)
	c, line := nd.client(t), "EXISTS "+strings.Repeat("k", 30_000)
	waitFor(t, "the monitor to be disconnected", func() bool {
		c.want(line, ":0|")
		return !nd.news.Wanted(broker.Monitor)
	})
}
