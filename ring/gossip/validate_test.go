package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// pack encodes a memberlist message from alternating field names and values.
func pack(kind int, fields ...any) []byte { return append([]byte{byte(kind)}, packMap(fields...)...) }

func packMap(fields ...any) []byte {
	b := []byte{0x80 | byte(len(fields)/2)}
	for _, f := range fields {
		switch f := f.(type) {
		case string:
			b = append(b, 0xda)
			b = binary.BigEndian.AppendUint16(b, uint16(len(f)))
			b = append(b, f...)
		case bool:
			b = append(b, 0xc2)
			if f {
				b[len(b)-1]++
			}
		case int:
			b = append(b, 0xd3)
			b = binary.BigEndian.AppendUint64(b, uint64(f))
		}
	}
	return b
}

func labelled(parts ...[]byte) []byte {
	return slices.Concat(append([][]byte{{typeLabel, 2, 'c', '1'}}, parts...)...)
}

var (
	loopback = string([]byte{127, 0, 0, 1})
	allVsn   = string([]byte{1, 5, 2, 0, 0, 0})
	ping     = pack(typePing, "SeqNo", 7, "Node", "")
	newcomer = pack(typeAlive, "Incarnation", 1, "Node", "outsider", "Addr", loopback, "Port", 9, "Meta", "", "Vsn", allVsn)
	states   = slices.Concat(pack(typePushPull, "Nodes", 1, "UserStateLen", 0, "Join", true),
		packMap("Name", "another", "Addr", loopback, "Port", 9, "Meta", "", "Incarnation", 1, "State", 0, "Vsn", allVsn))
)

func compound(messages ...[]byte) []byte {
	b := []byte{typeCompound, byte(len(messages))}
	for _, m := range messages {
		b = binary.BigEndian.AppendUint16(b, uint16(len(m)))
	}
	return append(b, slices.Concat(messages...)...)
}

// badPackets would make memberlist crash or allocate too much.
var badPackets = map[string][]byte{
	"a short list of versions": pack(typeAlive, "Incarnation", 1, "Node", "n", "Addr", loopback, "Port", 9, "Meta", "", "Vsn", "\x01\x05\x02"),
	"no versions":              pack(typeAlive, "Incarnation", 1, "Node", "n", "Addr", loopback, "Port", 9, "Meta", ""),
	"a long name":              pack(typeAlive, "Incarnation", 1, "Node", string(make([]byte, 65)), "Addr", loopback, "Port", 9, "Meta", "", "Vsn", allVsn),
	"compressed":               pack(9, "Algo", 0, "Buf", "x"),
	"nested":                   compound(compound(ping)),
	"a field twice":            pack(typePing, "SeqNo", 7, "SeqNo", 8),
	"a user's message":         {8, 1, 2, 3},
	"a text that breaks off":   {typePing, 0x81, 0xa5, 'S', 'e', 'q', 'N', 'o', 0xdb, 0xff, 0xff, 0xff, 0xff},
	"more than a message":      append(slices.Clone(ping), 0),
	"nothing":                  {},
}

var badStreams = map[string][]byte{
	"a number of nodes below 0": pack(typePushPull, "Nodes", -1, "UserStateLen", 0, "Join", false),
	"too many nodes":            pack(typePushPull, "Nodes", 1<<40, "UserStateLen", 0, "Join", false),
	"a user's state":            pack(typePushPull, "Nodes", 0, "UserStateLen", 1<<40, "Join", false),
	"a user's message":          pack(8, "UserMsgLen", 1<<40),
	"compressed":                pack(9, "Algo", 0, "Buf", "x"),
	"a node without versions":   append(pack(typePushPull, "Nodes", 1, "UserStateLen", 0, "Join", false), packMap("Name", "n", "State", 0)...),
}

func readStream(b []byte) error {
	return (&validator{from: bytes.NewReader(b)}).stream()
}

