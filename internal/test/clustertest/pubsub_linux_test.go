package clustertest

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// bytesReceived returns the bytes received in a node's network namespace.
func bytesReceived(t *testing.T, n *Node) (sum int) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if _, figures, ok := strings.Cut(line, ":"); ok {
			bytes, _ := strconv.Atoi(strings.Fields(figures)[0])
			sum += bytes
		}
	}
	return sum
}

// A message crosses the network once to the node with its subscribers, and not to other nodes. The test then partitions
// that node in one direction.
func TestMessagesOnTheNetwork(t *testing.T) {
	parallel(t)
	c, w := StartInNamespaces(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	primary, listening, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	channel, cl := keyOnPrimary(t, c, primary), primary.Client()
	const subscribers, messages, size = 10, 100, 60 << 10
	var all []*rawClient
	for range subscribers {
		all = append(all, newRawClient(t, listening))
		all[len(all)-1].subscribe(t, "SUBSCRIBE", channel)
	}
	body, there, atThird := strings.Repeat("x", size), -bytesReceived(t, listening), -bytesReceived(t, third)
	for range messages {
		if n, err := cl.Publish(t.Context(), channel, body).Result(); n != subscribers {
			t.Fatalf("PUBLISH: %d, %v", n, err)
		}
		for _, s := range all {
			if lines, err := s.next(); lines[len(lines)-1] != body {
				t.Fatalf("a message of %d lines, %v", len(lines), err)
			}
		}
	}
	there, atThird = there+bytesReceived(t, listening), atThird+bytesReceived(t, third)
	t.Logf("%d bytes were published. The node of the %d subscribers has received %d, and the third node %d.", messages*size, subscribers, there, atThird)
	if there < messages*size || there > messages*size*3/2 || atThird > messages*size/10 {
		t.Error("messages have not gone once, and to one node only")
	}

	b := broadcastExcept(t, c, listening)
	b.addSubscribers(listening, true)
	w.CutOneWay(listening, primary)
	w.CutOneWay(listening, third)
	awaitSubscribers(t, []*Node{primary, third}, b.channels[0], 2)
	b.awaitProgress()
	w.Heal()
	c.WaitBalanced()
	awaitSubscribers(t, c.Nodes, b.channels[0], 3)
	b.check(false)
}

// A subscriber that does not read is disconnected at the hard limit, or after a time above the soft limit. Memory stays
// bounded, and another subscriber misses nothing.
func TestSubscriberThatDoesNotRead(t *testing.T) {
	const limit = 24 << 20
	for name, limits := range map[string]string{"hard": fmt.Sprint("pubsub ", limit, " 0 0"), "soft": fmt.Sprint("pubsub 0 ", limit/2, " 1")} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			n, cl := startSingle(t, "--client-output-buffer-limit", limits)
			deaf, good := newRawClient(t, n), newRawClient(t, n)
			deaf.subscribe(t, "SUBSCRIBE", "c")
			good.subscribe(t, "SUBSCRIBE", "c")
			body, before, most, sent := strings.Repeat("x", 30_000), anonymousKB(t, n), 0, 0
			for clients := int64(2); clients == 2 && (name == "hard" || sent < limit); sent += len(body) {
				clients = cl.Publish(t.Context(), "c", body).Val()
				if lines, err := good.next(); lines[len(lines)-1] != body || sent > 2*limit {
					t.Fatalf("after %d bytes: a message of %d lines, %v", sent, len(lines), err)
				}
				most = max(most, anonymousKB(t, n)-before)
			}
			awaitSubscribers(t, []*Node{n}, "c", 1)
			t.Logf("%d MB were published, and the node has grown by %d MB", sent>>20, most>>10)
			// a slow publisher stays near the soft limit
			least := map[string]int{"hard": limit, "soft": limit / 2}[name]
			tooLarge := most<<10 > 2*limit && !testenv.Race // whose shadow memory is resident too
			if sent < least || tooLarge {
				t.Errorf("the limit is %d MB", limit>>20)
			}
			if got, err := io.Copy(io.Discard, deaf.r); got >= int64(sent) || os.IsTimeout(err) {
				t.Errorf("the subscriber was not disconnected: it got %d bytes, %v", got, err)
			}
		})
	}
}

// Subscribers that do not read must not raise the latency of another subscriber.
func TestLatencyWithStalledSubscribers(t *testing.T) {
	testenv.Timed(t, "it compares delays")
	c := Start(t, Options{})
	channel := keyOnPrimary(t, c, c.Nodes[0])
	cl, good, body := c.Nodes[0].Client(), newRawClient(t, c.Nodes[1]), strings.Repeat("x", 2000)
	good.subscribe(t, "SUBSCRIBE", channel)
	var p99 [2][]time.Duration // without and with a stalled subscriber
	for round := range 6 {
		if round%2 == 1 {
			newRawClient(t, c.Nodes[1]).subscribe(t, "SUBSCRIBE", channel)
		}
		delays := make([]time.Duration, 25_000) // 50 MB
		for i := range delays {
			began := time.Now()
			cl.Publish(t.Context(), channel, body)
			if _, err := good.next(); err != nil {
				t.Fatal(err)
			}
			delays[i] = time.Since(began)
		}
		awaitSubscribers(t, c.Nodes, channel, 1)
		slices.Sort(delays)
		p99[round%2] = append(p99[round%2], delays[len(delays)*99/100])
	}
	t.Logf("p99 alone: %v, with a subscriber that does not read: %v", p99[0], p99[1])
	if slices.Min(p99[1]) > slices.Max(p99[0])*5/4 {
		t.Error("it has changed")
	}
}

