package sentinel

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/resp"
)

const askAddr = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"

func virtual(t *testing.T, name string, test func(*testing.T, *Server, *fakeCluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, f := start(t, "")
			test(t, s, f)
		})
	})
}

// takes checks how long a command waits, in virtual time.
func (c *testClient) takes(want time.Duration, line, reply string) {
	c.t.Helper()
	began := time.Now()
	if c.want(line, reply); (time.Since(began) - want).Abs() > 2*probeRetry {
		c.t.Fatalf("%s took %v, want %v", line, time.Since(began), want)
	}
}

func TestLookups(t *testing.T) {
	virtual(t, "ports", func(t *testing.T, s *Server, _ *fakeCluster) {
		connect(t, s, false).takes(0, askAddr, "*2 host-b 7001")
		c := connect(t, s, true)
		c.want(askAddr, "*2 host-b 7101")
		c.want("SENTINEL SENTINELS mymaster", "ip host-c port 26102")
		c.want("SENTINEL FAILOVER mymaster", "-ERR SENTINEL FAILOVER is not supported")
	})
	virtual(t, "failover", func(t *testing.T, s *Server, f *fakeCluster) {
		f.unreachable.Store(new("b"))
		time.AfterFunc(time.Second, func() { f.set("c", "b"); s.Refresh() })
		c := connect(t, s, false)
		c.takes(time.Second, askAddr, "host-c 7002")
		c.want("SENTINEL SENTINELS mymaster", "runid b flags s_down,sentinel,disconnected")
	})
	virtual(t, "own shutdown", func(t *testing.T, s *Server, f *fakeCluster) {
		f.set("a", "")
		f.unreachable.Store(new("a"))
		time.AfterFunc(time.Second, func() { f.set("c", "a"); s.cancel() })
		connect(t, s, false).takes(time.Second, askAddr, "host-c 7002")
	})
	virtual(t, "bad link", func(t *testing.T, s *Server, f *fakeCluster) {
		f.unreachable.Store(new("b"))
		var lookups sync.WaitGroup
		for range 100 {
			lookups.Go(func() { s.lookup(0) })
		}
		c := connect(t, s, false)
		c.takes(3*time.Second, askAddr, "host-b")
		c.takes(0, askAddr, "host-b")
		if lookups.Wait(); f.probes.Load() > int64(4*time.Second/probeRetry) {
			t.Errorf("lookups do not share probes: %d", f.probes.Load())
		}
	})
	virtual(t, "election", func(t *testing.T, s *Server, f *fakeCluster) {
		f.leaseEnded.Store(new(time.Now()))
		time.AfterFunc(time.Second, func() { f.leaseEnded.Store(nil); s.Refresh() })
		connect(t, s, false).takes(time.Second, "SENTINEL MASTERS", "ip host-b")
	})
	virtual(t, "unassigned", func(t *testing.T, s *Server, f *fakeCluster) {
		subscriber := connect(t, s, false)
		subscriber.want("SUBSCRIBE +switch-master", ":1")
		synctest.Wait()
		f.set("a", "")
		f.Topology().Provisional = true
		s.Refresh()
		time.AfterFunc(time.Second, func() { f.set("c", "b"); s.Refresh() })
		connect(t, s, false).takes(time.Second, askAddr, "host-c 7002")
		subscriber.expect("mymaster host-b 7001 host-c 7002")
	})
	virtual(t, "minority", func(t *testing.T, s *Server, f *fakeCluster) {
		f.leaseEnded.Store(new(time.Now()))
		c := connect(t, s, false)
		c.takes(3*time.Second, askAddr, "*-1")
		c.takes(0, "SENTINEL MASTERS", "*0")
		c.want("SENTINEL CKQUORUM mymaster", "-NOQUORUM")
	})
}

func TestClientsLeaveANodeWithoutQuorum(t *testing.T) {
	virtual(t, "once for each long outage", func(t *testing.T, s *Server, f *fakeCluster) {
		for _, step := range []struct {
			outage time.Duration
			total  int64
		}{{3 * time.Second, 0}, {time.Minute, 1}, {3 * time.Second, 1}, {5 * time.Second, 2}} {
			f.leaseEnded.Store(new(time.Now()))
			<-time.After(step.outage)
			f.leaseEnded.Store(nil)
			s.Refresh()
			if synctest.Wait(); f.disconnects.Load() != step.total {
				t.Fatalf("%d disconnects after an outage of %v, want %d", f.disconnects.Load(), step.outage, step.total)
			}
		}
	})
}

func TestEvents(t *testing.T) {
	virtual(t, "failure and return", func(t *testing.T, s *Server, f *fakeCluster) {
		plain, secure := connect(t, s, false), connect(t, s, true)
		plain.want("PSUBSCRIBE *", ":1")
		secure.want("HELLO 3", "%6")
		secure.want("SUBSCRIBE +switch-master", ":1")
		f.set("c", "b")
		s.Refresh()
		plain.expect("*4 pmessage * +switch-master mymaster host-b 7001 host-c 7002")
		plain.expect("*4 pmessage * +sdown master mymaster host-b 7001")
		secure.expect(">3 message +switch-master mymaster host-b 7101 host-c 7102")
		f.set("c", "")
		s.Refresh()
		plain.expect("+sentinel sentinel b host-b 26001 @ mymaster host-c 7002")
		secure.want("PING", "+PONG")
	})
	virtual(t, "other bucket", func(t *testing.T, s *Server, f *fakeCluster) {
		c := connect(t, s, false)
		c.want("PSUBSCRIBE *", ":1")
		next := *f.Topology()
		next.Masters[9] = next.Self
		f.topology.Store(&next)
		s.Refresh()
		synctest.Wait()
		c.want("PING", "pong")
	})
	virtual(t, "close", func(t *testing.T, s *Server, f *fakeCluster) {
		c := connect(t, s, false)
		c.want("SUBSCRIBE +switch-master", ":1")
		f.set("c", "b")
		go s.Close()
		c.expect("host-c")
		c.expectClosed()
	})
}

