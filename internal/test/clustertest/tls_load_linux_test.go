package clustertest

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	stalledHandshakes   = 2000
	handshakesPerSecond = 200
)

// tlsTarget is the TLS port of a server that a test has started.
type tlsTarget struct {
	addr   string
	config *tls.Config
}

// newTLSTarget reserves a port for mutual TLS, and returns the flags that make a server listen on it.
func newTLSTarget(t testing.TB) (tlsTarget, []string) {
	certs, port := testenv.NewCerts(t), strconv.Itoa(testenv.FreePort(t))
	return tlsTarget{"127.0.0.1:" + port, certs.Client()}, append(certs.Flags(), "--tls-port", port)
}

func expectNoFailover(t testing.TB, c *Cluster) {
	t.Helper()
	c.WaitHealthy()
	for _, n := range c.Nodes {
		if strings.Contains(n.Log(), "failover: replicas promoted") {
			t.Errorf("the node at %s logged a failover", n.Addr())
		}
	}
}

func (s tlsTarget) dial() (net.Conn, error) {
	return tls.DialWithDialer(&net.Dialer{Timeout: replyTimeout}, "tcp", s.addr, s.config)
}

// startWithTLSPort starts a cluster whose first node also has a TLS port.
func startWithTLSPort(t testing.TB, nodes int, args ...string) (*Cluster, tlsTarget) {
	t.Helper()
	target, flags := newTLSTarget(t)
	c := &Cluster{t: t, args: args}
	c.Add(flags...)
	for range nodes - 1 {
		c.Add()
	}
	c.WaitBalanced()
	return c, target
}

// expectExchange sends requests, if any, and compares the next input with replies.
func expectExchange(nc net.Conn, requests, replies string) error {
	nc.SetDeadline(time.Now().Add(replyTimeout))
	if _, err := io.WriteString(nc, requests); err != nil {
		return err
	}
	got := make([]byte, len(replies))
	for at := 0; at < len(got); {
		n, err := nc.Read(got[at:])
		if string(got[at:at+n]) != replies[at:at+n] || n == 0 {
			return fmt.Errorf("at offset %d: got %.100q, %v; want %.100q", at, got[at:at+n], err, replies[at:])
		}
		at += n
	}
	return nil
}

// handshakeLoad keeps connections stalled, and runs handshakesPerSecond full handshakes.
type handshakeLoad struct {
	completed atomic.Int64
	stop      func()
}

// startHandshakeLoad returns once all stalled connections are open. They send none, half or all of a ClientHello.
func startHandshakeLoad(t testing.TB, target tlsTarget, stalled int) *handshakeLoad {
	t.Helper()
	raiseFileLimit(t, 2*uint64(stalled))
	a, b := net.Pipe()
	go tls.Client(b, &tls.Config{ServerName: "localhost"}).Handshake()
	hello := make([]byte, 16<<10)
	n, _ := a.Read(hello)
	a.Close()

	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	load := &handshakeLoad{stop: func() { cancel(); wg.Wait() }}
	t.Cleanup(load.stop)
	// Stalled connections open one at a time, also after the server's timeout. Hundreds of ClientHellos at once would
	// queue for the CPU ahead of new clients, on a busy machine for longer than a handshake may take.
	var opening sync.Mutex
	stall := func(halves int) (nc net.Conn, err error) {
		opening.Lock()
		defer opening.Unlock()
		if nc, err = new(net.Dialer).DialContext(ctx, "tcp", target.addr); err != nil {
			return nil, err
		}
		nc.(*net.TCPConn).SetLinger(0) // leaves no port in TIME_WAIT
		context.AfterFunc(ctx, func() { nc.Close() })
		if nc.Write(hello[:n*halves/2]); halves == 2 {
			nc.Read(make([]byte, 1)) // the server has done its computation
		}
		return nc, nil
	}
	for i := range stalled {
		open := make(chan struct{})
		wg.Go(func() {
			opened := sync.OnceFunc(func() { close(open) })
			defer opened()
			for ctx.Err() == nil { // reconnects after the server's timeout
				nc, err := stall(i % 3)
				if err != nil {
					if ctx.Err() == nil {
						t.Error(err)
					}
					return
				}
				opened()
				io.Copy(io.Discard, nc)
				nc.Close()
			}
		})
		<-open
	}
	var started atomic.Int64
	began := time.Now()
	for range 32 {
		wg.Go(func() {
			for ctx.Err() == nil {
				<-time.After(time.Duration(started.Add(1))*time.Second/handshakesPerSecond - time.Since(began))
				nc, err := target.dial()
				if err == nil {
					err = expectExchange(nc, "PING\r\n", "+PONG\r\n")
					nc.Close()
				}
				if err != nil {
					t.Errorf("a new client is not served: %v", err)
					return
				}
				load.completed.Add(1)
			}
		})
	}
	return load
}

