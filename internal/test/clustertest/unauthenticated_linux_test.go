package clustertest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	floodMaxMemory   = 100 << 20        // maximum growth of the node, in bytes
	floodMaxSlowdown = 2                // maximum factor on the p99 latency of other clients
	floodPace        = time.Millisecond // interval between connection attempts
)

// connFlood is a set of unauthenticated connections that send arbitrary input, and reconnect when closed.
type connFlood struct {
	addr string
	size int
	stop chan struct{}
	wg   sync.WaitGroup

	mu       sync.Mutex // guards what follows
	conns    map[int]net.Conn
	next     time.Time // time of the next connection attempt
	connects int       // total connections made
}

// crowdEnv passes the node's address and the number of connections to the child process.
const crowdEnv = "RINGCACHE_TEST_CROWD"

// TestConnFloodChild is the child process of startConnFlood. In the parent, its goroutines would distort the measured
// latencies.
func TestConnFloodChild(t *testing.T) {
	addr, count, ok := strings.Cut(os.Getenv(crowdEnv), " ")
	if !ok {
		return // not running as the child
	}
	n, err := strconv.Atoi(count)
	if err != nil {
		t.Fatal(err)
	}
	c := &connFlood{addr: addr, size: n, stop: make(chan struct{}), conns: map[int]net.Conn{}}
	for i := range n {
		c.wg.Go(func() { c.runClient(i) })
	}
	Eventually(t, readyTimeout, "the crowd to be there", c.established)
	fmt.Println("there")
	io.Copy(io.Discard, os.Stdin)
	c.close()
}

// startConnFlood runs a flood against n until the test ends. In `make soak` it runs at idle priority, as if it were on
// other machines.
func startConnFlood(t *testing.T, n *Node, connections int) {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := testenv.Command(exe, "-test.run=^TestConnFloodChild$")
	if testenv.Soak() {
		cmd = testenv.Command("chrt", "--idle", "0", exe, "-test.run=^TestConnFloodChild$")
	}
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d", crowdEnv, n.Addr(), connections))
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); cmd.Wait() })
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "there\n" {
		t.Fatalf("the crowd does not come: %q, %v", line, err)
	}
}

// established reports whether the flood has connected, and most connections are open. The node soon closes about 40%.
func (c *connFlood) established() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connects >= c.size && len(c.conns) > c.size*4/7
}

func (c *connFlood) close() {
	close(c.stop)
	c.mu.Lock()
	for _, nc := range c.conns {
		nc.Close()
	}
	c.mu.Unlock()
	c.wg.Wait()
}

// nextDelay paces all connection attempts, including reconnects.
func (c *connFlood) nextDelay() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.next = c.next.Add(floodPace); c.next.Before(now) {
		c.next = now
	}
	return c.next.Sub(now)
}

func (c *connFlood) runClient(i int) {
	for {
		select {
		case <-c.stop:
			return
		case <-time.After(c.nextDelay()):
		}
		if nc, err := net.Dial("tcp", c.addr); err == nil {
			if !c.enter(i, nc) {
				return
			}
			crowdBehaviors[i%len(crowdBehaviors)](nc, bufio.NewReaderSize(nc, 64))
			c.mu.Lock()
			delete(c.conns, i)
			c.mu.Unlock()
			nc.Close()
		}
	}
}

func (c *connFlood) enter(i int, nc net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.stop:
		nc.Close()
		return false
	default:
		c.conns[i] = nc
		c.connects++
		return true
	}
}

var (
	manyShort      = []byte(strings.Repeat("x\r\n", 4000))
	largeLogin     = []byte("*10\r\n" + strings.Repeat("$16384\r\n"+strings.Repeat("p", 16384)+"\r\n", 9) + "$16384\r\np")
	halfLogin      = []byte("*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$100\r\nsecr")
	silence        = func(nc net.Conn, _ *bufio.Reader) { io.Copy(io.Discard, nc) }
	crowdBehaviors = []func(net.Conn, *bufio.Reader){
		silence,
		func(nc net.Conn, _ *bufio.Reader) { // never reads
			for err := error(nil); err == nil; _, err = nc.Write(manyShort) {
			}
		},
		sendRepeatedly("GET k\r\n"), sendRepeatedly("AUTH wrong\r\n"), sendRepeatedly("RESET\r\n"), sendRepeatedly("HELLO 3\r\n"),
		sendOnce(halfLogin), sendOnce(largeLogin), sendOnce([]byte("*99\r\n")), sendOnce([]byte("POST / HTTP/1.1\r\nHost: here\r\n\r\nFLUSHALL\r\n")),
	}
)

