package clustertest

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// rawClient avoids client libraries, which would resubscribe or retry automatically.
type rawClient struct {
	nc net.Conn
	r  *bufio.Reader
}

func newRawClient(t *testing.T, n *Node) *rawClient {
	t.Helper()
	nc, err := net.Dial("tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &rawClient{nc, bufio.NewReader(nc)}
}

// next returns the lines of the next reply or message.
func (c *rawClient) next() ([]string, error) {
	c.nc.SetReadDeadline(time.Now().Add(readyTimeout))
	raw, err := oracle.ReadReply(c.r, nil)
	return strings.Split(strings.TrimSuffix(string(raw), "\r\n"), "\r\n"), err
}

// subscribe sends a command such as SUBSCRIBE, and reads the confirmations.
func (c *rawClient) subscribe(t *testing.T, command string, names ...string) {
	t.Helper()
	c.nc.Write([]byte(bulks(append([]string{command}, names...))))
	for _, name := range names {
		if lines, err := c.next(); err != nil || len(lines) != 6 || lines[4] != name {
			t.Fatalf("%s %s: %q, %v", command, name, lines, err)
		}
	}
}

// broadcast is a set of publishers of numbered messages, and subscribers that verify them.
type broadcast struct {
	t         *testing.T
	channels  []string
	senders   []*sender
	receivers []*receiver
	ending    atomic.Bool
	sending   sync.WaitGroup
}

type sender struct {
	answered atomic.Int64 // acknowledged messages
	mayDie   bool         // its node will be killed
}

type receiver struct {
	sync.Mutex
	last   map[int]int64       // highest message number by publisher
	lastIn map[string]int64    // the same, by publisher and channel
	orders map[string][]string // messages in arrival order, by channel
	wrong  string              // first violation
}

func newBroadcast(t *testing.T) *broadcast {
	b := &broadcast{t: t}
	for i := range 48 {
		b.channels = append(b.channels, "chat:"+strconv.Itoa(i))
	}
	t.Cleanup(b.stop)
	return b
}

// addSubscribers adds a channel subscriber and a pattern subscriber on n. Set gaps if n will be declared down: they may
// then miss messages, and order holds only within a channel.
func (b *broadcast) addSubscribers(n *Node, gaps bool) {
	for command, names := range map[string][]string{"SUBSCRIBE": b.channels, "PSUBSCRIBE": {"chat:*"}} {
		c, h := newRawClient(b.t, n), &receiver{last: map[int]int64{}, lastIn: map[string]int64{}, orders: map[string][]string{}}
		c.subscribe(b.t, command, names...)
		b.receivers = append(b.receivers, h)
		go func() {
			for {
				lines, err := c.next()
				if err != nil {
					return
				}
				h.record(lines[len(lines)-3], lines[len(lines)-1], gaps)
			}
		}()
	}
}

func (r *receiver) record(channel, body string, gaps bool) {
	r.Lock()
	defer r.Unlock()
	var from int
	var number int64
	fmt.Sscan(body, &from, &number)
	line := fmt.Sprint(from, channel)
	if r.wrong == "" && (number <= r.lastIn[line] || number != r.last[from]+1 && !gaps) {
		r.wrong = fmt.Sprintf("message %d of publisher %d came in %s after its message %d", number, from, channel, r.last[from])
	}
	r.last[from], r.lastIn[line], r.orders[channel] = max(number, r.last[from]), number, append(r.orders[channel], body)
}

// addPublisher adds a publisher on n, which sends pipelines to random channels.
func (b *broadcast) addPublisher(n *Node, mayDie bool) {
	c, s, id := newRawClient(b.t, n), &sender{mayDie: mayDie}, len(b.senders)
	b.senders = append(b.senders, s)
	rng := rand.New(rand.NewPCG(testenv.Seed(b.t), uint64(id)))
	pace := 10 * time.Millisecond
	if measured() {
		pace = time.Millisecond
	}
	b.sending.Go(func() {
		for !b.ending.Load() {
			var raw []byte
			count, channel := 1+rng.Int64N(16), ""
			if rng.IntN(8) == 0 {
				count = 100 // enough for a batch, even on loopback
			}
			for i := range count {
				if i == 0 || rng.IntN(2) == 0 {
					channel = b.channels[rng.IntN(len(b.channels))]
				}
				raw = appendCommand(raw, []string{"PUBLISH", channel, fmt.Sprint(id, s.answered.Load()+1+i)})
			}
			c.nc.Write(raw)
			for range count {
				lines, err := c.next()
				if err != nil && mayDie {
					return
				}
				if err != nil || !strings.HasPrefix(lines[0], ":") {
					b.t.Errorf("PUBLISH at %s: %q, %v", n.Addr(), lines, err)
					return
				}
				s.answered.Add(1)
			}
			time.Sleep(pace) // leave CPU time for the nodes
		}
	})
}

func (b *broadcast) awaitProgress() {
	b.t.Helper()
	for _, s := range b.senders {
		want := s.answered.Load() + 100
		Eventually(b.t, readyTimeout, "messages to be published", func() bool { return s.mayDie || s.answered.Load() >= want || b.t.Failed() })
	}
}

func (b *broadcast) stop() {
	b.ending.Store(true)
	b.sending.Wait()
}

// check stops the publishers, and verifies that every acknowledged message arrived once, in each publisher's order.
// With oneOrder, all subscribers of a channel must also agree on a total order.
func (b *broadcast) check(oneOrder bool) {
	b.t.Helper()
	b.awaitProgress()
	b.stop()
	for i, h := range b.receivers {
		Eventually(b.t, readyTimeout, "the last messages to come", func() bool {
			h.Lock()
			defer h.Unlock()
			if h.wrong != "" {
				b.t.Fatalf("subscriber %d: %s", i, h.wrong)
			}
			for id, s := range b.senders {
				if h.last[id] < s.answered.Load() {
					return false
				}
			}
			return true
		})
		for _, channel := range b.channels {
			if oneOrder && !slices.Equal(h.orders[channel], b.receivers[0].orders[channel]) {
				b.t.Fatalf("subscribers 0 and %d have different orders in %s", i, channel)
			}
		}
	}
	b.t.Logf("%d subscribers have got %d messages of the first of %d publishers", len(b.receivers), b.senders[0].answered.Load(), len(b.senders))
}

// broadcastExcept starts a broadcast with clients on all nodes but one.
func broadcastExcept(t *testing.T, c *Cluster, but *Node) *broadcast {
	b, nodes := newBroadcast(t), slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == but })
	for _, n := range nodes {
		b.addSubscribers(n, false)
	}
	for _, n := range nodes {
		b.addPublisher(n, false)
	}
	b.awaitProgress()
	return b
}

