package longcopy

import (
	"bytes"
	"testing"
)

func TestMoveKeepsDataAndNeighbours(t *testing.T) {
	const margin = 100
	want := bytes.Repeat([]byte("0123456"), minDiscarded/3)
	all := bytes.Clone(want)
	src := all[margin : len(all)-margin]
	dst := make([]byte, len(src))
	Move(dst, src)
	if !bytes.Equal(dst, want[margin:len(want)-margin]) {
		t.Error("the copy differs")
	}
	if !bytes.Equal(all[:margin], want[:margin]) || !bytes.Equal(all[len(all)-margin:], want[len(all)-margin:]) {
		t.Error("bytes outside the source have changed")
	}
}

func TestGrowPrivateKeepsContents(t *testing.T) {
	var b, want []byte
	part := make([]byte, chunkSize)
	moves := 0
	for i := range 3 * minDiscarded / chunkSize {
		part[0], part[len(part)-1] = byte(i+1), byte(i+1)
		had := cap(b)
		if b = GrowPrivate(b, len(part)); cap(b) != had {
			moves++
		}
		b, want = append(b, part...), append(want, part...)
	}
	if !bytes.Equal(b, want) || moves > 7 {
		t.Errorf("after %d moves, the contents are equal: %v", moves, bytes.Equal(b, want))
	}
}