func TestValidator(t *testing.T) {
	for _, good := range [][]byte{ping, newcomer, compound(ping, newcomer), append([]byte{typeChecksum, 0, 0, 0, 0}, ping...)} {
		if err := checkPacket(labelled(good), "c1"); err != nil {
			t.Errorf("% x: %v", good, err)
		}
		if checkPacket(labelled(good), "c2") == nil || checkPacket(good, "c1") == nil {
			t.Errorf("% x is taken by another cluster", good)
		}
	}
	for name, bad := range badPackets {
		if checkPacket(labelled(bad), "c1") == nil || checkPacket(labelled(compound(ping, bad)), "c1") == nil {
			t.Errorf("%s is taken", name)
		}
	}
	for _, good := range [][]byte{ping, states, pack(typeError, "Error", "no")} {
		if err := readStream(good); err != nil {
			t.Errorf("% x: %v", good, err)
		}
	}
	for name, bad := range badStreams {
		if err := readStream(bad); !errors.Is(err, errMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestMalformedMessagesDoNotCrash checks that a node without a secret survives invalid packets and streams.
func TestMalformedMessagesDoNotCrash(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		p := start(t, ring.NewNodeID(), freeAddr(), "c1", "")
		udp, err := testNet.ListenPacket(freeAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer udp.Close()
		outsider := bus.Identity{ClusterID: func() string { return "c1" }, NodeID: "outsider", Network: testNet}
		for name, bad := range badStreams {
			nc, _, err := bus.Dial(t.Context(), p.addr, bus.KindGossip, outsider, "")
			if err != nil {
				t.Fatal(err)
			}
			_ = nc.SetDeadline(time.Now().Add(waitTimeout))
			if _, err := nc.Write(labelled(bad)); err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, nc) // until the node closes it
			t.Log("sent", name)
			_ = nc.Close()
		}
		wait(t, "a good message comes through after all bad ones", func() bool {
			for _, bad := range badPackets {
				_, _ = udp.WriteTo(labelled(bad), p.bus.Addr())
			}
			_, _ = udp.WriteTo(labelled(newcomer), p.bus.Addr())
			return p.list.ml.NumMembers() == 2
		})
	})
}

// TestNamesAreBounded checks that forged node names neither exhaust memory nor keep real members out.
func TestNamesAreBounded(t *testing.T) {
	belongs := func(id ring.NodeID) bool { return id == "joined" || id == "dead" }
	d := &delegate{cfg: Config{Self: Member{ID: "self"}, Belongs: belongs}, log: slog.New(slog.DiscardHandler)}
	d.mu.table = map[ring.NodeID]Member{"self": {}, "dead": {State: Dead}}
	meta, err := encodeMeta(Member{})
	if err != nil {
		t.Fatal(err)
	}
	come := func(name string) bool {
		n := &memberlist.Node{Name: name, Meta: meta}
		if d.NotifyAlive(n) != nil {
			return false
		}
		d.NotifyJoin(n)
		return true
	}
	for i := range maxUnknownNodes {
		if !come(fmt.Sprint("outsider", i)) {
			t.Fatalf("outsider %d is refused", i)
		}
	}
	if come("another") {
		t.Error("there is no end to new nodes")
	}
	if !come("joined") {
		t.Error("a node of the cluster is kept out")
	}
	for _, id := range []ring.NodeID{"self", "dead", "joined"} {
		if _, known := d.mu.table[id]; !known {
			t.Errorf("%s is forgotten for outsiders", id)
		}
	}
	if len(d.mu.table) > tableMax {
		t.Errorf("%d nodes are remembered", len(d.mu.table))
	}
}

// fakeNet is a transport that feeds test input to memberlist and sends nothing.
type fakeNet struct {
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func (*fakeNet) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 1, nil
}
func (*fakeNet) WriteTo([]byte, string) (time.Time, error)           { return time.Now(), nil }
func (f *fakeNet) PacketCh() <-chan *memberlist.Packet               { return f.packets }
func (f *fakeNet) StreamCh() <-chan net.Conn                         { return f.streams }
func (*fakeNet) DialTimeout(string, time.Duration) (net.Conn, error) { return nil, io.EOF }
func (*fakeNet) Shutdown() error                                     { return nil }

// fakeConn serves fixed bytes and signals when it is closed.
type fakeConn struct {
	*bytes.Reader
	once   sync.Once
	closed chan struct{}
}

func (*fakeConn) Write(p []byte) (int, error)      { return len(p), nil }
func (*fakeConn) LocalAddr() net.Addr              { return &net.UDPAddr{} }
func (*fakeConn) RemoteAddr() net.Addr             { return &net.UDPAddr{} }
func (*fakeConn) SetDeadline(time.Time) error      { return nil }
func (*fakeConn) SetReadDeadline(time.Time) error  { return nil }
func (*fakeConn) SetWriteDeadline(time.Time) error { return nil }
func (c *fakeConn) Close() error                   { c.once.Do(func() { close(c.closed) }); return nil }

// FuzzValidator checks that no message that passes validation crashes memberlist.
func FuzzValidator(f *testing.F) {
	for _, b := range [][]byte{ping, newcomer, compound(ping, newcomer), pack(typeSuspect, "Incarnation", 1, "Node", "self", "From", "x")} {
		f.Add(b, false)
	}
	f.Add(states, true)
	for _, b := range badPackets {
		f.Add(b, false)
	}
	for _, b := range badStreams {
		f.Add(b, true)
	}
	wire := &fakeNet{packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	belongs := func(ring.NodeID) bool { return false }
	l := &List{cfg: Config{Self: Member{ID: "self"}, ClusterID: "c1", NodeTimeout: time.Hour, Belongs: belongs}, log: slog.New(slog.DiscardHandler)}
	b, err := bus.Listen("127.0.0.1:0", bus.Identity{ClusterID: func() string { return "c1" }, NodeID: "self"}, nil)
	if err != nil {
		f.Fatal(err)
	}
	defer b.Close()
	l.cfg.Bus, l.mu.table = b, map[ring.NodeID]Member{}
	mc := l.memberlistConfig()
	mc.Transport = wire
	ml, err := memberlist.Create(mc)
	if err != nil {
		f.Fatal(err)
	}
	defer func() { _ = ml.Shutdown() }()
	var unread atomic.Int64
	f.Fuzz(func(t *testing.T, b []byte, stream bool) {
		b = labelled(b)
		if !stream {
			if checkPacket(b, "c1") == nil {
				wire.packets <- &memberlist.Packet{Buf: b, From: &net.UDPAddr{}}
			}
			return
		}
		c := &fakeConn{Reader: bytes.NewReader(b), closed: make(chan struct{})}
		wire.streams <- &checkedConn{Conn: c, label: "c1", unread: &unread}
		<-c.closed
		if unread.Load() != 0 {
			t.Fatalf("%d bytes are counted after the end", unread.Load())
		}
	})
}
