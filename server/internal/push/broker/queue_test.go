package broker

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/testenv"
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

// TestReader checks that frames are reassembled intact, however the bytes are split.
func TestReader(t *testing.T) {
	testenv.Property(t, 100, func(t *rapid.T) {
		var all, got []byte
		for _, ev := range rapid.SliceOfN(rapid.Custom(drawEvent), 0, 8).Draw(t, "items") {
			all = ev.appendTo(all)
		}
		cut := rapid.IntRange(0, len(all)).Draw(t, "cut")
		r := reader{r: io.MultiReader(iotest.HalfReader(bytes.NewReader(all[:cut])), bytes.NewReader(all[cut:])), onRead: func() {}}
		p, err := r.next()
		for ; err == nil; p, err = r.next() {
			for ev := new(Event); len(p) > 0; {
				size, _ := ev.parse(p)
				got, p = ev.appendTo(got), p[size:]
			}
		}
		if !errors.Is(err, io.EOF) || !bytes.Equal(got, all) {
			t.Fatalf("%d of %d bytes, %v", len(got), len(all), err)
		}
	})
}