func TestLimits(t *testing.T) {
	virtual(t, "connections", func(t *testing.T, s *Server, _ *fakeCluster) {
		for range 3 {
			connect(t, s, false)
		}
		near, far := net.Pipe()
		go s.admit(far, false)
		c := &testClient{t, near, bufio.NewReader(near)}
		c.expect(resp.ErrMaxClients)
		c.expectClosed()
	})
	virtual(t, "unauthenticated", func(t *testing.T, _ *Server, _ *fakeCluster) {
		s, _ := start(t, "secret")
		user, oldest, idle := connect(t, s, false), connect(t, s, false), connect(t, s, false)
		user.want("AUTH secret", "+OK")
		connect(t, s, false).takes(0, "AUTH secret", "+OK")
		oldest.expectClosed()
		idle.want("PING", "-NOAUTH")
		idle.expectClosed()
		user.want("PING", "+PONG")
	})
	virtual(t, "request", func(t *testing.T, s *Server, _ *fakeCluster) {
		for _, header := range []string{"*1\r\n$8193", "*66"} {
			c := connect(t, s, false)
			c.want(header, "-ERR Protocol error")
			c.expectClosed()
		}
	})
	virtual(t, "subscriptions", func(t *testing.T, s *Server, _ *fakeCluster) {
		c := connect(t, s, false)
		c.want("SUBSCRIBE "+strings.Repeat("x", maxName+1), "at most 128 bytes")
		for i := range maxSubscriptions {
			c.want(fmt.Sprint("SUBSCRIBE ", i), fmt.Sprint(":", i+1))
		}
		c.want("PSUBSCRIBE x", "at most 64 subscriptions")
		c.want("SUBSCRIBE 0", ":64")
	})
	virtual(t, "unread reply", func(t *testing.T, s *Server, _ *fakeCluster) {
		c := connect(t, s, false)
		c.send("PING")
		<-time.After(writeTimeout + time.Second)
		c.expectClosed()
	})
	virtual(t, "unread events", func(t *testing.T, s *Server, f *fakeCluster) {
		c := connect(t, s, false)
		c.want("PSUBSCRIBE *", ":1")
		for i := range maxQueued + 2 {
			f.set([]string{"c", "b"}[i%2], "")
			s.Refresh()
			synctest.Wait()
		}
		c.expectClosed()
	})
}

// TestBuckets pins the hash, on which nodes of different versions must agree.
func TestBuckets(t *testing.T) {
	for addr, want := range map[string]uint8{"127.0.0.1:1": 0, "[::1]:2": 0, "192.0.2.1:3": 14, "[::ffff:192.0.2.1]:4": 14, "192.0.2.2:3": 180} {
		if got := bucketOf(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))); got != want {
			t.Errorf("%s is in bucket %d, want %d", addr, got, want)
		}
	}
}

// FuzzConnection checks that any input gets well-formed replies, and that no address is given out before a login.
func FuzzConnection(f *testing.F) {
	for _, seed := range []string{
		"AUTH secret\r\nSENTINEL MASTERS\r\nINFO\r\nSENTINEL SENTINELS mymaster\r\n", "*2\r\n$4\r\nping\r\n$2\r\n\r\n\r\n", askAddr + "\r\n",
		"HELLO 3 AUTH default secret SETNAME a\r\nPSUBSCRIBE [ \"\"\r\nPUNSUBSCRIBE\r\nQUIT\r\n", "*1\r\n$0\r\n\r\n", "CLIENT \"a\\r\\n\"\r\n",
		"AUTH app pw\r\nCLIENT TRACKING on redirect 1 prefix a\r\nCLIENT INFO\r\nCOMMAND\r\nSUBSCRIBE a\r\n",
		"HELLO 3 AUTH default secret\r\nCLIENT LIST ID 1\r\nCLIENT REPLY off\r\nCOMMAND INFO client|list\r\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		s, _ := start(t, "secret")
		unused, _ := net.Pipe()
		nc := &scriptedConn{Conn: unused, in: bytes.NewReader(input)}
		c := newConn(s, nc, 1, false)
		c.serve()
		if !c.loggedIn.Load() && bytes.Contains(nc.out, []byte("\r\nhost-b\r\n")) {
			t.Fatalf("an unauthenticated client got %q", nc.out)
		}
		for out := nc.out; len(out) > 0; {
			n, ok, err := resp.ReplyLen(out)
			if !ok || err != nil {
				t.Fatalf("malformed reply %q: %v", out, err)
			}
			out = out[n:]
		}
	})
}

// scriptedConn reads fixed input, and records the output.
type scriptedConn struct {
	net.Conn
	in  io.Reader
	out []byte
}

func (c *scriptedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

func (c *scriptedConn) Write(p []byte) (int, error) {
	c.out = append(c.out, p...)
	return len(p), nil
}
