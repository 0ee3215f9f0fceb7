package node_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

// fuzzNode is one node for all inputs of a fuzz target; the other node of its cluster is the fuzzer.
type fuzzNode struct {
	nodes   []*nodetest.Node
	links   <-chan *nodetest.PeerConn
	permits chan struct{} // each lets the node open one link to the fuzzer
}

func startFuzzNode(f *testing.F, hold time.Duration) *fuzzNode {
	n := &fuzzNode{permits: make(chan struct{}, 1)}
	settings := nodetest.DefaultSettings()
	settings.Hold = hold
	settings.MaxBulk, settings.QueryBuffer, settings.OutputHard = 1<<20, 4<<20, 64<<20
	n.nodes = nodetest.StartWith(f, 2, 1, 1, settings, func(nodes []*nodetest.Node) {
		n.links = nodes[1].FakePeer(f)
		nodes[0].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			select {
			case <-n.permits:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[0].Bus.Identity(), string(id))
			if err != nil {
				n.permits <- struct{}{}
			}
			return nc, err
		}
	})
	return n
}

// alive checks that the node still serves.
func (n *fuzzNode) alive(t *testing.T) {
	t.Helper()
	c := n.nodes[0].Client(t)
	c.Want("PING", "+PONG|")
	c.Want("SET "+nodetest.KeyOn(0, 2, "alive")+" v", "+OK|")
	c.Conn.Close()
}

// sleepsOrExits reports whether p may contain a command that sleeps or stops the process by design.
func sleepsOrExits(p []byte) bool {
	s := strings.ToLower(string(p))
	return strings.Contains(s, "debug") || strings.Contains(s, "shutdown") || strings.Contains(s, "pause")
}

// FuzzInboundFrames sends arbitrary bytes over a link. The node must reply or close the link, and keep serving.
func FuzzInboundFrames(f *testing.F) {
	request := func(id uint32, flags uint8, raw string) string {
		return nodetest.EncodeFrame(bus.Header{ID: id, Type: bus.FrameRequest, Flags: flags, Hops: 1, Epoch: 1}, raw)
	}
	numbered := func(number uint64, flags uint8, raw string) string {
		id := writeid.ID{Origin: 7, Number: number, Low: 1}.Append(nil)
		return request(uint32(number), flags|bus.FlagWriteID, string(id)+raw)
	}
	part := func(raw string) string {
		return request(1, bus.FlagPart|bus.FlagSlots, string(ring.EverySlot().Append(nil))+raw)
	}
	near := nodetest.KeyOn(0, 2, "k")
	for _, seed := range []string{
		"", "x", request(1, 0, nodetest.Cmd("GET "+near)), request(0, 0, nodetest.Cmd("SET "+near+" v")) + request(0, bus.FlagProto3, nodetest.Cmd("GET "+near)),
		part(nodetest.Cmd("DBSIZE")), part(nodetest.Cmd("KEYS *")), part(nodetest.Cmd("GET a")), part(nodetest.Cmd("FLUSHALL")), request(1, bus.FlagPart, nodetest.Cmd("DBSIZE")),
		part(nodetest.Cmd("SCAN 0 COUNT 9")), part(""), request(1, bus.FlagSlots, "x"), request(1, 0, nodetest.Cmd("MGET a b c")), request(1, 0, "PING\r\n"), request(1, 0, nodetest.Cmd("CLIENT LIST")),
		request(1, 0, nodetest.Cmd("CLUSTER GETKEYSINSLOT 5 9999")), request(1, 0, "*3\r\n$3\r\n"), nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameReply}, "+OK\r\n"),
		nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameRequest, DB: 15, Hops: 255, Slot: 16383, Epoch: 1 << 60}, nodetest.Cmd("GET "+near)),
		string(bus.AppendHeader(nil, bus.Header{Bytes: 1 << 30, ID: 1, Type: bus.FrameRequest})) + "*1\r\n", strings.Repeat(request(1, 0, nodetest.Cmd("INCR "+near)), 50),
		request(1, 0, nodetest.Cmd("TAKE "+near+" 0")) + nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameCancel}, "") + request(2, 0, nodetest.Cmd("PEEK "+near+" 0.01")),
		string(bus.AppendClient(nil, 1, "a:1", "n")) + nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameClientQuery}, ""),
		numbered(1, 0, nodetest.Cmd("INCR "+near)) + numbered(1, bus.FlagRetry, nodetest.Cmd("INCR "+near)) + numbered(2, bus.FlagRetry, nodetest.Cmd("DEL "+near+" a b c")),
		numbered(1, 0, nodetest.Cmd("TAKE "+near+" 0")) + numbered(1, bus.FlagRetry, nodetest.Cmd("TAKE "+near+" 0")) + request(1, bus.FlagWriteID, nodetest.Cmd("INCR "+near)),
		request(1, 0, nodetest.Cmd("TAKE "+near+" 0")) + request(1, 0, nodetest.Cmd("TAKE "+near+" 0")) + nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameCancel}, "x"),
		request(1, 0, nodetest.Cmd("TAKE "+near+" 0")) + nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameCancel, Flags: bus.FlagTimedOut}, "") + request(3, 0, nodetest.Cmd("SET "+near+" v")),
	} {
		f.Add([]byte(seed))
	}
	n := startFuzzNode(f, 50*time.Millisecond)
	f.Fuzz(func(t *testing.T, p []byte) {
		if sleepsOrExits(p) {
			t.Skip()
		}
		in := n.nodes[1].DialPeer(t, n.nodes[0])
		in.Conn.SetDeadline(time.Now().Add(nodetest.Timeout))
		if _, err := in.Conn.Write(p); err != nil && !gone(err) {
			t.Fatal(err)
		}
		in.Conn.(*net.TCPConn).CloseWrite()
		out, err := io.ReadAll(in.Reader)
		if err != nil && !gone(err) {
			t.Fatal(err)
		}
		for len(out) > 0 && err == nil {
			h, ok, err := bus.ParseHeader(out)
			if err != nil || !ok || h.Type != bus.FrameReply && h.Type != bus.FrameClientQuery || len(out) < bus.HeaderSize+int(h.Bytes) {
				t.Fatalf("it answered %q", out)
			}
			if h.Type == bus.FrameClientQuery { // the request was slow
				out = out[bus.HeaderSize:]
				continue
			}
			body := out[bus.HeaderSize : bus.HeaderSize+int(h.Bytes)]
			if reply, _, _, ok := executor.CutSkipped(body); ok {
				body = reply
			}
			if k, rest, err := nodetest.CountReplies(body); k != 1 || len(rest) != 0 || err != nil {
				t.Fatalf("%q is not one reply", body)
			}
			out = out[bus.HeaderSize+int(h.Bytes):]
		}
		in.Conn.Close()
		n.alive(t)
	})
}

