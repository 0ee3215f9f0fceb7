package node_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const panicEnv = "RINGCACHE_TEST_PANICS"

// TestPanicChild runs the node for the tests below in a child process. It prints its addresses, and runs until EOF on
// stdin.
func TestPanicChild(t *testing.T) {
	nodetest.Raced(t)
	if os.Getenv(panicEnv) == "" {
		return // not started as a child
	}
	nd := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		nodes[0].Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	})[0]
	fmt.Println("addresses", nd.Addr, nd.Bus.Addr(), nd.ID)
	io.Copy(io.Discard, os.Stdin)
}

func startPanicChild(t *testing.T) (client, peer, id string, log *bytes.Buffer, wait func() error) {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := testenv.Command(exe, "-test.run=^TestPanicChild$")
	cmd.Env = append(os.Environ(), panicEnv+"=1")
	log = new(bytes.Buffer)
	cmd.Stderr = log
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
	for rd := bufio.NewScanner(out); rd.Scan(); {
		if n, _ := fmt.Sscanf(rd.Text(), "addresses %s %s %s", &client, &peer, &id); n == 3 {
			return client, peer, id, log, cmd.Wait
		}
	}
	t.Fatalf("the node does not start: %v\n%s", cmd.Wait(), log)
	return client, peer, id, log, nil
}

func checkPanicLog(t *testing.T, err error, log string) {
	t.Helper()
	if err == nil {
		t.Error("the node has ended without an error")
	}
	if !strings.Contains(log, `PANIC \"the key`) || strings.Contains(log, "secret") || !strings.Contains(log, "panic: a test") {
		t.Errorf("the log does not name the request, or has its value:\n%.2000s", log)
	}
}

// TestPanicInForwardedRequest checks that the client's node gets an error reply, so that it does not retry the request.
func TestPanicInForwardedRequest(t *testing.T) {
	_, addr, id, log, wait := startPanicChild(t)
	who := bus.Identity{ClusterID: func() string { return "test" }, NodeID: fmt.Sprintf("%040x", 2)}
	nc, _, err := bus.Dial(t.Context(), addr, bus.KindProxy, who, id)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	p := &nodetest.PeerConn{TB: t, Conn: nc, Reader: bufio.NewReader(nc)}
	mine := nodetest.KeyOn(0, 2, "a")
	p.SendRequest(bus.Header{ID: 3, Hops: 1, Epoch: 1}, nodetest.Cmd("SET "+mine+" v"))
	if n, reply := p.ReadReply(); n != 3 || reply != "+OK\r\n" {
		t.Fatalf("reply %d %q", n, reply)
	}
	p.SendRequest(bus.Header{ID: 4, Hops: 1, Epoch: 1}, nodetest.Encode("PANIC", keyToPanic(), "secret"))
	if n, reply := p.ReadReply(); n != 4 || reply != "-"+node.ErrPanicked+"\r\n" {
		t.Errorf("reply %d %q", n, reply)
	}
	if _, _, err := p.TryReadRequest(); err == nil {
		t.Error("the node goes on")
	}
	checkPanicLog(t, wait(), log.String())
}

// keyToPanic returns a key whose primary is the child node.
func keyToPanic() string {
	for i := 0; ; i++ {
		if key := "the key" + strings.Repeat(" ", i); nodetest.SlotOf(key)%2 == 0 {
			return key
		}
	}
}

// TestPanicInLocalRequest checks that a local client gets an error reply before the node exits.
func TestPanicInLocalRequest(t *testing.T) {
	addr, _, _, log, wait := startPanicChild(t)
	c := nodetest.Dial(t, addr)
	c.Send(nodetest.Encode("SET", nodetest.KeyOn(0, 2, "a"), "v"), nodetest.Encode("PANIC", keyToPanic(), "secret"), nodetest.Encode("PING"))
	c.WantReply("+OK|")
	c.WantReply("-" + node.ErrPanicked + "|")
	c.WantClosed()
	checkPanicLog(t, wait(), log.String())
}

// TestPanicWithinATransaction checks that the client of a distributed transaction gets that error reply too.
func TestPanicWithinATransaction(t *testing.T) {
	addr, _, _, log, wait := startPanicChild(t)
	c := nodetest.Dial(t, addr)
	c.Send(nodetest.Cmd("MULTI"), nodetest.Encode("PANIC", keyToPanic(), "secret"), nodetest.Encode("SET", nodetest.KeyOn(1, 2, "b"), "v"), nodetest.Cmd("EXEC"))
	c.WantReply("+OK|")
	c.WantReply("+QUEUED|")
	c.WantReply("+QUEUED|")
	c.WantReply("-" + node.ErrPanicked + "|")
	c.WantClosed()
	checkPanicLog(t, wait(), log.String())
}
