package replication

import (
	"bytes"
	"testing"
)

func (b *buffer) joined(from uint64, limit int) []byte {
	parts, _ := b.lend(nil, from, limit)
	return bytes.Join(parts, nil)
}

// Another event loop may overflow a stream, and append to it, while its bytes are being written to the socket.
func TestLentBytesSurviveReset(t *testing.T) {
	var b buffer
	want := bytes.Repeat([]byte("old"), chunkSize+1)
	b.append(want)
	parts, end := b.lend(nil, 0, len(want))
	b.reset()
	b.append(bytes.Repeat([]byte("new"), 4*chunkSize))
	if !bytes.Equal(bytes.Join(parts, nil), want) {
		t.Error("the lent bytes have changed")
	}
	if got := b.joined(end, 6); string(got) != "newnew" {
		t.Errorf("the stream continues with %q", got)
	}
}
