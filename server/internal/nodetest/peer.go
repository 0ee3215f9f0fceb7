package nodetest

import (
	"bufio"
	"net"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/node"
)

// PeerConn is the test's end of a proxy connection between a real node and a fake one, which the test controls.
type PeerConn struct {
	TB        testing.TB
	LastID    writeid.ID            // write ID of the last request read
	IDs       map[string]writeid.ID // write IDs seen by Expect, by command line
	LastSlots ring.SlotSet          // slot set of the last sub-request read
	Conn      net.Conn
	Reader    *bufio.Reader

	pieces bus.Reassembler // reassembles long frames
}

// StartWithFakePeer starts a cluster of one real node and one fake node. Requests for KeyOn(1, 2, ...) arrive on the
// connections from the returned channel.
func StartWithFakePeer(t *testing.T, settings node.Settings) (nd *Node, links <-chan *PeerConn, nodes []*Node) {
	t.Helper()
	return StartWithFakePeerTimeout(t, 0, settings)
}

// StartWithFakePeerTimeout is like [StartWithFakePeer] with a node timeout. Zero means one that never expires.
func StartWithFakePeerTimeout(t *testing.T, nodeTimeout time.Duration, settings node.Settings) (nd *Node, links <-chan *PeerConn, nodes []*Node) {
	t.Helper()
	var ready <-chan *PeerConn
	nodes = StartWith(t, 2, 1, 1, settings, func(nodes []*Node) { ready, nodes[0].NodeTimeout = nodes[1].FakePeer(t), nodeTimeout })
	return nodes[0], ready, nodes
}

// FakePeer makes n a fake node. The channel delivers each proxy connection that another node opens to it.
func (n *Node) FakePeer(tb testing.TB) <-chan *PeerConn {
	links := make(chan *PeerConn, 16)
	n.Bus.Handle(bus.KindProxy, func(nc net.Conn, _ bus.Peer) {
		links <- &PeerConn{TB: tb, Conn: nc, Reader: bufio.NewReader(nc)}
	})
	tb.Cleanup(func() {
		n.Bus.Close()
		for {
			select {
			case p := <-links:
				p.Conn.Close()
			default:
				return
			}
		}
	})
	return links
}

// AcceptPeer waits for the next proxy connection.
func AcceptPeer(tb testing.TB, links <-chan *PeerConn) *PeerConn {
	tb.Helper()
	select {
	case p := <-links:
		tb.Cleanup(func() { p.Conn.Close() })
		return p
	case <-time.After(Timeout):
		tb.Fatal("no proxy connection arrived")
		return nil
	}
}

// AwaitPeer is like [AcceptPeer], but also waits until nd regards the connection as established.
func AwaitPeer(t *testing.T, nd *Node, links <-chan *PeerConn, to *Node) *PeerConn {
	t.Helper()
	p := AcceptPeer(t, links)
	WaitFor(t, "the link to connect", func() bool { return nd.Proxy.Peer(to.ID).Links.Load() == 1 })
	return p
}

// DialPeer opens a proxy connection from n to another node.
func (n *Node) DialPeer(tb testing.TB, to *Node) *PeerConn {
	tb.Helper()
	nc, _, err := bus.Dial(tb.Context(), to.Bus.Addr().String(), bus.KindProxy, n.Bus.Identity(), string(to.ID))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { nc.Close() })
	return &PeerConn{TB: tb, Conn: nc, Reader: bufio.NewReader(nc)}
}

// ReadRequest reads the next request.
func (p *PeerConn) ReadRequest() (bus.Header, string) {
	p.TB.Helper()
	h, body, err := p.TryReadRequest()
	if err != nil {
		p.TB.Fatalf("reading a request: %v", err)
	}
	return h, body
}

// TryReadRequest is like [PeerConn.ReadRequest], but returns an error instead of failing the test.
func (p *PeerConn) TryReadRequest() (bus.Header, string, error) {
	h, body, err := p.ReadFrame()
	p.LastID = writeid.ID{}
	if h.Flags&bus.FlagWriteID != 0 && err == nil {
		var ok bool
		if p.LastID, body, ok = writeid.Parse(body); !ok {
			p.TB.Errorf("malformed write ID %v", p.LastID)
		}
	}
	if h.Type == bus.FrameUserRequest && err == nil {
		_, body, _ = bus.CutUser(body)
	}
	if h.Flags&bus.FlagSlots != 0 && err == nil {
		body, _ = p.LastSlots.Parse(body)
	}
	return h, string(body), err
}