// TestTLSHandshakeLoad checks that stalled and frequent handshakes cause no failover, and that both established and new
// clients are served. BenchmarkSecurity measures the throughput.
func TestTLSHandshakeLoad(t *testing.T) {
	parallel(t)
	c, target := startWithTLSPort(t, 3)
	nc, err := target.dial()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	memory := rss(t, c.Nodes[0].PID())
	load, writes := startHandshakeLoad(t, target, testenv.Iterations(stalledHandshakes, 300)), 0
	Eventually(t, readyTimeout, "handshakes for longer than the node timeout", func() bool {
		writes++
		if err := expectExchange(nc, "INCR k"+strconv.Itoa(writes)+"\r\n", ":1\r\n"); err != nil {
			t.Fatal(err)
		}
		return load.completed.Load() >= 6*handshakesPerSecond || t.Failed()
	})
	t.Logf("the node grew by %d KB", (rss(t, c.Nodes[0].PID())-memory)>>10)
	expectNoFailover(t, c)
}

// TestTLSHandshakesLeaveDescriptors checks that stalled handshakes cannot use up a low open file limit.
func TestTLSHandshakesLeaveDescriptors(t *testing.T) {
	parallel(t)
	target, flags := newTLSTarget(t)
	n := NewNode(t, flags...)
	n.launch = []string{"sh", "-c", `ulimit -n 300 && exec "$@"`, "sh"}
	n.Start()
	(&Cluster{t: t, Nodes: []*Node{n}}).WaitReady()
	for range 600 {
		nc, err := net.Dial("tcp", target.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
	}
	nc, err := target.dial()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := expectExchange(nc, "PING\r\n", "+PONG\r\n"); err != nil || strings.Contains(n.Log(), "too many open files") {
		t.Errorf("the node ran out of descriptors: %v", err)
	}
}

// TestTLSSlowReader has a reply that waits for a replica, zero-copy values and a full socket meet on one connection.
// Then it checks that the output limit applies to a client that never reads.
func TestTLSSlowReader(t *testing.T) {
	parallel(t)
	c, target := startWithTLSPort(t, 2)
	key, admin := keyOnPrimary(t, c, c.Nodes[0]), c.Nodes[0].Client()
	value := strings.Repeat("0123456789", 300_000)
	mustDo(t, admin, "set", key, value)
	nc, err := target.dial()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	// Linux may otherwise grow the buffer to 32 MB, which holds all replies.
	if err := nc.(*tls.Conn).NetConn().(*net.TCPConn).SetReadBuffer(256 << 10); err != nil {
		t.Fatal(err)
	}
	exchange := func(requests, replies string) {
		t.Helper()
		if err := expectExchange(nc, requests, replies); err != nil {
			t.Fatal(err)
		}
	}
	get, bulk := "GET "+key+"\r\n", fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
	c.Nodes[1].Signal(syscall.SIGSTOP)
	exchange(get+"INCR {"+key+"}n\r\n"+strings.Repeat(get, 6)+"DEL "+key+"\r\n", bulk)
	nc.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if n, _ := nc.Read(make([]byte, 1)); n > 0 {
		t.Fatal("a write was answered before its replica had it")
	}
	c.Nodes[1].Signal(syscall.SIGCONT)
	exchange("", ":1\r\n")
	Eventually(t, readyTimeout, "a backlog", func() bool { return strings.Contains(mustDo(t, admin, "client", "list").(string), "events=rw") })
	exchange("", strings.Repeat(bulk, 6)+":1\r\n")

	mustDo(t, admin, "config", "set", "client-output-buffer-limit", "pubsub 4mb 0 0")
	exchange("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
	Eventually(t, readyTimeout, "the subscriber to be disconnected", func() bool { return mustDo(t, admin, "publish", "c", value) == int64(0) })
}
