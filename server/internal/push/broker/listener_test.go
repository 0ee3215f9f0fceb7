package broker

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"time"
)

// TestDroppedStreamIsReset expects a TCP reset. After an orderly close, the kernel could deliver stale events much
// later.
func TestDroppedStreamIsReset(t *testing.T) {
	c := newTestCluster(t, neverTimeout, "a", "b")
	far, near, err := c.connect()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	n := c.start("a")
	n.opt.Go(func() { n.Accept(near, "b") })
	far.SetDeadline(time.Now().Add(testTimeout))
	far.Write(frames(hello(0, 0, 1)))
	if _, err := readFirst(far, frameWelcome); err != nil {
		t.Fatal(err)
	}
	l := (*n.listeners.Load())[0]
	l.out.Lock()
	l.drop()
	l.out.Unlock()

	if _, err := io.ReadAll(far); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection has ended with %v", err)
	}
}
