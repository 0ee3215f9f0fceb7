package bus

import "testing"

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
