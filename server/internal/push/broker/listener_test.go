package broker

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// TestDroppedStreamIsReset expects a TCP reset. After an orderly close, the kernel could deliver stale events much
// later.
func TestDroppedStreamIsReset(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	far, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	near, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	l := &listener{broker: new(Broker), conn: near}
	l.out.Lock()
	l.drop()
	l.out.Unlock()
	near.Close() // as the reading goroutine does

	far.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(far); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection has ended with %v", err)
	}
}
