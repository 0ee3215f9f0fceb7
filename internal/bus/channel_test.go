package bus

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/ring"
)

const ms = time.Millisecond

// channelTest is a Channel in a synctest bubble, with a peer that is reached through net.Pipe. The bubble fails the
// test if a goroutine outlives the channel.
type channelTest struct {
	*Channel
	began    time.Time
	accepted chan net.Conn // the peer's end of each connection
	adopted  chan net.Conn // what Poll has handed over

	state      sync.Mutex
	onDial     func(ctx context.Context) error // decides the outcome of a dial; nil accepts
	dials      []time.Duration
	persistent []bool // one per DialFailed call
}

func testChannel(t *testing.T, test func(t *testing.T, c *channelTest)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &channelTest{began: time.Now(), accepted: make(chan net.Conn, 16), adopted: make(chan net.Conn, 16)}
		var wg sync.WaitGroup
		c.Channel = NewChannel(t.Context(), ChannelConfig{
			Peer: "peer", Dial: c.dialPipe, Go: wg.Go, MaxBackoff: 100 * ms, NodeTimeout: time.Second,
			Now:   func() time.Duration { return time.Since(c.began) },
			Adopt: func(nc net.Conn) { c.adopted <- nc },
			Post:  func(fn func()) { fn() },
			DialFailed: func(_ string, _ error, persistent bool) {
				c.state.Lock()
				defer c.state.Unlock()
				c.persistent = append(c.persistent, persistent)
			},
		})
		c.SetAddr("first")
		defer wg.Wait()
		defer c.Close()
		test(t, c)
	})
}

func (c *channelTest) dialPipe(ctx context.Context, _ string, _ ring.NodeID) (net.Conn, error) {
	c.state.Lock()
	c.dials = append(c.dials, time.Since(c.began))
	onDial := c.onDial
	c.state.Unlock()
	if onDial != nil {
		if err := onDial(ctx); err != nil {
			return nil, err
		}
	}
	ours, theirs := net.Pipe()
	c.accepted <- theirs
	return ours, nil
}

func (c *channelTest) setDial(fn func(context.Context) error) {
	c.state.Lock()
	defer c.state.Unlock()
	c.onDial = fn
}

func refuseDial(context.Context) error { return syscall.ECONNREFUSED }

// advance lets virtual time pass.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// pollFor polls once in each millisecond.
func (c *channelTest) pollFor(d time.Duration) {
	for range d / ms {
		c.Poll()
		advance(ms)
	}
}

// wantDials checks the times of all dials so far, in milliseconds.
func (c *channelTest) wantDials(t *testing.T, want ...time.Duration) {
	t.Helper()
	synctest.Wait()
	c.state.Lock()
	defer c.state.Unlock()
	if !slices.EqualFunc(c.dials, want, func(got, want time.Duration) bool { return got/ms == want && got%ms == 0 }) {
		t.Fatalf("dials at %v, want at %d ms", c.dials, want)
	}
}

func wantRest(t *testing.T, nc net.Conn, want string) {
	t.Helper()
	if got, err := io.ReadAll(nc); string(got) != want || err != nil {
		t.Fatalf("read %.20q, %v; want %q and the end of the connection", got, err, want)
	}
}

func TestPollBacksOff(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.setDial(refuseDial)
		c.pollFor(250 * ms)
		c.wantDials(t, 0, 20, 60, 140, 240)
		if want := []bool{false, false, true, false, false}; !slices.Equal(c.persistent, want) {
			t.Errorf("persistent failures: %v, want %v", c.persistent, want)
		}
		c.SetAddr("first")
		c.pollFor(10 * ms)
		c.SetAddr("second")
		c.pollFor(10 * ms)
		c.RetryNow()
		c.pollFor(10 * ms)
		c.wantDials(t, 0, 20, 60, 140, 240, 260, 270)
	})
}

func TestPollRedialsAfterLoss(t *testing.T) {
	for name, tt := range map[string]struct {
		lasts  time.Duration
		useful bool
		redial time.Duration // in ms
	}{
		"useful":     {10 * ms, true, 10},
		"useless":    {10 * ms, false, 30},
		"long-lived": {5000 * ms, false, 5000},
	} {
		t.Run(name, func(t *testing.T) {
			testChannel(t, func(t *testing.T, c *channelTest) {
				c.Poll()
				<-c.adopted
				if !c.Opened() || c.Opened() {
					t.Fatal("the channel must take exactly one connection")
				}
				c.pollFor(tt.lasts)
				if got := c.Uptime(); got != tt.lasts {
					t.Errorf("uptime %v, want %v", got, tt.lasts)
				}
				c.Lost(tt.useful)
				c.pollFor(50 * ms)
				c.wantDials(t, 0, tt.redial)
			})
		})
	}
}

func TestPollGivesUpAHangingDial(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.setDial(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		c.Poll()
		c.SetAddr("second") // so no backoff follows the failure
		c.pollFor(DialTimeout + 10*ms)
		c.wantDials(t, 0, DialTimeout/ms)
	})
}

func TestSilent(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.Opened()
		for i, step := range []struct {
			after, sinceAck     time.Duration
			outstanding, silent bool
		}{
			{time.Minute, time.Minute, false, false},
			{time.Second, time.Minute, true, false}, // the idle minute does not count
			{time.Minute, time.Second, true, false}, // slow, but the kernel acknowledges
			{999 * ms, 1999 * ms, true, false},
			{ms, 2000 * ms, true, true},
		} {
			advance(step.after)
			if got := c.Silent(step.sinceAck, step.outstanding); got != step.silent {
				t.Errorf("step %d: silent is %v", i, got)
			}
		}
	})
}

