package replication

import (
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// A full sync replaces the replica's dedup records by the primary's.
func TestSyncTransfersDedupRecords(t *testing.T) {
	c, p, r, l := pair(t, 7)
	old := writeid.ID{Origin: 1, Number: 1, Low: 1}
	r.req.Record(old, 7, []byte("+old")) // belongs to the data that the sync discards
	c.disconnect(l, false)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	r.pos.Set(7, Position{1, 1})
	l.s.mu.stream++ // forces a reset, and so a new attach
	done := writeid.ID{Origin: 2, Number: 5, Low: 5}
	p.run(7, 0, done, "SET", "k", "v")
	c.settle()
	c.equal(7, p, r)
	if reply, a := r.req.Lookup(done, 7); a != Applied || string(reply) != "+v" {
		t.Errorf("the write before the sync: %q, %v", reply, a)
	}
	if reply, a := r.req.Lookup(old, 7); a == Applied {
		t.Errorf("a write that the replica does not have: %q", reply)
	}
}

// A new primary holds even reads until its replica is verified, because it may have writes that the replica lacks.
func TestNewPrimaryHoldsReads(t *testing.T) {
	c, p, r, _ := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id, Add: []ring.NodeID{p.id}, InSync: []ring.NodeID{p.id}})
	c.adopt(r)
	read := r.waits(7)
	if len(read) != 1 || released(read) {
		t.Fatal("a read leaves at once")
	}
	c.adopt(p)
	if c.settle(); !released(read) {
		t.Fatal("a read is held forever")
	}
}

// AwaitsAttach never becomes true again within a term, or eviction would wait for each replica that dies.
func TestAwaitsAttach(t *testing.T) {
	c, p, r, _ := pair(t, 7, 8)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id, Add: []ring.NodeID{p.id}, InSync: []ring.NodeID{p.id}})
	c.commit(ring.SetSlots{Slots: one(8), From: p.id, Primary: r.id, Add: []ring.NodeID{p.id}, InSync: []ring.NodeID{p.id}})
	c.adopt(r)
	s := r.out[p.id].s
	if !s.AwaitsAttach(7) || !s.AwaitsAttach(8) || s.AwaitsAttach(9) {
		t.Fatal("the new primary takes its replica for told, or has a slot that it does not carry")
	}
	c.commit(ring.SetSlots{Slots: one(8), From: r.id, OutOfSync: []ring.NodeID{p.id}})
	if c.adopt(r); !s.AwaitsAttach(7) || s.AwaitsAttach(8) {
		t.Fatal("it waits for a replica that the map has out of sync, or not for the other")
	}
	c.adopt(p)
	if c.settle(); s.AwaitsAttach(7) {
		t.Fatal("the replica is equal, and not told")
	}
	s.mu.Lock()
	s.overflow()
	s.mu.Unlock()
	if s.Live(7) || s.AwaitsAttach(7) {
		t.Fatal("a stream that restarts makes the primary a new one")
	}
}

// A stream to an outdated incarnation of the replica must not claim any slot.
func TestRestartedReplica(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	c.commit(
		ring.UpdateNode{ID: r.id, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: 2},
		ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}},
	)
	c.adopt(p)
	if synced, _, _ := l.s.Report(); synced != nil || l.s.Waits(7) || l.s.Broken() != ErrReplaced {
		t.Fatalf("a process that is gone is claimed; %v", l.s.Broken())
	}
	c.disconnect(l, false)
	c.stop(r)
	c.start(r)
	c.adoptAll()
	c.settle()
	c.equal(7, p, r)
	if synced, _, _ := l.s.Report(); !synced.Has(7) || l.s.State().Incarnation != 2 {
		t.Fatal("the new process is not claimed")
	}
}

// A restarted, empty primary with a stale map must not wipe its replica by a full sync.
func TestRestartedPrimaryWithAnOldMap(t *testing.T) {
	c, p, r, _ := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	now := c.m
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	old := c.m
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, InSync: []ring.NodeID{r.id}})
	if c.adopt(r); c.m.Epoch <= now.Epoch {
		t.Fatal("the map has not moved on")
	}
	c.stop(p)
	newest := c.m
	c.start(p)
	c.m = old
	c.adopt(p)
	c.settle()
	if got := r.ks.at(7).dbs[0]["k"]; len(got) == 0 {
		t.Fatal("the replica has been emptied")
	}
	// The leader learns of the restart, and promotes the replica.
	c.m = newest
	c.commit(
		ring.UpdateNode{ID: p.id, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: 2},
		ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id, Add: []ring.NodeID{p.id}},
	)
	c.adoptAll()
	c.settle()
	c.equal(7, r, p)
	if got := r.ks.at(7).dbs[0]["k"]; len(got) == 0 {
		t.Fatal("the write is lost")
	}
}

// A Diverged frame from an earlier attachment is ignored.
func TestStaleDivergedIsIgnored(t *testing.T) {
	c, p, _, l := pair(t, 7)
	said := l.s.End()
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Drop: []ring.NodeID{nodeID(1)}})
	c.adoptAll()
	c.settle()
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Add: []ring.NodeID{nodeID(1)}})
	c.adoptAll()
	c.settle()
	if _, err := l.s.Receive(appendFrame(nil, frameDiverged, 0, 7, said), c.now); err != nil || l.s.State().Live != 1 {
		t.Fatalf("live %d, %v", l.s.State().Live, err)
	}
	if _, err := l.s.Receive(appendFrame(nil, frameDiverged, 0, 7, l.s.End()), c.now); err != nil || l.s.State().Live != 0 {
		t.Fatalf("live %d, %v", l.s.State().Live, err)
	}
}
