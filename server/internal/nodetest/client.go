package nodetest

import (
	"bufio"
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Client speaks raw RESP. It returns replies with "|" in place of each line ending.
type Client struct {
	TB     testing.TB
	Conn   net.Conn
	Reader *bufio.Reader
}

// Dial connects a client to a TCP address.
func Dial(tb testing.TB, addr string) *Client {
	tb.Helper()
	return dial(tb, bus.Identity{}.Net(), addr)
}

func dial(tb testing.TB, network bus.Network, addr string) *Client {
	tb.Helper()
	nc, err := network.Dial(context.Background(), addr)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { nc.Close() })
	return &Client{TB: tb, Conn: nc, Reader: bufio.NewReaderSize(nc, 64<<10)}
}

// Client connects a new client to the node.
func (n *Node) Client(tb testing.TB) *Client {
	tb.Helper()
	return dial(tb, n.Network, n.Addr)
}

// Subscriber returns a new client that has subscribed to the channels.
func (n *Node) Subscriber(tb testing.TB, channels ...string) *Client {
	tb.Helper()
	c := n.Client(tb)
	c.Send(Encode(append([]string{"SUBSCRIBE"}, channels...)...))
	for range channels {
		if got := c.Reply(); !strings.HasPrefix(got, "*3|$9|subscribe|") {
			tb.Fatalf("SUBSCRIBE: %q", got)
		}
	}
	return c
}

// Monitor returns a new client that has called MONITOR.
func (n *Node) Monitor(tb testing.TB) *Client {
	tb.Helper()
	c := n.Client(tb)
	c.Want("MONITOR", "+OK|")
	return c
}

// TrackingClient returns a new RESP3 client that has enabled CLIENT TRACKING with the options.
func (n *Node) TrackingClient(tb testing.TB, options string) *Client {
	tb.Helper()
	c := n.Client(tb)
	c.Do("HELLO 3")
	c.Want("CLIENT TRACKING ON "+options, "+OK|")
	return c
}

// Send writes raw bytes.
func (c *Client) Send(raw ...string) {
	c.TB.Helper()
	c.Conn.SetWriteDeadline(time.Now().Add(Timeout))
	size := 0
	for _, part := range raw {
		size += len(part)
	}
	all := make([]byte, 0, size)
	for _, part := range raw {
		all = append(all, part...)
	}
	if _, err := c.Conn.Write(all); err != nil {
		c.TB.Fatal(err)
	}
}

// Reply reads one reply.
func (c *Client) Reply() string {
	c.TB.Helper()
	s, err := c.TryReply()
	if err != nil {
		c.TB.Fatalf("reading a reply: %v (have %q)", err, s)
	}
	return s
}

// TryReply is like [Client.Reply], but returns an error instead of failing the test.
func (c *Client) TryReply() (string, error) {
	c.Conn.SetReadDeadline(time.Now().Add(Timeout))
	raw, err := readReply(c.Reader, nil)
	return withBars(raw), err
}

// ReadLine reads one line of a reply.
func (c *Client) ReadLine() string {
	c.TB.Helper()
	c.Conn.SetReadDeadline(time.Now().Add(Timeout))
	s, err := c.Reader.ReadString('\n')
	if err != nil {
		c.TB.Fatalf("reading a line: %v (have %q)", err, s)
	}
	return strings.TrimSuffix(s, "\r\n")
}

// Do sends a command, given as words separated by spaces, and returns its reply.
func (c *Client) Do(line string) string {
	c.TB.Helper()
	c.Send(Cmd(line))
	return c.Reply()
}

// TryDo is like [Client.Do], but returns an error instead of failing the test.
func (c *Client) TryDo(line string) (string, error) {
	if _, err := c.Conn.Write([]byte(Cmd(line))); err != nil {
		return "", err
	}
	return c.TryReply()
}

// Want sends a command and checks its reply.
func (c *Client) Want(line, reply string) {
	c.TB.Helper()
	if got := c.Do(line); got != reply {
		c.TB.Errorf("%s: got %q, want %q", line, got, reply)
	}
}

// WantReply checks the next reply.
func (c *Client) WantReply(reply string) {
	c.TB.Helper()
	if got := c.Reply(); got != reply {
		c.TB.Errorf("got %q, want %q", got, reply)
	}
}