func TestRunBacksOff(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.setDial(refuseDial)
		c.cfg.Go(func() { c.Run(readToEnd) })
		advance(250 * ms)
		c.RetryNow()
		advance(50 * ms)
		c.wantDials(t, 0, 20, 60, 140, 240, 250, 290)
		c.setDial(nil)
		nc := <-c.accepted
		advance(630 * ms)
		_ = nc.Close()
		nc = <-c.accepted
		c.wantDials(t, 0, 20, 60, 140, 240, 250, 290, 370, 1020)
		c.Close()
		wantRest(t, nc, "")
	})
}

func readToEnd(_ context.Context, nc net.Conn) bool {
	_, _ = io.Copy(io.Discard, nc)
	return true
}

// TestCloseDuringDial checks that a dial that succeeds while the channel closes leaves no connection behind.
func TestCloseDuringDial(t *testing.T) {
	for name, start := range map[string]func(*Channel){
		"Poll": (*Channel).Poll,
		"Run":  func(c *Channel) { c.cfg.Go(func() { c.Run(readToEnd) }) },
		"Send": func(c *Channel) { c.Send([]byte("message")) },
	} {
		t.Run(name, func(t *testing.T) {
			testChannel(t, func(t *testing.T, c *channelTest) {
				c.setDial(func(ctx context.Context) error { <-ctx.Done(); return nil })
				start(c.Channel)
				synctest.Wait()
				c.Close()
				wantRest(t, <-c.accepted, "")
				advance(time.Minute)
				start(c.Channel)
				c.wantDials(t, 0)
				if len(c.adopted) > 0 || len(c.persistent) > 0 || c.Opened() {
					t.Error("the closed channel has called its owner, or takes a connection")
				}
			})
		})
	}
}

func TestSendDropsWhileUnreachable(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.setDial(refuseDial)
		c.Send([]byte("refused"))
		advance(10 * ms)
		c.setDial(nil)
		c.Send([]byte("during the backoff"))
		advance(10 * ms)
		c.Send([]byte("a"))
		c.Send([]byte("b"))
		time.AfterFunc(time.Second, c.Close)
		wantRest(t, <-c.accepted, "ab")
		c.wantDials(t, 0, 20)
	})
}

func TestSendBoundsItsQueue(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.Send([]byte("a"))
		nc := <-c.accepted
		synctest.Wait() // the peer does not read, so the write blocks
		c.Send(make([]byte, maxUnsent))
		c.Send([]byte("dropped"))
		if _, err := io.CopyN(io.Discard, nc, 1+maxUnsent); err != nil {
			t.Fatal(err)
		}
		c.Send([]byte("b"))
		time.AfterFunc(time.Second, c.Close)
		wantRest(t, nc, "b")
	})
}

func TestSendQueuesLongMessageWithoutCopy(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.Send([]byte("never read"))
		<-c.accepted
		synctest.Wait()
		long := make([]byte, MaxReused+1)
		if c.Send(long); &c.out.unsent[0] != &long[0] {
			t.Error("the message was copied")
		}
	})
}

func TestCloseEndsABlockedSend(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		c.Send([]byte("never read"))
		nc := <-c.accepted
		synctest.Wait()
		c.Close()
		synctest.Wait()
		wantRest(t, nc, "")
	})
}

// TestHalfMessage checks that a new connection does not start with the rest of a message that began on the old one.
func TestHalfMessage(t *testing.T) {
	testChannel(t, func(t *testing.T, c *channelTest) {
		broken, _ := net.Pipe()
		c.out.torn, c.out.unsent = broken, []byte("rest")
		c.drain()
		c.Send([]byte("whole"))
		time.AfterFunc(time.Second, c.Close)
		wantRest(t, <-c.accepted, "whole")
	})
}

// tcpChannel returns a channel to a loopback listener, and a function that accepts the channel's next connection.
// The channel's goroutines do not start by themselves: the test receives and runs them.
func tcpChannel(t *testing.T) (c *Channel, goroutines <-chan func(), accept func() *net.TCPConn) {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	started := make(chan func(), 16)
	c = NewChannel(t.Context(), ChannelConfig{
		Go: func(fn func()) { started <- fn }, MaxBackoff: time.Second, NodeTimeout: time.Minute,
		DialFailed: func(_ string, err error, _ bool) { t.Fatal(err) },
		Dial: func(ctx context.Context, addr string, _ ring.NodeID) (net.Conn, error) {
			return systemNetwork{}.Dial(ctx, addr)
		},
	})
	c.SetAddr(ln.Addr().String())
	return c, started, func() *net.TCPConn {
		nc, err := ln.AcceptTCP()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = nc.Close() })
		return nc
	}
}

// TestTornMessageEndsWithItsConnection is TestHalfMessage with a real socket, which takes only a part of a message.
func TestTornMessageEndsWithItsConnection(t *testing.T) {
	c, goroutines, accept := tcpChannel(t)
	c.Send([]byte("first"))
	(<-goroutines)()
	watch, nc := <-goroutines, accept()

	c.Send(make([]byte, 16<<20))
	drain := <-goroutines
	if err := errors.Join(nc.SetLinger(0), nc.Close()); err != nil {
		t.Fatal(err)
	}
	watch()
	drain()
	watch, nc = <-goroutines, accept()

	c.Send([]byte("last"))
	for len(goroutines) > 0 {
		(<-goroutines)()
	}
	c.Close()
	watch()
	wantRest(t, nc, "last")
}
