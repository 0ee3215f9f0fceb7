package session

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
)

func TestSlotGroups(t *testing.T) {
	var g, back slotGroups
	if !g.empty() {
		t.Error("not empty")
	}
	for _, slot := range []uint16{0, 63, 64, 4096, 16383} {
		g.add(slot)
	}
	var got []uint16
	for slot := range g.slots {
		got = append(got, slot)
	}
	var want []uint16
	for _, first := range []uint16{0, 64, 4096, 16320} {
		for i := range uint16(groupSlots) {
			want = append(want, first+i)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("slots %d, want %d", got, want)
	}
	for slot := range g.slots {
		if slot == 70 {
			break
		}
	}
	if !back.decode(g.encode()) || back != g {
		t.Errorf("%x came back as %x", g, back)
	}
	back.fill()
	n := 0
	for range back.slots {
		n++
	}
	if n != ring.Slots || back.decode(g.encode()[1:]) {
		t.Errorf("%d slots when filled, or a short encoding was taken", n)
	}
}

func FuzzAcked(f *testing.F) {
	f.Add([]byte("*2\r\n:1\r\n$0\r\n\r\n"))
	f.Add([]byte("*2\r\n:0\r\n$48\r\n" + strings.Repeat("a", 48) + "\r\n"))
	f.Add([]byte("-ERR no\r\n"))
	f.Add([]byte("*2\r\n:\r\n$-1\r\n"))
	f.Add([]byte("*3\r\n:1\r\n:1\r\n$0\r\n\r\n"))
	f.Fuzz(func(t *testing.T, reply []byte) {
		if r, token, ok := parsePoll(true, reply); ok && (r.replicas < 0 || r.replicas > ring.MaxReplicas || len(token) > executor.MaxSyncToken) {
			t.Errorf("WAITAOF: %d, %d bytes", r.replicas, len(token))
		}
		r, ends, ok := parsePoll(false, reply)
		if !ok {
			return
		}
		if n := r.replicas; n < 0 || n > ring.MaxReplicas || len(ends)%executor.OffsetEntrySize != 0 {
			t.Errorf("%d, %d bytes", n, len(ends))
		}
	})
}

// TestAnsweredWritesAtBarrier checks that a write stays answered when a held local reply is appended to its own.
func TestAnsweredWritesAtBarrier(t *testing.T) {
	q := replyRing{window: initialWindow}
	q.push() // a read that has no reply yet
	const slot = 7
	write := q.push()
	q.writes(write, slot)
	if w := q.answeredWrites(); w.Any {
		t.Error("a write without a reply counts as answered")
	}
	q.at(write).done = true
	if w := q.answeredWrites(); w.Last(slot) != 1 {
		t.Error("an answered write does not count")
	}
	q.at(write).done, q.at(write).barriers = false, 1 // as endHeld does
	if w := q.answeredWrites(); w.Last(slot) != 1 {
		t.Error("an answered write does not count while its pending reply waits at a barrier")
	}
}

func TestIsLocal(t *testing.T) {
	for addr, local := range map[string]bool{
		"127.0.0.1:5": true, "[::1]:5": true, "[::ffff:127.0.0.1]:5": true, "10.0.0.1:5": false, "[2001:db8::1]:5": false, "": false,
	} {
		if isLocal(addr) != local {
			t.Errorf("a client at %q is taken for local: %v", addr, !local)
		}
	}
}