// TestManyChannels measures memory and the cost of PUBLISH with very many channels and patterns.
func TestManyChannels(t *testing.T) {
	channels, patterns := 30_000, 10_000
	if testenv.Soak() {
		channels, patterns = 1_000_000, 100_000
	} else {
		parallel(t)
	}
	c := Start(t, Options{Nodes: 2})
	channel, cl := keyOnPrimary(t, c, c.Nodes[1]), c.Nodes[1].Client()
	publish := func() time.Duration {
		const times = 5000
		before := cpuTime(t, c.Nodes[1])
		if _, err := cl.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for range times {
				p.Publish(t.Context(), "user:7{"+channel+"}", "x")
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return (cpuTime(t, c.Nodes[1]) - before) / times
	}
	alone := publish()
	subscribe := func(command, format string, count int) *rawClient {
		s, here, there := newRawClient(t, c.Nodes[0]), anonymousKB(t, c.Nodes[0]), anonymousKB(t, c.Nodes[1])
		names := make([]string, 5000)
		for from := 0; from < count; from += len(names) {
			for i := range names {
				names[i] = fmt.Sprintf(format, from+i)
			}
			s.subscribe(t, command, names...)
		}
		t.Logf("%d times %s: resident memory has grown by %d bytes for each at the client's node, and by %d at another", count, command,
			(anonymousKB(t, c.Nodes[0])-here)<<10/count, (anonymousKB(t, c.Nodes[1])-there)<<10/count)
		return s
	}
	ofPatterns, ofChannels := subscribe("PSUBSCRIBE", "user:%d:*", patterns), subscribe("SUBSCRIBE", "user:%d:inbox", channels)
	among := publish()
	t.Logf("a PUBLISH takes %v of CPU time without them, and %v among them", alone, among)
	if testenv.Soak() && among > 3*alone {
		t.Error("that is not bounded")
	}
	if n, err := cl.Publish(t.Context(), "user:9999:inbox", "hello").Result(); n != 2 {
		t.Fatalf("PUBLISH: %d, %v", n, err)
	}
	for _, s := range []*rawClient{ofChannels, ofPatterns} {
		if lines, err := s.next(); lines[len(lines)-1] != "hello" {
			t.Fatalf("%q, %v", lines, err)
		}
	}
	worst := worstDelay(t.Context(), t, c.Nodes[0], func() {
		ofChannels.nc.Close()
		ofPatterns.nc.Close()
		Eventually(t, readyTimeout, "all names to be forgotten", func() bool {
			time.Sleep(10 * time.Millisecond) // polling costs CPU time
			return cl.PubSubNumPat(t.Context()).Val() == 0 && infoInt(t, cl, "pubsub_channels") == 0
		})
	})
	t.Logf("while they left, another client has waited for %v at most", worst)
	if testenv.Soak() && !testenv.Race && worst > 100*time.Millisecond {
		t.Error("that is too long")
	}
}

// Large and small messages keep their order across nodes, and subscribers share the memory of a large one.
func TestLongMessages(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 2})
	channel, publisher := keyOnPrimary(t, c, c.Nodes[1]), newRawClient(t, c.Nodes[0])
	const subscribers, size = 20, 8 << 20
	var all []*rawClient
	for range subscribers {
		all = append(all, newRawClient(t, c.Nodes[0]))
		all[len(all)-1].subscribe(t, "SUBSCRIBE", channel)
	}
	bodies := []string{"first", strings.Repeat("x", size), "", strings.Repeat("y", 40_000), "last"}
	var raw []byte
	for _, body := range bodies {
		raw = appendCommand(raw, []string{"PUBLISH", channel, body})
	}
	before := anonymousKB(t, c.Nodes[0])
	publisher.nc.Write(raw)
	for range bodies {
		if lines, err := publisher.next(); lines[0] != fmt.Sprint(":", subscribers) {
			t.Fatalf("PUBLISH: %q, %v", lines, err)
		}
	}
	for _, s := range all[:2] {
		for i, body := range bodies {
			if lines, err := s.next(); lines[len(lines)-1] != body {
				t.Fatalf("message %d: %.20q, %v", i, lines, err)
			}
		}
	}
	if grown := (anonymousKB(t, c.Nodes[0]) - before) << 10; grown > subscribers*size*2/3 {
		t.Errorf("the node has grown by %d MB", grown>>20)
	}
}

// Idle subscribers cost almost no CPU time.
func TestIdleSubscribers(t *testing.T) {
	testenv.Timed(t, "it measures CPU time")
	c := Start(t, Options{Args: []string{"--node-timeout", "1s"}})
	c.WaitBalanced()
	percent := func() float64 {
		const span = 5 * time.Second
		time.Sleep(span) // let earlier work finish
		before := cpuTime(t, c.Nodes[0])
		time.Sleep(span)
		return 100 * float64(cpuTime(t, c.Nodes[0])-before) / float64(span)
	}
	without := percent()
	for _, n := range c.Nodes {
		newRawClient(t, n).subscribe(t, "SUBSCRIBE", "quiet")
	}
	with := percent()
	if t.Logf("a node takes %.2f%% of a processor without subscribers, and %.2f%% with them", without, with); with > without+0.5 {
		t.Error("that is too much")
	}
}