// gone reports whether an error says that the other side has closed the connection.
func gone(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && !op.Timeout()
}

// FuzzLinkReplies answers forwarded requests with arbitrary bytes. The node must keep serving, and leak no session.
//
// The node may redial only after an input's sessions have ended. Otherwise it would resend their requests, and the next
// input would take those for its own, and reset clients whose commands then wait for a reply that never comes.
func FuzzLinkReplies(f *testing.F) {
	reply := func(id uint32, body string) string {
		return nodetest.EncodeFrame(bus.Header{ID: id, Type: bus.FrameReply}, body)
	}
	moved := func(id uint32, body string) string {
		return nodetest.EncodeFrame(bus.Header{ID: id, Type: bus.FrameReply, Flags: bus.FlagMoved}, body)
	}
	resolved := func(id uint32, line string) string {
		return nodetest.EncodeFrame(bus.Header{ID: id, Type: bus.FrameReply, Flags: bus.FlagResolved}, nodetest.Cmd(line))
	}
	for _, seed := range []string{
		resolved(1, "GET a"), resolved(8, "TAKE a 0"), resolved(8, "GET a b"), resolved(8, "TAKE"), resolved(9, "TAKE a 0"),
		reply(3, string(executor.AppendSkipped([]byte(":1\r\n"), nodetest.SlotsOn(1, 2), nodetest.StableMap(0)))) + reply(5, string(executor.AppendSkipped(nil, nodetest.SlotsOn(0, 2), nodetest.StableMap(1<<60)))),
		"", "x", reply(1, "$1\r\nv\r\n"), reply(1, "") + reply(2, "*2\r\n:1\r\n"), reply(9, "+OK\r\n"), reply(0, "+OK\r\n"),
		reply(1, "$-1\r\n") + reply(2, "*1\r\n$1\r\nx\r\n") + reply(3, ":5\r\n") + reply(4, "$3\r\nabc\r\n"), reply(1, "a") + reply(1, "b"),
		reply(4, "*0\r\n") + reply(3, "_\r\n") + reply(2, "*-1\r\n") + reply(1, "*1\r\n*1\r\n*1\r\n"),
		nodetest.EncodeFrame(bus.Header{ID: 1, Type: bus.FrameRequest}, nodetest.Cmd("GET a")),
		string(bus.AppendHeader(nil, bus.Header{Bytes: 1 << 30, ID: 1, Type: bus.FrameReply})) + "+", moved(1, "*1\r\n"), moved(9, ""), moved(0, ""),
		moved(1, nodetest.Cmd("GET a")) + moved(2, nodetest.Cmd("TAKE far 1")) + moved(3, nodetest.Cmd("TAKE")) + moved(4, nodetest.Cmd("PEEK a 0.1")),
	} {
		f.Add([]byte(seed))
	}
	n := startFuzzNode(f, nodetest.Timeout)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	f.Fuzz(func(t *testing.T, p []byte) {
		nd := n.nodes[0]
		links := &nd.Proxy.Peer(n.nodes[1].ID).Links
		n.permits <- struct{}{}
		nodetest.WaitFor(t, "a link", func() bool { return links.Load() == 1 })
		peer := nodetest.AcceptPeer(t, n.links)
		for len(n.links) > 0 { // only the newest link is live
			peer.Conn.Close()
			peer = nodetest.AcceptPeer(t, n.links)
		}
		var clients []*nodetest.Client
		for _, line := range []string{"GET " + far, "MGET " + near + " " + far, "DBSIZE", "LCS " + near + " " + far, "SCAN 0", "RANDOMKEY", "KEYS *", "TAKE " + far + " 0"} {
			c := nd.Client(t)
			c.Send(nodetest.Cmd(line))
			clients = append(clients, c)
		}
		for range clients {
			if _, _, err := peer.TryReadRequest(); err != nil {
				t.Fatal(err)
			}
		}
		peer.Conn.SetDeadline(time.Now().Add(nodetest.Timeout))
		_, _ = peer.Conn.Write(p)
		for _, c := range clients { // reset, because the node keeps serving a half-closed client
			_ = c.Conn.(*net.TCPConn).SetLinger(0)
			c.Conn.Close()
		}
		peer.Conn.Close()
		n.alive(t)
		nodetest.WaitFor(t, "nothing to be left", func() bool { return nd.Sessions.Clients() == 0 && links.Load() == 0 })
	})
}

