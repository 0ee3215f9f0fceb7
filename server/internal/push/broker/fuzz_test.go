package broker

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// replay returns a connection that reads fixed bytes and discards writes.
func replay(t *testing.T, p []byte) net.Conn {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]net.Conn
	var peer sync.WaitGroup
	t.Cleanup(peer.Wait)
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		ends[i], err = net.FileConn(file)
		if file.Close(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ends[i].Close() })
	}
	peer.Go(func() { ends[1].Write(p); ends[1].(*net.UnixConn).CloseWrite() })
	peer.Go(func() { io.Copy(io.Discard, ends[1]) })
	return ends[0]
}

func frames(items ...*Event) (p []byte) {
	for _, ev := range items {
		p = ev.appendTo(p)
	}
	return p
}

var twoNodes = mapOf("a", "b")

// FuzzFromListener checks that dropping a listener frees all its state, whatever it has sent.
func FuzzFromListener(f *testing.F) {
	fresh := hello(0, 0, 1)
	f.Add(frames(fresh, subscriptionFrame(Channel, []byte("c"), 2), subscriptionFrame(Pattern, []byte("*"), 1), controlFrame(frameSync, 1, 1), controlFrame(frameAck, 26, 0)))
	f.Add(frames(fresh, subscriptionFrame(Change, []byte("[a"), 1), subscriptionFrame(Change, []byte("[a"), 0), subscriptionFrame(StreamLost, nil, 1)))
	f.Add(frames(hello(7, 1<<63, 0), controlFrame(frameAck, 1<<63, 0)))
	f.Fuzz(func(t *testing.T, p []byte) {
		opt, stop := options("a", neverTimeout, func() *ring.Map { return twoNodes })
		n := New(opt)
		startLoop(t, n)
		n.Accept(replay(t, p), "b")
		n.Publish(&Event{Kind: Channel, Name: []byte("c")})
		n.mu.Lock()
		for _, l := range n.mu.listeners {
			n.removeListener(l)
		}
		n.mu.Unlock()
		stop()
		for kind := range Kind(kinds) {
			if n.HasSubscribers(kind) || n.subs.bytes.Load() != 0 || n.unacked.Load() != 0 {
				t.Fatalf("something is left of kind %d", kind)
			}
		}
	})
}

// FuzzFromSource checks that arbitrary stream bytes yield only valid events, with StreamRestored and StreamLost paired.
func FuzzFromSource(f *testing.F) {
	welcome := controlFrame(frameWelcome, 7, 0)
	f.Add(frames(welcome, controlFrame(frameSynced, 1, 1), &Event{Kind: Channel, Stamp: Stamp{1, 2}, Name: []byte("c"), Body: []byte("hello")}, &Event{Kind: Monitor}))
	f.Add(frames(welcome, &Event{Kind: StreamLost, Name: []byte("b")}))
	f.Add(append(frames(welcome), 1, 0, 255, 255, 255, 255, 0, 0, 0, 0))
	f.Fuzz(func(t *testing.T, p []byte) {
		if len(p) > maxLag/2 { // the stream would wait for the loop
			return
		}
		opt, stop := options("a", neverTimeout, func() *ring.Map { return twoNodes })
		defer stop()
		n, l, got := New(opt), new(Loop), new(slowConsumer)
		startLoop(t, n)
		n.AddLoop(l, func(func()) bool { return true })
		l.SetConsumer(got, Channel, Shard, Change, Tracked, Monitor)
		l.AddSubscribers(Channel, "c", 1)
		(&source{broker: n, id: "b"}).serve(opt.Context, replay(t, p))
		done := false
		for l.AfterDelivery(func() { done = true }); !done; l.Work() {
			l.Begin()
		}
		var changes []byte
		for _, kind := range got.delivered {
			if kind == StreamLost || kind == StreamRestored {
				changes = append(changes, byte(kind))
			}
		}
		if len(changes) > 0 && !bytes.Equal(changes, []byte{byte(StreamRestored), byte(StreamLost)}) {
			t.Fatalf("the loop has got %d", got.delivered)
		}
	})
}
