package bus

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// rawSyscallPair returns both wrapped ends of a connection, and the second end unwrapped.
func rawSyscallPair(t *testing.T) (a, b net.Conn, plain *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if a, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return WithRawSyscalls(a), WithRawSyscalls(b), b.(*net.TCPConn)
}

// Writes larger than the socket buffers arrive intact, followed by EOF.
func TestRawSyscallTransfer(t *testing.T) {
	for _, size := range []int{0, 1, 64 << 10, 20<<20 + 1} {
		a, b, _ := rawSyscallPair(t)
		sent, wrote := make([]byte, size), make(chan error, 1)
		_, _ = rand.NewChaCha8([32]byte{1}).Read(sent)
		go func() {
			n, err := a.Write(sent)
			if err == nil && n != size {
				err = io.ErrShortWrite
			}
			wrote <- errors.Join(err, a.Close())
		}()
		got, err := io.ReadAll(b)
		if err = errors.Join(err, <-wrote); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%d of %d bytes have come: %v", len(got), size, err)
		}
	}
}

// The errors must match those of package net.
func TestRawSyscallErrors(t *testing.T) {
	a, _, plain := rawSyscallPair(t)
	_ = a.SetDeadline(time.Now().Add(20 * time.Millisecond))
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a read that nobody answers: %v", err)
	}
	_ = a.SetDeadline(time.Now().Add(20 * time.Millisecond))
	if n, err := a.Write(make([]byte, 64<<20)); !errors.Is(err, os.ErrDeadlineExceeded) || n == 64<<20 {
		t.Errorf("a write that nobody takes: %d, %v", n, err)
	}
	_ = a.SetDeadline(time.Time{})
	_ = plain.SetLinger(0)
	_ = plain.Close()
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a read after a reset: %v", err)
	}
	if _, err := a.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a write after a reset: %v", err)
	}
	_ = a.Close()
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read after the end: %v", err)
	}
}
