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

	"github.com/ringcache/ringcache/internal/testenv"
)

// What strangers may cost.
const (
	strangersMemory = 100 << 20        // bytes that a node may grow by
	strangersDelay  = 2                // how many times as long a client may wait, at the 99th percentile
	strangersPace   = time.Millisecond // between one that comes, or comes again, and the next
)

// crowd are connections to a node with a password that never log in, and send whatever a client may send. Whoever is closed comes again.
type crowd struct {
	addr string
	size int
	stop chan struct{}
	wg   sync.WaitGroup

	mu    sync.Mutex // guards what follows
	conns map[int]net.Conn
	next  time.Time // when one may come
	came  int       // how often one did
}

// crowdEnv tells a process of this test's to be a crowd: its node's address, and how many.
const crowdEnv = "RINGCACHE_TEST_CROWD"

// TestCrowd is the crowd of the tests below, in a process of its own, as others would measure how long they wait for its goroutines.
func TestCrowd(t *testing.T) {
	addr, count, ok := strings.Cut(os.Getenv(crowdEnv), " ")
	if !ok {
		return // it is a part of others
	}
	n, err := strconv.Atoi(count)
	if err != nil {
		t.Fatal(err)
	}
	c := &crowd{addr: addr, size: n, stop: make(chan struct{}), conns: map[int]net.Conn{}}
	for i := range n {
		c.wg.Go(func() { c.stranger(i) })
	}
	Eventually(t, readyTimeout, "the crowd to be there", c.there)
	fmt.Println("there")
	io.Copy(io.Discard, os.Stdin)
	c.disperse()
}

// gather sends a crowd of clients to a node, which stays until the test ends. If waits are measured, the crowd runs only
// with processor time that others leave, as if it were on other machines.
func gather(t *testing.T, n *Node, strangers int) {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := testenv.Command(exe, "-test.run=^TestCrowd$")
	if testenv.Soak() {
		cmd = testenv.Command("chrt", "--idle", "0", exe, "-test.run=^TestCrowd$")
	}
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d", crowdEnv, n.Addr(), strangers))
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

// there reports whether as many have come as there are, and most have stayed: two of five kinds are soon closed.
func (c *crowd) there() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.came >= c.size && len(c.conns) > c.size*4/7
}

func (c *crowd) disperse() {
	close(c.stop)
	c.mu.Lock()
	for _, nc := range c.conns {
		nc.Close()
	}
	c.mu.Unlock()
	c.wg.Wait()
}

// turn is how long a stranger has to wait before it comes: they come at a steady pace, also those that a node has closed at once.
func (c *crowd) turn() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.next = c.next.Add(strangersPace); c.next.Before(now) {
		c.next = now
	}
	return c.next.Sub(now)
}

func (c *crowd) stranger(i int) {
	for {
		select {
		case <-c.stop:
			return
		case <-time.After(c.turn()):
		}
		if nc, err := net.Dial("tcp", c.addr); err == nil {
			if !c.enter(i, nc) {
				return
			}
			strangeWays[i%len(strangeWays)](nc, bufio.NewReaderSize(nc, 64))
			c.mu.Lock()
			delete(c.conns, i)
			c.mu.Unlock()
			nc.Close()
		}
	}
}

func (c *crowd) enter(i int, nc net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.stop:
		nc.Close()
		return false
	default:
		c.conns[i] = nc
		c.came++
		return true
	}
}

