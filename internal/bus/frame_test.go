package bus

import (
	"bytes"
	"testing"
)

// Collecting a series of frames in one buffer must reallocate rarely, although each size is only known from its header.
func TestAppendPartialGrowth(t *testing.T) {
	const frames, size = 100, 300 << 10
	p := make([]byte, maxRead)
	in := make([]byte, maxRead)
	moves := 0
	for len(in) < frames*size {
		had := cap(in)
		if in = AppendPartial(in, p, (len(in)/size+1)*size); cap(in) != had {
			moves++
		}
	}
	if moves > frames/4 {
		t.Errorf("%d frames moved the buffer %d times", frames, moves)
	}
}

func TestAppendReplyHeader(t *testing.T) {
	want := AppendHeader([]byte("x"), Header{Bytes: MaxPayload, ID: 0xfedcba98, Type: FrameReply, Flags: FlagMoved})
	if got := AppendReplyHeader([]byte("x"), 0xfedcba98, FlagMoved, MaxPayload); string(got) != string(want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// However the input is cut into reads, and wherever the handler stops early, it sees each frame once and in order.
func FuzzFrameBuffer(f *testing.F) {
	f.Add([]byte{0, 1, 200, 30, 0, 255}, []byte{3, 40, 255, 1}, uint8(0))
	f.Add([]byte{90, 90, 90, 90}, []byte{100}, uint8(1))
	f.Fuzz(func(t *testing.T, sizes, reads []byte, limit uint8) {
		var input, handled []byte
		for i, size := range sizes {
			input = append(AppendReplyHeader(input, uint32(i), 0, int(size)), bytes.Repeat([]byte{byte(i)}, int(size))...)
		}
		handle := func(p []byte) ([]byte, error) {
			for n := 0; limit == 0 || n < int(limit); n++ {
				size := FrameSize(p)
				if size == 0 || size > len(p) {
					break
				}
				handled, p = append(handled, p[:size]...), p[size:]
			}
			return p, nil
		}
		var b FrameBuffer
		feed := func(p []byte) {
			p = bytes.Clone(p)
			if err := b.Feed(p, handle); err != nil {
				t.Fatal(err)
			}
			clear(p) // as the next read would
		}
		left := input
		for _, n := range reads {
			read := left[:min(int(n), len(left))]
			feed(read)
			left = left[len(read):]
		}
		feed(left)
		for range sizes {
			feed(nil)
		}
		if !bytes.Equal(handled, input) {
			t.Errorf("handled %x, want %x", handled, input)
		}
	})
}

// Only the bytes of a partial frame are copied. The frames after it are handled in place.
func TestFrameBufferCopiesOneFrame(t *testing.T) {
	frame := append(AppendReplyHeader(nil, 1, 0, 100), make([]byte, 100)...)
	input := bytes.Repeat(frame, 3)
	var b FrameBuffer
	var last []byte
	for _, read := range [][]byte{input[:50], input[50:]} {
		_ = b.Feed(read, func(p []byte) ([]byte, error) {
			last = p
			return p[len(p)-len(p)%len(frame):], nil
		})
	}
	if len(last) != 2*len(frame) || &last[0] != &input[len(frame)] {
		t.Errorf("the last %d bytes are not the input's last two frames", len(last))
	}
}