// sendRepeatedly repeats a request and reads each reply.
func sendRepeatedly(request string) func(net.Conn, *bufio.Reader) {
	return func(nc net.Conn, rd *bufio.Reader) {
		for {
			if _, err := io.WriteString(nc, request); err != nil {
				return
			}
			if _, err := rd.ReadSlice('\n'); err != nil {
				return
			}
		}
	}
}

// sendOnce sends data and waits for the connection to close.
func sendOnce(what []byte) func(net.Conn, *bufio.Reader) {
	return func(nc net.Conn, rd *bufio.Reader) {
		nc.Write(what)
		silence(nc, rd)
	}
}

// latencySamples is the number of p99 samples, whose median filters out machine noise.
const latencySamples = 5

// medianP99 measures the p99 latency of authenticated clients.
func medianP99(t *testing.T, n *Node, look time.Duration) time.Duration {
	t.Helper()
	var waits []time.Duration
	for range latencySamples {
		waits = append(waits, measureP99(t, n, look/latencySamples))
	}
	slices.Sort(waits)
	return waits[latencySamples/2]
}

func measureP99(t *testing.T, n *Node, look time.Duration) time.Duration {
	t.Helper()
	const clients, pace = 8, time.Millisecond
	var mu sync.Mutex // guards all
	var all []time.Duration
	var wg sync.WaitGroup
	end := time.Now().Add(look)
	for i := range clients {
		wg.Go(func() {
			w, err := dialLoadConn(n.Addr(), replyTimeout)
			if err != nil {
				t.Error(err)
				return
			}
			defer w.close()
			if r, err := w.do(replyTimeout, "AUTH", "secret"); err != nil || r.text != "OK" {
				t.Errorf("AUTH: %v, %v", r, err)
				return
			}
			var mine []time.Duration
			tick := time.NewTicker(pace)
			defer tick.Stop()
			for now := range tick.C {
				if now.After(end) && len(mine) > 0 { // on a busy machine, logging in may have taken all of the time
					break
				}
				began := time.Now()
				if r, err := w.do(replyTimeout, "SET", "waits:"+strconv.Itoa(i), "v"); err != nil || r.text != "OK" {
					t.Errorf("SET: %v, %v", r, err)
					return
				}
				mine = append(mine, time.Since(began))
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, mine...)
		})
	}
	wg.Wait()
	if len(all) == 0 {
		t.Fatal("no client was served")
	}
	slices.Sort(all)
	t.Logf("%d requests, waits: half %v, 99%% %v, 99.9%% %v", len(all), all[len(all)/2], all[len(all)*99/100], all[len(all)*999/1000])
	return all[len(all)*99/100]
}

// Unauthenticated connections beyond the client limit must not lock out other clients or nodes, or use much memory.
func TestUnauthenticatedFlood(t *testing.T) {
	parallel(t)
	c := startWithFileLimit(t, 700)
	measureUnderFlood(t, c, 400, time.Second/2)
}

// This is TestUnauthenticatedFlood at full scale, with a latency limit.
func TestUnauthenticatedFloodAtScale(t *testing.T) {
	testenv.Timed(t, "it measures waits")
	raiseFileLimit(t, 19_000)
	const all, files, look = 17_500, 20_000, 15 * time.Second // keeps about ten thousand connected
	c := startWithFileLimit(t, files, "--maxclients", strconv.Itoa(all))
	before := medianP99(t, c.Nodes[0], look)
	if among := measureUnderFlood(t, c, all, look); among > floodMaxSlowdown*before {
		t.Errorf("clients wait for %v during the flood, and %v without", among, before)
	}
}

// startWithFileLimit starts two password-protected nodes, the first with the given open-file limit.
func startWithFileLimit(t *testing.T, files int, args ...string) *Cluster {
	t.Helper()
	n := NewNode(t, append(args, "--requirepass", "secret")...)
	n.launch = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, files), "sh"}
	c := &Cluster{t: t, args: n.args, Nodes: []*Node{n}}
	n.Start()
	c.Add()
	c.WaitBalanced()
	return c
}

// measureUnderFlood starts a flood on the first node, then adds a third node. It returns other clients' p99 latency.
func measureUnderFlood(t *testing.T, c *Cluster, connections int, look time.Duration) time.Duration {
	t.Helper()
	n := c.Nodes[0]
	memory := rss(t, n.PID())
	startConnFlood(t, n, connections)
	waits := medianP99(t, n, look)
	c.Add()
	c.WaitReady()
	grown := rss(t, n.PID()) - memory
	t.Logf("%d unauthenticated clients take %d KB", connections, grown>>10)
	if grown > floodMaxMemory {
		t.Errorf("%d unauthenticated clients take %d bytes, more than %d", connections, grown, floodMaxMemory)
	}
	return waits
}
