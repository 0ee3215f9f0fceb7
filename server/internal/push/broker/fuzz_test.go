package broker

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// replayConn is a connection that reads fixed bytes and discards writes.
type recording struct {
	net.Conn
	in io.Reader
}

func (r *recording) Read(p []byte) (int, error)  { return r.in.Read(p) }
func (r *recording) Write(p []byte) (int, error) { return len(p), nil }
func (r *recording) Close() error                { return nil }
func (r *recording) SetDeadline(time.Time) error { return nil }

func frames(items ...*Item) (p []byte) {
	for _, it := range items {
		p = it.appendTo(p)
	}
	return p
}

var twoNodes = mapOf("a", "b")

// FuzzFromListener checks that dropping a listener frees all its state, whatever it has sent.
func FuzzFromListener(f *testing.F) {
	fresh := hello(0, 0, 1)
	f.Add(frames(fresh, wishFrame(Channel, []byte("c"), 2), wishFrame(Pattern, []byte("*"), 1), signal(frameSync, 1, 1), signal(frameAck, 26, 0)))
	f.Add(frames(fresh, wishFrame(Change, []byte("[a"), 1), wishFrame(Change, []byte("[a"), 0), wishFrame(Lost, nil, 1)))
	f.Add(frames(hello(7, 1<<63, 0), signal(frameAck, 1<<63, 0)))
	f.Fuzz(func(t *testing.T, p []byte) {
		opt, stop := options("a", calm, func() *ring.Map { return twoNodes })
		n := New(opt)
		n.Accept(&recording{in: bytes.NewReader(p)}, "b")
		n.Publish(&Item{Kind: Channel, Name: []byte("c")})
		n.mu.Lock()
		for _, l := range n.mu.listeners {
			n.forget(l)
		}
		n.mu.Unlock()
		stop()
		for kind := range Kind(kinds) {
			if n.Wanted(kind) || n.wishes.bytes.Load() != 0 || n.unacked.Load() != 0 {
				t.Fatalf("something is left of kind %d", kind)
			}
		}
	})
}

// FuzzFromSource checks that arbitrary stream bytes yield only valid events, with StreamRestored and StreamLost paired.
func FuzzFromSource(f *testing.F) {
	welcome := signal(frameWelcome, 7, 0)
	f.Add(frames(welcome, signal(frameSynced, 1, 1), &Item{Kind: Channel, Stamp: Stamp{1, 2}, Name: []byte("c"), Body: []byte("hello")}, &Item{Kind: Monitor}))
	f.Add(frames(welcome, &Item{Kind: Lost, Name: []byte("b")}))
	f.Add(append(frames(welcome), 1, 0, 255, 255, 255, 255, 0, 0, 0, 0))
	f.Fuzz(func(t *testing.T, p []byte) {
		if len(p) > lead/2 { // the stream would wait for the loop
			return
		}
		opt, stop := options("a", calm, func() *ring.Map { return twoNodes })
		defer stop()
		n, l, got := New(opt), new(Loop), new(picky)
		n.AddLoop(l, func(func()) bool { return true })
		l.SetAudience(got, Channel, Shard, Change, Tracked, Monitor)
		l.Want(Channel, "c", 1)
		(&source{n: n, id: "b"}).serve(opt.Context, &recording{in: bytes.NewReader(p)})
		done := false
		for l.InTurn(func() { done = true }); !done; l.Work() {
			l.Begin()
		}
		var changes []byte
		for _, kind := range got.given {
			if kind == Lost || kind == Back {
				changes = append(changes, byte(kind))
			}
		}
		if len(changes) > 0 && !bytes.Equal(changes, []byte{byte(Back), byte(Lost)}) {
			t.Fatalf("the loop has got %d", got.given)
		}
	})
}