var (
	manyShort   = []byte(strings.Repeat("x\r\n", 4000))
	largeLogin  = []byte("*10\r\n" + strings.Repeat("$16384\r\n"+strings.Repeat("p", 16384)+"\r\n", 9) + "$16384\r\np")
	halfLogin   = []byte("*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$100\r\nsecr")
	silence     = func(nc net.Conn, _ *bufio.Reader) { io.Copy(io.Discard, nc) }
	strangeWays = []func(net.Conn, *bufio.Reader){
		silence,
		func(nc net.Conn, _ *bufio.Reader) { // reads nothing
			for err := error(nil); err == nil; _, err = nc.Write(manyShort) {
			}
		},
		asking("GET k\r\n"), asking("AUTH wrong\r\n"), asking("RESET\r\n"), asking("HELLO 3\r\n"),
		saying(halfLogin), saying(largeLogin), saying([]byte("*99\r\n")), saying([]byte("POST / HTTP/1.1\r\nHost: here\r\n\r\nFLUSHALL\r\n")),
	}
)

// asking sends a request again and again, and reads each reply.
func asking(request string) func(net.Conn, *bufio.Reader) {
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

// saying sends something once, and waits for the end.
func saying(what []byte) func(net.Conn, *bufio.Reader) {
	return func(nc net.Conn, rd *bufio.Reader) {
		nc.Write(what)
		silence(nc, rd)
	}
}

// patienceLooks is how many times patience looks. The middle one counts, as machines have other things to do now and then.
const patienceLooks = 5

// patience has some clients that have logged in work for a while, and returns how long they waited at the 99th percentile.
func patience(t *testing.T, n *Node, look time.Duration) time.Duration {
	t.Helper()
	var waits []time.Duration
	for range patienceLooks {
		waits = append(waits, waitsOf(t, n, look/patienceLooks))
	}
	slices.Sort(waits)
	return waits[patienceLooks/2]
}

func waitsOf(t *testing.T, n *Node, look time.Duration) time.Duration {
	t.Helper()
	const clients, pace = 8, time.Millisecond
	var mu sync.Mutex // guards all
	var all []time.Duration
	var wg sync.WaitGroup
	end := time.Now().Add(look)
	for i := range clients {
		wg.Go(func() {
			w, err := dialWire(n.Addr(), replyTimeout)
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

// TestStrangers: clients without the password come in larger numbers than there may be connections. They must keep out
// neither clients that have the password nor other nodes, and must take little memory.
func TestStrangers(t *testing.T) {
	inCheck(t)
	beside(t)
	plainly(t)
	c := honest(t, 700)
	amongStrangers(t, c, 400, time.Second/2)
}

// TestTenThousandStrangers is TestStrangers at length, and holds what other clients wait against the clock.
func TestTenThousandStrangers(t *testing.T) {
	atLength(t, "it measures waits")
	raiseFileLimit(t, 19_000)
	const all, files, look = 17_500, 20_000, 15 * time.Second // so that ten thousand are there at any time
	c := honest(t, files, "--maxclients", strconv.Itoa(all))
	before := patience(t, c.Nodes[0], look)
	if among := amongStrangers(t, c, all, look); among > strangersDelay*before {
		t.Errorf("clients wait for %v beside strangers, and %v without", among, before)
	}
}

// honest are two nodes with a password, of which the first may open so many files.
func honest(t *testing.T, files int, args ...string) *Cluster {
	t.Helper()
	n := NewNode(t, append(args, "--requirepass", "secret")...)
	n.launch = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, files), "sh"}
	c := &Cluster{t: t, args: n.args, Nodes: []*Node{n}}
	n.Start()
	c.Add()
	c.WaitEven()
	return c
}

// amongStrangers has a crowd come to the first node, and then a third node. It returns for how long other clients wait meanwhile.
func amongStrangers(t *testing.T, c *Cluster, strangers int, look time.Duration) time.Duration {
	t.Helper()
	n := c.Nodes[0]
	memory := rss(t, n.PID())
	gather(t, n, strangers)
	waits := patience(t, n, look)
	c.Add()
	c.WaitReady()
	grown := rss(t, n.PID()) - memory
	t.Logf("%d strangers take %d KB", strangers, grown>>10)
	if grown > strangersMemory {
		t.Errorf("%d strangers take %d bytes, more than %d", strangers, grown, strangersMemory)
	}
	return waits
}