// FuzzSessionBytes sends arbitrary client bytes. There must be one reply per parsed command, and one for a protocol
// error.
func FuzzSessionBytes(f *testing.F) {
	near := nodetest.KeyOn(0, 2, "k")
	for _, seed := range []string{
		"", "PING\r\n", "\r\n\r\nPING\r\n", nodetest.Cmd("SET "+near+" v") + nodetest.Cmd("GET "+near), nodetest.Cmd("MGET " + near + " " + near + "{" + near + "}"), nodetest.Cmd("HELLO 3") + nodetest.Cmd("GET "+near),
		"*1\r\n$9223372036854775807\r\n", "*9223372036854775807\r\n", "*0\r\n*-1\r\nPING\r\n", nodetest.Cmd("CLUSTER SLOTS") + nodetest.Cmd("INFO") + nodetest.Cmd("COMMAND COUNT"),
		nodetest.Cmd("CLIENT LIST") + nodetest.Cmd("PING") + "*1\r\n!", "SET " + near + " \"a\\x00\"\r\nGET " + near + "\r\n", "GET 'x\r\n",
		nodetest.Cmd("RESET") + nodetest.Cmd("SELECT 3") + nodetest.Cmd("DEL "+near) + nodetest.Cmd("SELECT 99"), nodetest.Cmd("QUIT") + nodetest.Cmd("PING"), "*3\r\n$3\r\nSET\r\n$1\r\n",
	} {
		f.Add([]byte(seed))
	}
	settings := nodetest.DefaultSettings()
	settings.MaxBulk, settings.QueryBuffer, settings.OutputHard = 1<<20, 4<<20, 64<<20
	nd := nodetest.StartPartial(f, 1, 1, 1, settings)[0]
	f.Fuzz(func(t *testing.T, p []byte) {
		if sleepsOrExits(p) {
			t.Skip()
		}
		var rd resp.Reader
		lim := resp.DefaultLimits
		lim.Bulk, lim.Buffer = settings.MaxBulk, settings.QueryBuffer
		rd.SetLimits(lim)
		rd.Feed(p)
		var broken bool
		want := 0
		for {
			c, ok, err := rd.Next()
			if broken = err != nil; broken {
				want++
			}
			if !ok {
				break
			}
			name := strings.ToLower(string(c.Args[0]))
			if name == "client" || name == "quit" { // these can suppress replies
				t.Skip()
			}
			want++
		}
		if rd.Buffered() > 0 { // an incomplete command would swallow those appended below
			t.Skip()
		}
		c := nd.Client(t)
		c.Conn.SetDeadline(time.Now().Add(nodetest.Timeout))
		go func() {
			_, _ = c.Conn.Write([]byte(string(p) + nodetest.Cmd("CLIENT REPLY ON") + nodetest.Cmd("QUIT")))
		}()
		out, err := io.ReadAll(bufio.NewReader(c.Conn))
		if err != nil && !gone(err) {
			t.Fatal(err)
		}
		got, rest, err := nodetest.CountReplies(out)
		if err != nil || len(rest) > 0 {
			t.Fatalf("the replies are malformed from %q on: %v", rest, err)
		}
		if !broken { // else nothing more is read
			want += 2
		}
		if got != want {
			t.Fatalf("%d replies to %d commands: %q", got, want, out)
		}
		c.Conn.Close()
		nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
	})
}
