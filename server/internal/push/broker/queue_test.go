package broker

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func drawEvent(t *rapid.T) *Event {
	size := rapid.SampledFrom([]int{0, 1, 100, minChunk, defaultChunk, maxChunk - headBytes, maxChunk, 3 * maxChunk}).Draw(t, "size")
	return &Event{
		Kind: Channel, Stamp: Stamp{rapid.Uint64Range(0, 1).Draw(t, "origin"), rapid.Uint64Range(0, 1).Draw(t, "number")},
		Name: rapid.SliceOfN(rapid.Byte(), 0, 3).Draw(t, "name"), Body: bytes.Repeat([]byte{rapid.Byte().Draw(t, "body")}, size),
	}
}

// TestQueue checks a queue against a model. Returned bytes must never change, and an empty queue must stay small.
func TestQueue(t *testing.T) {
	testenv.Property(t, 100, func(t *rapid.T) {
		var q queue
		var all, shown []byte
		var shownAt uint64
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				ev := drawEvent(t)
				q.addShared(ev, sharedFrame(ev))
				all = ev.appendTo(all)
			},
			"drop": func(t *rapid.T) { q.drop(rapid.Uint64Range(0, q.end).Draw(t, "up to")) },
			"read": func(t *rapid.T) {
				shownAt = rapid.Uint64Range(q.start, q.end).Draw(t, "at")
				if shown = q.from(shownAt); (len(shown) == 0) != (shownAt == uint64(len(all))) {
					t.Fatalf("%d bytes at %d of %d", len(shown), shownAt, len(all))
				}
			},
			"": func(t *rapid.T) {
				if !bytes.HasPrefix(all[shownAt:], shown) {
					t.Fatalf("wrong bytes at %d", shownAt)
				}
			},
		})
		if q.drop(q.end); q.len() != 0 || len(q.chunks) > 1 || len(q.chunks) == 1 && cap(q.chunks[0].b) > maxChunk {
			t.Fatalf("%d chunks are kept", len(q.chunks))
		}
	})
}

// TestFramer checks that frames are reassembled intact, however the bytes are split, and that long ones may be
// retained.
func TestFramer(t *testing.T) {
	testenv.Property(t, 100, func(t *rapid.T) {
		var all []byte
		for _, ev := range rapid.SliceOfN(rapid.Custom(drawEvent), 0, 8).Draw(t, "items") {
			all = ev.appendTo(all)
		}
		var f framer
		var got [][]byte
		handle := func(p []byte) error {
			if _, rest := cutComplete(p); len(rest) > 0 {
				t.Fatalf("%d bytes of an incomplete frame", len(rest))
			}
			if len(p) <= maxChunk {
				p = bytes.Clone(p)
			}
			got = append(got, p)
			return nil
		}
		buf := make([]byte, maxChunk)
		for rest := all; len(rest) > 0; {
			n := copy(buf[:rapid.IntRange(1, maxChunk).Draw(t, "read")], rest)
			if err := f.feed(buf[:n], handle); err != nil {
				t.Fatal(err)
			}
			rest = rest[n:]
		}
		if !bytes.Equal(bytes.Join(got, nil), all) || f.inLongFrame() {
			t.Fatal("the frames differ, or a long buffer is kept")
		}
	})
}
