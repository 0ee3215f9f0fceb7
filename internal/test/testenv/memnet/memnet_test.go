package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const addr = "127.0.0.1:7000"

func TestConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		if _, err := n.Dial(t.Context(), addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial without a listener: %v", err)
		}
		l, _ := n.Listen(addr)
		if _, err := n.Listen(addr); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("second listener: %v", err)
		}
		client, _ := n.Dial(t.Context(), addr)
		server, _ := l.Accept()

		began := time.Now()
		server.SetDeadline(began.Add(time.Hour))
		if _, err := server.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Hour {
			t.Errorf("read with a deadline: %v after %v", err, time.Since(began))
		}
		server.SetDeadline(time.Time{})

		began = time.Now()
		client.Write([]byte("hello"))
		client.Close()
		first := make([]byte, 2)
		server.Read(first)
		if rest, err := io.ReadAll(server); string(first) != "he" || string(rest) != "llo" || err != nil || time.Since(began) != Latency {
			t.Errorf("read %q and %q, %v, after %v", first, rest, err, time.Since(began))
		}
		if _, err := server.Write(first); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write to a closed peer: %v", err)
		}

		unaccepted, _ := n.Dial(t.Context(), addr)
		l.Close()
		if _, err := unaccepted.Read(first); err != io.EOF {
			t.Errorf("read after the listener has closed: %v", err)
		}
	})
}

func TestPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		a, _ := n.ListenPacket(addr)
		b, _ := n.ListenPacket("127.0.0.1:7001")
		a.WriteTo([]byte("truncated"), b.LocalAddr())
		a.WriteTo([]byte("next"), b.LocalAddr())
		for _, want := range []string{"trun", "next"} {
			got := make([]byte, 4)
			if _, from, err := b.ReadFrom(got); string(got) != want || from.String() != addr || err != nil {
				t.Errorf("read %q from %v, %v; want %q", got, from, err, want)
			}
		}
		time.AfterFunc(time.Second, func() { b.Close() })
		if _, _, err := b.ReadFrom(nil); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read from a socket that closes: %v", err)
		}
	})
}
