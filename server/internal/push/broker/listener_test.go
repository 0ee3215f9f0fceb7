package broker

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// TestGivenUpStreamIsReset: the connection of a node that is given up is reset. After an orderly end, the system would go on sending its items, however late that succeeds.
func TestGivenUpStreamIsReset(t *testing.T) {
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
	l := &listener{n: new(Broker), conn: near}
	l.out.Lock()
	l.end()
	l.out.Unlock()
	near.Close() // as whoever reads it does

	far.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(far); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection has ended with %v", err)
	}
}
