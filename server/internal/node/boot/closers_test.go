package boot

import (
	"errors"
	"io"
	"os"
	"testing"
)

func TestClosersRunInReverseDespiteErrors(t *testing.T) {
	var c closers
	order := ""
	c.push(func() { order += "a" })
	c.pushErr(func() error { order += "b"; return io.EOF })
	c.pushErr(func() error { order += "c"; return os.ErrClosed })
	if err := c.close(); order != "cba" || !errors.Is(err, io.EOF) || !errors.Is(err, os.ErrClosed) {
		t.Errorf("the closers ran in the order %q, and returned %v", order, err)
	}
}
