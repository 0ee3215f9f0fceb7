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
