package netloop

import (
	"errors"
	"io"
	"syscall"
	"testing"
)

func TestAbortResetsTheConnection(t *testing.T) {
	_, addr := start(t, Options{NewConn: always(&funcs{data: func(c *Conn, _ []byte) { c.Abort(nil) }})})
	nc := dial(t, addr)
	send(t, nc, "go")
	if _, err := io.ReadAll(nc); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}