// awaitSubscribers waits until PUBSUB NUMSUB returns want on each of nodes.
func awaitSubscribers(t *testing.T, nodes []*Node, channel string, want int64) {
	t.Helper()
	for _, n := range nodes {
		cl := n.Client()
		Eventually(t, readyTimeout, fmt.Sprint(want, " subscribers of ", channel), func() bool {
			counts, err := cl.PubSubNumSub(t.Context(), channel).Result()
			return err == nil && counts[channel] == want
		})
	}
}

// During a rolling restart, clients of the other nodes lose and reorder no messages.
func TestMessagesInRollingRestart(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	c.WaitBalanced()
	for i, n := range c.Nodes[:testenv.Iterations(3, 2)] {
		t.Run(fmt.Sprint("node ", i), func(t *testing.T) {
			b := broadcastExcept(t, c, n)
			n.Stop()
			b.awaitProgress()
			n.Start()
			c.WaitBalanced()
			b.check(true)
		})
	}
}

// Messages stay complete and ordered while a node joins, is rebalanced, drained and removed.
func TestMessagesWhileSlotsMove(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--threads", "4"}})
	fillKeys(t, c.Nodes[0])
	b := broadcastExcept(t, c, nil)
	added := c.Add()
	c.WaitHealthy()
	for _, args := range [][]string{{"rebalance", "--wait"}, {"drain", added.Addr()}, {"remove", added.Addr()}} {
		if out, err := cachectl(t, c.Nodes[0], args...); err != nil {
			t.Fatalf("%s: %v: %s", args, err, out)
		}
		b.awaitProgress()
	}
	b.check(true)
}

// Messages stay complete and ordered when several loops write to one encrypted connection, and when a change of the
// bus's policy closes the plaintext connections.
func TestMessagesOverTLS(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: append(testenv.NewCerts(t).Flags(), "--threads", "4")})
	c.WaitBalanced()
	b := broadcastExcept(t, c, nil)
	for _, mode := range []string{"optional", "yes"} {
		for _, n := range c.Nodes {
			mustDo(t, n.Client(), "config", "set", "tls-cluster", mode)
		}
		b.awaitProgress()
	}
	b.check(true)
}

// When a node dies or hangs, messages from other nodes' clients are retried without duplicates. A dead node's
// publishers lose only unacknowledged messages. A hung node's subscribers resume with it.
func TestMessagesInFailover(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	t.Run("killed", func(t *testing.T) {
		victim := c.Nodes[1]
		b := broadcastExcept(t, c, victim)
		b.addPublisher(victim, true)
		b.awaitProgress()
		victim.Kill()
		b.awaitProgress()
		victim.Start()
		c.WaitBalanced()
		b.check(false)
	})
	t.Run("hung", func(t *testing.T) {
		victim := c.Nodes[2]
		b := broadcastExcept(t, c, victim)
		b.addSubscribers(victim, true)
		victim.Signal(syscall.SIGSTOP)
		awaitSubscribers(t, c.Nodes[:2], b.channels[0], 2)
		b.awaitProgress()
		victim.Signal(syscall.SIGCONT)
		c.WaitBalanced()
		awaitSubscribers(t, c.Nodes, b.channels[0], 3)
		b.check(false)
	})
}
