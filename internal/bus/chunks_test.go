package bus

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// reader decodes a connection's bytes as a node does.
type reader struct {
	in     []byte
	chunks Reassembler
	got    []gotFrame
	sinks  int // open sinks
}

type gotFrame struct {
	id   uint32
	body []byte
}

type sink struct {
	r *reader
	gotFrame
}

// divert sends frames with odd IDs to a sink.
func (r *reader) divert(h Header, prefix []byte) Sink {
	if h.ID%2 == 0 {
		return nil
	}
	r.sinks++
	return &sink{r, gotFrame{h.ID, bytes.Clone(prefix)}}
}

func (s *sink) Add(p []byte, last bool) error {
	if s.body = append(s.body, p...); last {
		s.r.got = append(s.r.got, s.gotFrame)
		s.r.sinks--
	}
	return nil
}

func (s *sink) Drop() { s.r.sinks-- }

func (r *reader) take(p []byte) error {
	r.chunks.Divert = r.divert
	for len(p) > 0 {
		if r.chunks.InChunk() {
			rest, long, err := r.chunks.Consume(p)
			if err != nil {
				return err
			}
			if long != nil {
				h, _, _ := ParseHeader(long)
				r.got = append(r.got, gotFrame{h.ID, long[HeaderSize:]})
			}
			p = rest
			continue
		}
		r.in, p = append(r.in, p[0]), p[1:]
		h, ok, err := ParseHeader(r.in)
		switch {
		case err != nil:
			return err
		case ok && h.Type == FrameChunk:
			if err := r.chunks.Begin(&h); err != nil {
				return err
			}
			r.in = r.in[:0]
		case ok && len(r.in) == HeaderSize+int(h.Bytes):
			r.got = append(r.got, gotFrame{h.ID, bytes.Clone(r.in[HeaderSize:])})
			r.in = r.in[:0]
		}
	}
	return nil
}

// Random frames of several clients arrive intact and in per-client order, and long ones are split.
func TestSendQueue(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	noise := make([]byte, 4*LongFrame)
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}
	testenv.Property(t, 100, func(t *rapid.T) {
		type sent struct {
			client, bytes int
			body          []byte
		}
		var (
			l       SendQueue
			r       reader
			all     []sent
			out     []byte
			waiting int
		)
		next := func() {
			before := len(out)
			var complete bool
			if out, _, complete = l.Next(out); complete {
				waiting--
			}
			if n := len(out) - before; n > LongFrame {
				t.Fatalf("%d bytes in one go", n)
			}
		}
		for range rapid.IntRange(1, 30).Draw(t, "frames") {
			size := rapid.SampledFrom([]int{0, 1, 100, LongFrame - HeaderSize, LongFrame, 3*LongFrame + 5}).Draw(t, "bytes")
			body := noise[:size]
			f := sent{client: rapid.IntRange(0, 12).Draw(t, "client"), bytes: size, body: body}
			all = append(all, f)
			id := uint32(len(all))
			var client any
			if f.client > 0 {
				client = f.client
			}
			cut := rapid.IntRange(0, size).Draw(t, "cut")
			l.Add(client, id, append(AppendHeader(nil, Header{Bytes: uint32(size), ID: id, Type: FrameRequest}), body[:cut]...), body[cut:])
			waiting++
			if client != nil && !l.Has(client) {
				t.Fatal("a client whose frame waits is not known")
			}
			for range rapid.IntRange(0, 3).Draw(t, "chunks") {
				if !l.Empty() {
					next()
				}
			}
		}
		for !l.Empty() {
			next()
		}
		if waiting != 0 || l.Bytes() != 0 || l.BytesExceptLongest() != 0 {
			t.Fatalf("%d frames and %d bytes are left", waiting, l.Bytes())
		}
		for len(out) > 0 {
			n := min(len(out), rapid.SampledFrom([]int{1, 23, 64 << 10, 1 << 20}).Draw(t, "read"))
			if err := r.take(out[:n]); err != nil {
				t.Fatal(err)
			}
			out = out[n:]
		}
		last := map[int]uint32{}
		for _, f := range r.got {
			want := all[f.id-1]
			if !bytes.Equal(f.body, want.body) {
				t.Fatalf("frame %d arrived with %d bytes, not the %d that were sent", f.id, len(f.body), want.bytes)
			}
			if want.client > 0 && f.id < last[want.client] {
				t.Fatalf("frame %d came behind %d of the same client", f.id, last[want.client])
			}
			last[want.client] = f.id
		}
		if len(r.got) != len(all) || len(r.chunks.frames) != 0 {
			t.Fatalf("%d frames of %d arrived, %d are incomplete", len(r.got), len(all), len(r.chunks.frames))
		}
		if r.chunks.Drop(); r.sinks != 0 {
			t.Errorf("%d sinks were not told of their end", r.sinks)
		}
	})
}

// Another client's short frame waits for at most one chunk of a long frame.
func TestShortFrameOvertakesLongFrame(t *testing.T) {
	var l SendQueue
	l.Add("a", 1, AppendHeader(nil, Header{Bytes: 10 * LongFrame, ID: 1, Type: FrameRequest}), make([]byte, 10*LongFrame))
	l.Add("a", 2, AppendHeader(nil, Header{ID: 2, Type: FrameRequest}), nil)
	l.Add("b", 3, AppendHeader(nil, Header{ID: 3, Type: FrameRequest}), nil)
	var order []uint32
	for chunks := 1; !l.Empty(); chunks++ {
		_, id, complete := l.Next(nil)
		if complete {
			order = append(order, id)
		}
		if id == 3 && chunks > 2 {
			t.Errorf("it waited for %d chunks", chunks)
		}
	}
	if len(order) != 3 || order[0] != 3 || order[1] != 1 {
		t.Errorf("the frames left in the order %d", order)
	}
}

func FuzzReassembler(f *testing.F) {
	var l SendQueue
	l.Add(nil, 1, AppendHeader(nil, Header{Bytes: LongFrame, ID: 1, Type: FrameReply}), make([]byte, LongFrame))
	for !l.Empty() {
		out, _, _ := l.Next(nil)
		f.Add(out)
	}
	f.Add(AppendHeader(AppendHeader(nil, Header{Bytes: HeaderSize, ID: 1, Type: FrameChunk}), Header{Bytes: 1, ID: 1, Type: FrameChunk}))
	f.Fuzz(func(t *testing.T, p []byte) {
		var r reader
		if err := r.take(p); err != nil && !errors.Is(err, ErrFrame) {
			t.Errorf("the error is %v", err)
		}
		if len(r.chunks.frames) > maxLongFrames {
			t.Errorf("%d frames are kept", len(r.chunks.frames))
		}
	})
}

// Clients that always have another long frame must not starve other clients.
func TestLongFramesInterleave(t *testing.T) {
	var l SendQueue
	add := func(client int) {
		l.Add(client, uint32(client), AppendHeader(nil, Header{Bytes: LongFrame, ID: uint32(client), Type: FrameRequest}), make([]byte, LongFrame))
	}
	for client := 1; client <= maxLongFrames; client++ {
		add(client)
		add(client)
	}
	add(maxLongFrames + 1)
	for range 10 * maxLongFrames {
		_, id, complete := l.Next(nil)
		if id == maxLongFrames+1 {
			return
		}
		if complete {
			add(int(id))
		}
	}
	t.Error("one client's frame does not begin to leave")
}
