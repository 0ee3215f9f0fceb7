package netloop

import (
	"bytes"
	"testing"
)

// Between requests the longest reply fits. Afterwards a connection keeps only a buffer of its output's size.
func TestWorkBuffer(t *testing.T) {
	l := new(Loop)
	var work *byte
	for _, size := range []int{0, 1, 600, LargeOutput - 1} {
		c, want := &Conn{loop: l}, []byte("earlier")
		c.Out = append(c.Out, want...)
		c.BeginReplies()
		if work == nil {
			work = &c.Out[0]
		}
		reply := bytes.Repeat([]byte("r"), max(0, size-len(want)))
		c.Out, want = append(c.Out, reply...), append(want, reply...)
		if c.FlushIfLarge(LargeOutput) || cap(c.Out)-len(c.Out) < MaxReply || &c.Out[0] != work {
			t.Errorf("after %d bytes: flushed, or only %d bytes are free, or the buffer is new", size, cap(c.Out)-len(c.Out))
		}
		if c.EndReplies(); !bytes.Equal(c.Out, want) || cap(c.Out) > max(2*len(want), minOutput) {
			t.Errorf("%d bytes of output became %d, in a buffer of %d", len(want), len(c.Out), cap(c.Out))
		}
	}
}
