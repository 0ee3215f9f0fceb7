package executor

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

type testCluster struct {
	m     *ring.Map
	lease time.Duration
}

func (c *testCluster) Map() *ring.Map                             { return c.m }
func (c *testCluster) LeaseUntil() time.Duration                  { return c.lease }
func (c *testCluster) ReplyToHandoffs(uint64, []uint16, []uint16) {}

// TestSlotsMoveDuringWorkerPart checks that a slot counts as done only if this node served it throughout the visit.
func TestSlotsMoveDuringWorkerPart(t *testing.T) {
	const forever = time.Duration(1 << 62)
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: "a"}, {ID: "b"}}
	cover := new(ring.SlotSet)
	for slot := range m.Slots {
		m.Slots[slot] = ring.Slot{Primary: ring.Index(slot % 2), Next: ring.None}
		cover.Set(uint16(slot), slot%2 == 0)
	}
	cluster := &testCluster{m: m, lease: forever}
	c := replicator.New(replicator.Options{Self: "a"})
	c.Attach(replicator.Host{Keyspace: store.New(store.Options{Hash: ring.Hash, Sink: c})})
	move := func(sink ring.Index, slots ...uint16) {
		next := *cluster.m
		next.Epoch++
		for _, slot := range slots {
			next.Slots[slot].Primary, next.Slots[slot].Epoch = sink, next.Epoch
		}
		cluster.m = &next
		c.SetMap(&next)
	}
	move(0)

	wp := &workerPart{shared: &Shared{Map: cluster.Map, Ownership: &ownership.Manager{Self: "a", Cluster: cluster, Replicator: c}}, startMap: cluster.m}
	wp.cover = *cover
	if wp.owned(1) {
		t.Error("a slot outside the cover counts as owned")
	}
	if !wp.owned(0) || !wp.stillOwned(0) {
		t.Error("a slot that stays does not count")
	}
	if !wp.owned(2) {
		t.Error("a covered slot is not owned")
	}
	move(1, 0, 2, 4) // slot 0 is already done
	if wp.stillOwned(2) || wp.owned(4) {
		t.Error("a slot that has gone counts")
	}
	move(0, 2, 6)
	cluster.lease = 0
	if wp.owned(8) {
		t.Error("a slot counts without a lease")
	}
	cluster.lease = forever
	ctx := command.Ctx{}
	ctx.Out.OK()
	wp.finish(&ctx)
	reply, left, by, ok := CutSkipped(ctx.Out.B)
	if !ok || string(reply) != "+OK\r\n" || left == nil || by != cluster.m.Epoch {
		t.Fatalf("%q, skipped %v, epoch %d", reply, left, by)
	}
	// Slots 2 and 6 changed epoch, 4 moved away, and 8 was skipped for lack of a lease.
	if got := slices.Collect(left.All()); !slices.Equal(got, []uint16{2, 4, 6, 8}) {
		t.Errorf("%d slots were skipped, the first %v", len(got), got[:min(len(got), 5)])
	}
}

// TestCutSkippedRejectsMalformed checks that a trailer needs a reply before it, and at least one slot.
func TestCutSkippedRejectsMalformed(t *testing.T) {
	some := new(ring.SlotSet)
	some.Add(7)
	whole := AppendSkipped(nil, some, ring.NewMap())
	if len(whole) != skippedTrailerSize {
		t.Fatalf("%d bytes, want %d", len(whole), skippedTrailerSize)
	}
	for _, answer := range []string{"", "+OK", string(whole), "+OK\r\n" + strings.Repeat("\x00", skippedTrailerSize)} {
		if reply, left, by, ok := CutSkipped([]byte(answer)); ok {
			t.Errorf("%.20q: the reply %q, skipped %v, epoch %d", answer, reply, left, by)
		}
	}
}

// FuzzOffsetOf checks that offsetOf returns only offsets that are in its input.
func FuzzOffsetOf(f *testing.F) {
	id := strings.Repeat("a", idBytes)
	f.Add([]byte(id+"12345678"), id)
	f.Add([]byte(id), id)
	f.Add([]byte{}, "")
	f.Fuzz(func(t *testing.T, ends []byte, id string) {
		end, ok := offsetOf(ends, ring.NodeID(id))
		if ok && !bytes.Contains(ends, binary.LittleEndian.AppendUint64([]byte(id), end)) {
			t.Errorf("%q has the end %d in %q", id, end, ends)
		}
	})
}
