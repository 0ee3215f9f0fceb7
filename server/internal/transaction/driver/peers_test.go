package driver

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// pieces is a connection that delivers a stream in pieces of the given lengths, and then ends.
type pieces struct {
	net.Conn
	all   []byte
	sizes []byte
}

func (p *pieces) Read(b []byte) (int, error) {
	if len(p.all) == 0 {
		return 0, io.EOF
	}
	n := len(p.all)
	if len(p.sizes) > 0 {
		n = min(n, int(p.sizes[0])+1)
		p.sizes = p.sizes[1:]
	}
	n = copy(b, p.all[:n])
	p.all = p.all[n:]
	return n, nil
}

func framed(list ...txn.Message) (b []byte) {
	for i := range list {
		start := len(b)
		b = txn.AppendMessage(append(b, 0, 0, 0, 0), &list[i], nil)
		binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start-lengthBytes))
	}
	return b
}

func readAll(all, sizes []byte) ([]txn.Message, error) {
	n := &Driver{}
	n.queue.wake = make(chan struct{}, 1)
	err := n.read(&pieces{all: all, sizes: sizes}, "other")
	return n.queue.mu.messages, err
}

// TestMessagesInPieces: messages come whole, wherever the stream is cut.
func TestMessagesInPieces(t *testing.T) {
	long := bytes.Repeat([]byte("long"), 100_000)
	want := []txn.Message{
		{Kind: txn.Drop, Slot: 1}, {Kind: txn.Run, Slots: []uint16{2}, Command: long}, {Kind: txn.Result, Slot: 3, Result: []byte("short")}, {Kind: txn.Hold, Slot: 4},
	}
	for _, sizes := range [][]byte{nil, {0, 0, 0, 0, 0}, bytes.Repeat([]byte{200}, 3000)} {
		got, err := readAll(framed(want...), sizes)
		if !errors.Is(err, io.EOF) || len(got) != len(want) {
			t.Fatalf("%d messages, %v", len(got), err)
		}
		for i := range got {
			if got[i].Kind != want[i].Kind || got[i].Slot != want[i].Slot || !bytes.Equal(got[i].Command, want[i].Command) || got[i].From != "other" {
				t.Errorf("message %d is of kind %d for slot %d, from %q", i, got[i].Kind, got[i].Slot, got[i].From)
			}
		}
	}
	if _, err := readAll([]byte{0xff, 0xff, 0xff, 0xff}, nil); !errors.Is(err, errMessage) {
		t.Errorf("a message of 4 GB: %v", err)
	}
}

// TestTornMessageEndsWithItsConnection: the rest of a message never leaves on another connection, where it would be taken for messages.
func TestTornMessageEndsWithItsConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var beside sync.WaitGroup
	defer beside.Wait()
	defer cancel()
	gate := make(chan struct{}) // before each goroutine
	close(gate)
	n := &Driver{opt: Options{
		NodeTimeout: time.Second, Context: ctx, Go: func(fn func()) { open := gate; beside.Go(func() { <-open; fn() }) }, Logger: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, addr string, _ ring.NodeID) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
	}}
	n.m, n.peers = ring.NewMap(), map[ring.NodeID]*peer{}
	n.m.Nodes = []ring.Node{{ID: "other", Bus: l.Addr().String()}}
	say := func(command []byte) {
		n.send(&txn.Message{Kind: txn.Run, To: "other", Slots: []uint16{1}, Command: command})
		n.peers["other"].flush(true)
	}
	accept := func() net.Conn {
		nc, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		return nc
	}
	say([]byte("first"))
	nc := accept()
	defer nc.Close()
	if _, err := io.ReadFull(nc, make([]byte, lengthBytes)); err != nil {
		t.Fatal(err)
	}
	p := n.peers["other"]
	await := func(cond func() bool) {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for done := false; !done; <-tick.C {
			p.mu.Lock()
			done = cond()
			p.mu.Unlock()
		}
	}
	idle := func() bool { return !p.mu.writing }
	await(idle)
	gate = make(chan struct{})
	say(bytes.Repeat(framed(txn.Message{Kind: txn.Drop, Slot: 7}), 1<<20)) // more than the system takes at once
	nc.(*net.TCPConn).SetLinger(0)
	nc.Close()
	await(func() bool { return p.mu.nc == nil })
	close(gate)
	await(idle)
	say([]byte("last"))
	nc = accept()
	defer nc.Close()
	await(idle)
	p.mu.Lock()
	p.mu.nc.(*net.TCPConn).CloseWrite() // all is written
	p.mu.Unlock()
	other := &Driver{}
	other.queue.wake = make(chan struct{}, 1)
	_ = other.read(nc, "self")
	if got := other.queue.mu.messages; len(got) != 1 || string(got[0].Command) != "last" {
		t.Errorf("%d messages came on the next connection", len(got))
	}
}

// FuzzRead: whatever another node sends, it costs no more than its connection.
func FuzzRead(f *testing.F) {
	f.Add(framed(txn.Message{Kind: txn.Drop, Slot: 1}, txn.Message{Kind: txn.Hold}), []byte{3, 4})
	f.Add([]byte{1, 0, 0, 0, 0}, []byte{})
	f.Fuzz(func(t *testing.T, all, sizes []byte) {
		if _, err := readAll(all, sizes); err == nil {
			t.Error("the stream has no end")
		}
	})
}

// TestHalfMessage: when a connection breaks in the middle of a message, the next one does not begin with the rest of it.
func TestHalfMessage(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	p := &peer{id: "other", n: &Driver{opt: Options{Context: ctx, Go: all.Go, Dial: func(context.Context, string, ring.NodeID) (net.Conn, error) {
		return net.Dial("tcp", ln.Addr().String())
	}}}}
	broken, _ := net.Pipe()
	p.mu.half, p.mu.unsent = broken, framed(txn.Message{Kind: txn.Run, Slots: []uint16{2}, Command: []byte("SET a b")})[9:]
	p.write("")
	p.mu.unsent = framed(txn.Message{Kind: txn.Drop, Slot: 7})
	p.write("")
	nc, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	want := framed(txn.Message{Kind: txn.Drop, Slot: 7})
	got := make([]byte, len(want))
	if _, err := io.ReadFull(nc, got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the new connection begins with %x, %v, not with %x", got, err, want)
	}
}