// WantClosed checks that the server closes the connection without sending more.
func (c *Client) WantClosed() {
	c.TB.Helper()
	c.Conn.SetReadDeadline(time.Now().Add(Timeout))
	if b, err := c.Reader.ReadByte(); err == nil {
		c.TB.Errorf("got a byte %q, want EOF", b)
	} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
		c.TB.Error("the connection is still open")
	}
}

// Silent reports whether nothing arrives for 50 ms.
func (c *Client) Silent() bool {
	c.Conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	_, err := c.Reader.Peek(1)
	return err != nil
}

// WantMonitorLines checks the next lines of MONITOR output. Lines of different nodes may come in any order.
func (c *Client) WantMonitorLines(want ...string) {
	c.TB.Helper()
	var got []string
	for range want {
		got = append(got, strings.TrimSuffix(NormalizeMonitorLine(c.Reply()), "|"))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		c.TB.Fatalf("the monitor got\n%.300q, want\n%.300q", got, want)
	}
}

// Block sends a blocking command, and returns once n commands are blocked on primary.
func (c *Client) Block(t *testing.T, primary *Node, n int, line string) {
	t.Helper()
	c.Send(Cmd(line))
	WaitForWaiters(t, primary, n)
}

// SendAndWaitForRead sends raw bytes, and returns once nd has read them.
func (c *Client) SendAndWaitForRead(t *testing.T, nd *Node, raw string) {
	t.Helper()
	before := nd.Count(stats.BytesIn)
	c.Send(raw)
	WaitFor(t, "the request to arrive", func() bool { return nd.Count(stats.BytesIn) >= before+int64(len(raw)) })
}

// Multi sends a whole transaction at once, and returns the reply to EXEC.
func (c *Client) Multi(lines ...string) string {
	c.TB.Helper()
	c.Send(Cmd("MULTI"))
	for _, line := range lines {
		c.Send(Cmd(line))
	}
	c.Send(Cmd("EXEC"))
	c.WantReply("+OK|")
	for range lines {
		c.WantReply("+QUEUED|")
	}
	return c.Reply()
}

// WantMulti sends a transaction, and checks the reply to EXEC.
func (c *Client) WantMulti(reply string, lines ...string) {
	c.TB.Helper()
	if got := c.Multi(lines...); got != reply {
		c.TB.Errorf("%s: got %q, want %q", strings.Join(lines, "; "), got, reply)
	}
}

// SendMulti sends a transaction, and reads all replies except the one to EXEC.
func (c *Client) SendMulti(lines ...string) {
	c.Send(Cmd("MULTI"))
	for _, line := range lines {
		c.Send(Cmd(line))
	}
	c.Send(Cmd("EXEC"))
	for range 1 + len(lines) {
		c.Reply()
	}
}

// SendRawMulti is like [Client.SendMulti] for commands that are already encoded.
func (c *Client) SendRawMulti(raw ...string) {
	c.TB.Helper()
	c.Send(Cmd("MULTI"), strings.Join(raw, ""), Cmd("EXEC"))
	c.WantReply("+OK|")
	for range raw {
		c.WantReply("+QUEUED|")
	}
}

// ExecReply reads the replies to a transaction with that number of commands, and returns the reply to EXEC.
func (c *Client) ExecReply(commands int) string {
	c.TB.Helper()
	c.WantReply("+OK|")
	for range commands {
		c.WantReply("+QUEUED|")
	}
	return c.Reply()
}

// Pipeline is a list of commands, with the replies that they get if they run in order.
type Pipeline struct{ Commands, Replies []string }

// Add appends a command and its expected reply.
func (p *Pipeline) Add(reply string, args ...string) {
	p.Commands, p.Replies = append(p.Commands, Encode(args...)), append(p.Replies, reply)
}

// AddMulti appends a transaction and the expected reply to its EXEC.
func (p *Pipeline) AddMulti(reply string, commands ...[]string) {
	p.Add("+OK|", "MULTI")
	for _, args := range commands {
		p.Add("+QUEUED|", args...)
	}
	p.Add(reply, "EXEC")
}

// Check sends all commands at once, and checks their replies.
func (p *Pipeline) Check(t *testing.T, c *Client, what string) {
	t.Helper()
	c.Send(p.Commands...)
	for i, want := range p.Replies {
		if got := c.Reply(); got != want {
			t.Fatalf("%s: command %d, %q: got %q, want %q", what, i, p.Commands[i], got, want)
		}
	}
}
