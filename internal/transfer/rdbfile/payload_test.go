package rdbfile

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

func TestTakeFreesChunksOfReusedBuffer(t *testing.T) {
	var b payloadBuffer
	for _, size := range []int{33 * chunkSize, 9, 3 * chunkSize} {
		b.begin(rdb.TypeString)
		b.write(bytes.Repeat([]byte("abc"), size/3))
		p := b.finish(rdb.MaxVersion)
		if want := p.AppendTo(nil); len(want) != size+payloadOverhead || !bytes.Equal(p.Take(), want) {
			t.Errorf("%d bytes: the payload differs", size)
		}
		if kept := b.chunks.Len(); kept > 5*chunkSize {
			t.Errorf("%d bytes: the buffer keeps %d", size, kept)
		}
	}
}
