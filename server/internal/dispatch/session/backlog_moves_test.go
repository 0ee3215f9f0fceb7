package session

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
)

func TestMixesMoves(t *testing.T) {
	move, other := new(command.Row), new(command.Row)
	move.Strategy = command.MoveElement
	entry := func(row *command.Row, raw string, slots ...uint16) *backlogEntry {
		return &backlogEntry{Footprint: order.Footprint{Slots: slots}, Request: postponed{row: row, raw: []byte(raw)}}
	}
	spansNodes := func(slots []uint16) bool { return slots[0]%2 != slots[1]%2 }
	fetch, ack := entry(move, "fetch", 1, 2), entry(other, "ack", 2)
	for _, tt := range []struct {
		a, b *backlogEntry
		want bool
	}{
		{fetch, fetch, false},
		{fetch, ack, true},
		{ack, fetch, true},
		{fetch, entry(move, "return", 2, 1), true},
		{fetch, entry(move, "another queue", 3, 4), false},
		{entry(move, "one node", 4, 2), ack, false},
	} {
		if got := mixesMoves(tt.a, tt.b, spansNodes); got != tt.want {
			t.Errorf("%s, then %s: got %v, want %v", tt.a.Request.raw, tt.b.Request.raw, got, tt.want)
		}
	}
}
