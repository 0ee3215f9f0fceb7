package bus

import (
	"syscall"
	"testing"
)

// Send must set TCP_USER_TIMEOUT to two node timeouts.
func TestUserTimeout(t *testing.T) {
	c, goroutines, _ := tcpChannel(t)
	c.Send([]byte("message"))
	(<-goroutines)()
	defer (<-goroutines)()
	defer c.Close()
	want := int(2 * c.cfg.NodeTimeout.Milliseconds())
	err := rawConn(c.out.nc).Control(func(fd uintptr) {
		if got, err := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout); err != nil || got != want {
			t.Errorf("the limit is %d ms, %v; want %d ms", got, err, want)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
