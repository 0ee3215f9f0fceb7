package replication

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

func TestHintsArrive(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	written, position := l.s.Written(), r.pos.Get(7)
	hint := AccessHint{Hash: 1 << 63, Access: 1<<24 - 1, Slot: 7, DB: 15}
	l.s.AppendHints(AppendHints(nil, HintHeader{Now: 1}, []AccessHint{{Slot: 8}, hint}))
	l.s.AppendHints(AppendHints(nil, HintHeader{Now: 1, Copied: true}, []AccessHint{hint})) // outside a full sync
	if l.s.Written() != written || !released(p.waits(7)) {
		t.Error("replies wait for hints")
	}
	c.settle()
	if !slices.Equal(r.ks.hints, []AccessHint{hint}) || r.pos.Get(7) != position {
		t.Errorf("the replica has the hints %v, and the position %v", r.ks.hints, r.pos.Get(7))
	}
}

func TestHintsAreDroppedUnderLoad(t *testing.T) {
	c, _, _, l := pair(t, 7)
	frames := AppendHints(nil, HintHeader{}, make([]AccessHint, 8))
	accepts := func() bool {
		end := l.s.End()
		l.s.AppendHints(frames)
		return l.s.End() > end
	}
	for accepts() {
		if n := l.s.mu.buf.len(); n > min(maxHintBacklog, l.s.opt.Buffer/hintBacklogDivisor) {
			t.Fatalf("hints take %d bytes of the stream", n)
		}
	}
	if c.settle(); !accepts() {
		t.Error("hints are dropped after the replica has caught up")
	}
	if l.s.setBackpressure(PauseWrites); accepts() {
		t.Error("an overloaded replica gets hints")
	}
	if c.disconnect(l, false); accepts() {
		t.Error("hints are buffered without a connection")
	}
}

func TestMalformedHints(t *testing.T) {
	encode := func(from HintHeader, hint AccessHint) []byte { return AppendHints(nil, from, []AccessHint{hint}) }
	for name, frame := range map[string][]byte{
		"mode":      encode(HintHeader{Mode: AccessDensity + 1}, AccessHint{}),
		"time":      encode(HintHeader{Now: -1}, AccessHint{}),
		"slot":      encode(HintHeader{}, AccessHint{Slot: ring.Slots}),
		"database":  encode(HintHeader{}, AccessHint{DB: 16}),
		"truncated": appendFrame(nil, frameHints, 0, 0, 1, 2),
		"no clock":  appendFrame(nil, frameHints, 0, 0),
		"too many":  appendHeader(nil, 8+(maxHints+1)*hintSize, frameHints, 0, 0),
	} {
		h, body, _, _, err := parseFrame(frame, false)
		if err == nil {
			_, _, err = parseHints(h, body, nil)
		}
		if !errors.Is(err, ErrFrame) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Every decodable frame of hints is within the limits, and survives a round trip.
func FuzzHints(f *testing.F) {
	for _, n := range []int{0, 1, 3} {
		frame := AppendHints(nil, HintHeader{Now: 1 << 40, Mode: AccessLFU, Copied: n == 1}, slices.Repeat([]AccessHint{{1, 2, 3, 4}}, n))
		f.Add(frame[5], frame[headerSize:])
	}
	f.Fuzz(func(t *testing.T, info uint8, body []byte) {
		frame := append(appendHeader(nil, uint32(len(body)), frameHints, info, 0), body...)
		h, body, _, _, err := parseFrame(frame, false)
		if err != nil {
			return
		}
		from, hints, err := parseHints(h, body, nil)
		if err != nil {
			return
		}
		if slices.ContainsFunc(hints, func(h AccessHint) bool { return h.Slot >= ring.Slots || h.DB >= 16 }) || len(hints) > maxHints {
			t.Fatalf("%v is accepted", hints)
		}
		if again := AppendHints(nil, from, hints); !bytes.Equal(again, frame) {
			t.Fatalf("%x is written as %x", frame, again)
		}
	})
}