// ReadFrame reads the next complete frame. It reassembles frames that arrive in pieces.
func (p *PeerConn) ReadFrame() (h bus.Header, body []byte, err error) {
	for p.Conn.SetReadDeadline(time.Now().Add(Timeout)); ; {
		head := make([]byte, bus.HeaderSize)
		if _, err := ReadFull(p.Reader, head); err != nil {
			return h, nil, err
		}
		if h, _, err = bus.ParseHeader(head); err != nil {
			return h, nil, err
		}
		if h.Type == bus.FrameClientQuery { // a probe for a slow request, which a busy machine can cause
			continue
		}
		body = make([]byte, h.Bytes)
		if _, err = ReadFull(p.Reader, body); err != nil || h.Type != bus.FrameChunk {
			return h, body, err
		}
		if err = p.pieces.Begin(&h); err != nil {
			return h, nil, err
		}
		if _, body, err = p.pieces.Consume(body); err != nil || body != nil {
			h, _, _ = bus.ParseHeader(body)
			return h, body[min(bus.HeaderSize, len(body)):], err
		}
	}
}

// Expect reads the next request, and checks that it is the given command.
func (p *PeerConn) Expect(line string) bus.Header {
	p.TB.Helper()
	h, body := p.ReadRequest()
	if body != Cmd(line) {
		p.TB.Errorf("the peer got %q, want %q", body, Cmd(line))
	}
	if p.IDs == nil {
		p.IDs = map[string]writeid.ID{}
	}
	p.IDs[line] = p.LastID
	return h
}

// SendReply answers the request with that ID.
func (p *PeerConn) SendReply(id uint32, reply string) {
	p.TB.Helper()
	b := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply})
	if _, err := p.Conn.Write(append(b, reply...)); err != nil {
		p.TB.Fatal(err)
	}
}

// SendMoved answers a blocked request with the command that must be sent to the slot's new primary.
func (p *PeerConn) SendMoved(id uint32, raw string) {
	p.TB.Helper()
	b := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(raw)), ID: id, Type: bus.FrameReply, Flags: bus.FlagMoved})
	if _, err := p.Conn.Write(append(b, raw...)); err != nil {
		p.TB.Fatal(err)
	}
}

// SendWakeup tells a passive waiter whether its key has data.
func (p *PeerConn) SendWakeup(id uint32, hasData byte) {
	p.TB.Helper()
	b := bus.AppendHeader(nil, bus.Header{Bytes: 1, ID: id, Type: bus.FrameReply, Flags: bus.FlagWakeup})
	if _, err := p.Conn.Write(append(b, hasData)); err != nil {
		p.TB.Fatal(err)
	}
}

// SendRequest sends a request to the real node.
func (p *PeerConn) SendRequest(h bus.Header, raw string) {
	p.TB.Helper()
	h.Bytes, h.Type = uint32(len(raw)), bus.FrameRequest
	if _, err := p.Conn.Write(append(bus.AppendHeader(nil, h), raw...)); err != nil {
		p.TB.Fatal(err)
	}
}

// SendWithID sends a request with a write ID.
func (p *PeerConn) SendWithID(h bus.Header, id writeid.ID, raw string) {
	p.TB.Helper()
	h.Flags |= bus.FlagWriteID
	p.SendRequest(h, string(id.Append(nil))+raw)
}

// ReadReply reads the next reply.
func (p *PeerConn) ReadReply() (id uint32, reply string) {
	p.TB.Helper()
	h, body, err := p.TryReadRequest()
	if err != nil {
		p.TB.Fatalf("reading a reply: %v", err)
	}
	return h.ID, body
}

// EncodeFrame returns one frame of a proxy connection.
func EncodeFrame(h bus.Header, payload string) string {
	h.Bytes = uint32(len(payload))
	return string(bus.AppendHeader(nil, h)) + payload
}

// WriteOrigin is a fake node that forwards writes with IDs.
type WriteOrigin struct {
	*PeerConn
	ConnID uint16
	NextID uint32
}

// Call sends a command with a write ID, and returns its reply.
func (o *WriteOrigin) Call(number, low uint64, flags uint8, line string) string {
	o.TB.Helper()
	o.NextID++
	o.SendWithID(bus.Header{ID: o.NextID, Hops: 1, Epoch: 1, Conn: o.ConnID, Flags: flags}, writeid.ID{Origin: 7, Number: number, Low: low}, Cmd(line))
	id, reply := o.ReadReply()
	if id != o.NextID {
		o.TB.Errorf("reply %d to request %d", id, o.NextID)
	}
	return reply
}

// WantRaw sends an encoded request with a write ID, and checks its reply. The ID says that no earlier write is open.
func (o *WriteOrigin) WantRaw(number uint64, flags uint8, raw, want string) {
	o.TB.Helper()
	o.NextID++
	o.SendWithID(bus.Header{ID: o.NextID, Hops: 1, Epoch: 1, Conn: o.ConnID, Flags: flags}, writeid.ID{Origin: 7, Number: number, Low: number}, raw)
	if _, got := o.ReadReply(); got != want {
		o.TB.Errorf("%q with flags %#x: got %q, want %q", raw, flags, got, want)
	}
}
