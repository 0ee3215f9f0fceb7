package driver

import (
	"net"
	"syscall"
	"testing"
	"time"
)

// TestLimitSilence: the system takes the limit.
func TestLimitSilence(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	raw, err := nc.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	limitSilence(raw, 2*time.Second)
	err = raw.Control(func(fd uintptr) {
		if got, err := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout); err != nil || got != 2000 {
			t.Errorf("the limit is %d ms, %v", got, err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
