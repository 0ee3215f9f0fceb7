package gossip

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

func keyringOf(secrets ...string) *keyring {
	return &keyring{id: bus.Identity{Guard: bus.NewGuard(bus.Policy{Secrets: secrets})}, cluster: "c1"}
}

// emptyPing is a valid packet.
func emptyPing() []byte { return append(labelHeader("c1"), typePing, 0x80) }

func TestKeyringFollowsRotation(t *testing.T) {
	steps := [][]string{{""}, {"", "a"}, {"a", ""}, {"a"}, {"a", "b"}, {"b", "a"}, {"b"}}
	sender, receiver := keyringOf(""), keyringOf("")
	for _, from := range steps {
		sender.id.Guard.Set(bus.Policy{Secrets: from})
		sent, err := sender.sealPacket(emptyPing())
		if err != nil || bytes.Equal(sent, emptyPing()) != (from[0] == bus.NoSecret) {
			t.Fatalf("%q sends %q, %v", from, sent, err)
		}
		for _, to := range steps {
			receiver.id.Guard.Set(bus.Policy{Secrets: to})
			got, err := receiver.openPacket(sent)
			if (err == nil) != slices.Contains(to, from[0]) || err == nil && !bytes.Equal(got, emptyPing()) {
				t.Errorf("%q to %q: %q, %v", from, to, got, err)
			}
		}
	}
}

// bareTransport leaves encryption to memberlist, as nodes before 0.3.0 do.
type bareTransport struct{ *transport }

func (t bareTransport) DialAddressTimeout(a memberlist.Address, _ time.Duration) (net.Conn, error) {
	nc, _, err := bus.Dial(t.ctx, a.Addr, bus.KindGossip, t.bus.Identity(), "")
	return nc, err
}

func TestWireFormatIsMemberlists(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ours, addr := start(t, ring.NewNodeID(), freeAddr(), "c1", "s"), freeAddr()
		id := ours.bus.Identity()
		id.NodeID = "old"
		b, err := bus.Listen(addr, id, nil)
		check(b, err)
		defer b.Close()
		udp, err := testNet.ListenPacket(addr)
		check(udp, err)
		tr := &transport{
			bus: b, advertise: addr, udp: udp, keys: keyringOf(bus.NoSecret), ctx: t.Context(), cancel: func() {},
			packets: make(chan *memberlist.Packet, packetQueue), streams: make(chan net.Conn, streamQueue),
		}
		b.Handle(bus.KindGossip, func(nc net.Conn, _ bus.Peer) { tr.streams <- nc })
		tr.wg.Go(func() {
			for {
				buf := make([]byte, packetMax)
				n, from, err := udp.ReadFrom(buf)
				if err != nil {
					return
				}
				tr.packets <- &memberlist.Packet{Buf: buf[:n], From: from}
			}
		})
		mc := memberlist.DefaultLANConfig()
		mc.Name, mc.Label, mc.Transport, mc.EnableCompression = "old", "c1", bareTransport{tr}, false
		mc.Logger = stdLogger(slog.New(slog.DiscardHandler))
		mc.SecretKey, _ = hkdf.Key(sha256.New, []byte("s"), []byte("c1"), "ringcache gossip key 1", 32)
		old, err := memberlist.Create(mc)
		check(old, err)
		defer func() { _ = old.Shutdown() }()
		check(old.Join([]string{ours.addr}))
		check(ours.list.ml.Join([]string{addr}))
		check(ours.list.ml.Ping("old", udp.LocalAddr()))
	})
}

// bufferConn reads and writes a buffer.
type bufferConn struct {
	net.Conn
	buf *bytes.Buffer
}

func (c bufferConn) Read(p []byte) (int, error)  { return c.buf.Read(p) }
func (c bufferConn) Write(p []byte) (int, error) { return c.buf.Write(p) }

// Whatever is done to an encrypted packet or stream, it yields the original or an error.
func FuzzSealed(f *testing.F) {
	keys := keyringOf("a", "b")
	key, _ := newCipher("a", "c1")
	stream := func(buf *bytes.Buffer) net.Conn {
		return &sealedConn{Conn: bufferConn{buf: buf}, key: key, cluster: "c1"}
	}
	packet, _ := keys.sealPacket(emptyPing())
	written := bytes.NewBuffer(labelHeader("c1"))
	_, _ = stream(written).Write(emptyPing()[written.Len():])
	f.Add(packet)
	f.Add(written.Bytes())
	f.Fuzz(func(t *testing.T, p []byte) {
		if got, err := keys.openPacket(p); err == nil && !bytes.Equal(got, emptyPing()) {
			t.Fatalf("the packet yields %q", got)
		}
		if got, _ := io.ReadAll(stream(bytes.NewBuffer(p))); len(got) > 0 && !bytes.Equal(got, emptyPing()) {
			t.Fatalf("the stream yields %q", got)
		}
	})
}
