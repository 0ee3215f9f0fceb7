package rdb

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// checkStringReader reads an encoded string in pieces of step bytes, and compares that with Reader.String.
func checkStringReader(t *testing.T, encoded []byte, step int) {
	whole, pieces := NewReader(encoded, 1<<24), NewReader(encoded, 1<<24)
	want, wantErr := whole.String(nil)
	var got []byte
	s, err := pieces.OpenString()
	for err == nil && s.Len() > 0 {
		var piece []byte
		piece, err = s.Take(uint64(min(step, s.Len())))
		got = append(got, piece...)
	}
	if (err == nil) != (wantErr == nil) || err == nil && (!bytes.Equal(got, want) || pieces.Remaining() != whole.Remaining()) {
		t.Fatalf("in steps of %d: %d bytes, %v; want %d bytes, %v", step, len(got), err, len(want), wantErr)
	}
}

func encodeLZF(src []byte, size int) []byte {
	return append(AppendLength(AppendLength([]byte{encLZF}, uint64(len(src))), uint64(size)), src...)
}

func TestStringReader(t *testing.T) {
	random := testenv.Rand(t)
	text := make([]byte, 4*windowBytes)
	for i := range text { // literals, and matches of the greatest offset and length
		if text[i] = byte(random.Uint32()); i > lzfMaxOffset && i%2000 < 1000 {
			text[i] = text[i-lzfMaxOffset]
		}
	}
	for _, text := range [][]byte{text, make([]byte, len(text))} {
		src, _ := compress(nil, text, 2*len(text))
		for _, step := range []int{1, 1000, windowBytes, windowBytes + 1, len(text)} {
			for _, size := range []int{len(text), len(text) - 1, len(text) + 1, 0} {
				checkStringReader(t, encodeLZF(src, size), step)
			}
			checkStringReader(t, encodeLZF(src[:len(src)-1], len(text)), step)
			checkStringReader(t, encodeLZF(append(src, 0), len(text)), step)
		}
	}
}

func FuzzStringReader(f *testing.F) {
	f.Add(encodeLZF([]byte("\x00a\xe0\xff\x00"), 265), byte(7))
	f.Add([]byte("\xc0\x07"), byte(0))
	f.Fuzz(func(t *testing.T, encoded []byte, step byte) { checkStringReader(t, encoded, 1+int(step)) })
}
