package replication

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

var bothSlots = []ring.SlotRange{{Start: 7, End: 8}}

// writeBoth makes writes to slots 7 and 8 that would show if they were applied twice, and reports whether any waits.
func writeBoth(n *testNode) (waits bool) {
	for _, slot := range []uint16{7, 8, 7} {
		waits = len(n.run(slot, 0, writeid.ID{}, "RPUSH", "list", "x")) > 0 || waits
	}
	return waits
}

// leaveInSync takes the second node out of the in-sync sets of slots 7 and 8.
func (c *testCluster) leaveInSync() {
	c.commit(ring.SetSlots{Slots: bothSlots, From: c.nodes[0].id, OutOfSync: []ring.NodeID{c.nodes[1].id}})
	c.adopt(c.nodes[0])
}

// restartFromJournal restarts a stopped node, and has the map admit it.
func (c *testCluster) restartFromJournal(n *testNode) {
	c.startFromJournal(n)
	c.commit(ring.UpdateNode{ID: n.id, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: n.incarnation})
	c.adoptAll()
}

// wantCaughtUp checks that slots 7 and 8 of the replica become equal and may join the in-sync set, after full syncs of
// exactly the given slots.
func (c *testCluster) wantCaughtUp(primary, replica *testNode, copied ...uint16) {
	c.t.Helper()
	var cleared []uint16
	replica.ks.cleared = func(slot uint16) { cleared = append(cleared, slot) }
	c.settle()
	c.equal(7, primary, replica)
	c.equal(8, primary, replica)
	if synced, _, _ := primary.out[replica.id].s.Report(); !synced.Has(7) || !synced.Has(8) || !slices.Equal(cleared, copied) {
		c.t.Fatalf("copied slots %v, want %v: %+v", cleared, copied, primary.out[replica.id].s.State())
	}
}

func TestLongAbsenceCostsOnlyTheBacklog(t *testing.T) {
	c, p, r, l := lazyPair(t)
	c.disconnect(l, false)
	c.leaveInSync()
	for range 60 {
		if c.advance(testTimeout); writeBoth(p) {
			t.Fatal("a write waits")
		}
	}
	c.adopt(r)
	c.wantCaughtUp(p, r)
}

func TestRepliesDoNotWaitForTheBacklog(t *testing.T) {
	c, p, r, l := lazyPair(t)
	c.disconnect(l, false)
	c.leaveInSync()
	writeBoth(p)
	c.greet(p, l)
	if !l.s.State().Connected || writeBoth(p) {
		t.Fatalf("a write waits for a replica that has only just connected: %+v", l.s.State())
	}
	if c.wantCaughtUp(p, r); !writeBoth(p) {
		t.Fatal("writes do not wait for a replica that has caught up")
	}
}

func TestDeposedPrimaryCatchesUp(t *testing.T) {
	for name, tc := range map[string]struct {
		pause  func(c *testCluster, old, successor *testNode)
		copied []uint16
	}{
		"disconnected": {pause: func(*testCluster, *testNode, *testNode) {}},
		"connected with an old map": {pause: func(c *testCluster, old, successor *testNode) {
			c.commit(ring.SetSlots{Slots: one(9), Primary: successor.id, Add: []ring.NodeID{old.id}, InSync: []ring.NodeID{old.id}})
			c.adoptAll()
			c.settle()
			c.advance(testTimeout * 6 / 10)
		}},
		"with an unreplicated write": {copied: []uint16{8}, pause: func(c *testCluster, old, successor *testNode) {
			old.run(8, 0, writeid.ID{}, "SET", "lost", "v")
			c.adopt(successor)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c, old, successor, l := lazyPair(t)
			c.reportsMaps = true
			c.disconnect(successor.out[old.id], false)
			tc.pause(c, old, successor)
			c.disconnect(l, false)
			c.commit(ring.SetSlots{Slots: bothSlots, From: old.id, Primary: successor.id, Add: []ring.NodeID{old.id}})
			if c.adopt(successor); writeBoth(successor) {
				t.Fatal("a write waits for the deposed primary")
			}
			c.adopt(old)
			c.wantCaughtUp(successor, old, tc.copied...)
		})
	}
}

// A stalled stream would hold up the replies of the slots in which the replica is in sync.
func TestResponsiveReplicaIsNotAttachedAhead(t *testing.T) {
	c, p, r, l := lazyPair(t)
	c.reportsMaps = true
	c.commit(ring.SetSlots{Slots: one(9), Primary: r.id, Add: []ring.NodeID{p.id}, InSync: []ring.NodeID{p.id}})
	c.adoptAll()
	c.settle()
	c.commit(ring.SetSlots{Slots: one(9), From: r.id, Primary: p.id, Add: []ring.NodeID{r.id}})
	c.adopt(p)
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "w")
	c.take(l, 1<<20)
	c.deliver(l, len(l.down))
	if c.deliverBack(l, len(l.up)); !released(waits) {
		t.Fatal("the stream stalls")
	}
}

func TestRestartedReplicaCatchesUp(t *testing.T) {
	for name, tc := range map[string]struct {
		stop   func(c *testCluster, p, r *testNode)
		copied []uint16
	}{
		"complete journal": {stop: func(c *testCluster, _, r *testNode) { c.stop(r) }},
		"write in flight": {copied: []uint16{8}, stop: func(c *testCluster, p, r *testNode) {
			p.run(8, 0, writeid.ID{}, "RPUSH", "list", "missed")
			c.stop(r)
		}},
		"lost acknowledgement": {stop: func(c *testCluster, p, r *testNode) {
			writeBoth(p)
			c.take(p.out[r.id], 1<<20)
			c.deliver(p.out[r.id], 1<<20)
			c.stop(r)
		}},
		"journal lacks an acknowledged write": {copied: []uint16{7}, stop: func(c *testCluster, p, r *testNode) {
			keys, at := copyOf(r.ks.at(7).dbs), r.pos.Get(7)
			writeBoth(p)
			c.settle()
			c.stop(r)
			r.ks.at(7).dbs = keys
			r.pos.Set(7, at)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c, p, r, l := lazyPair(t)
			tc.stop(c, p, r)
			c.leaveInSync()
			writeBoth(p)
			if c.advance(10 * testTimeout); !l.s.Replayable() {
				t.Fatal("the backlog is not reported")
			}
			c.restartFromJournal(r)
			writeBoth(p)
			if c.wantCaughtUp(p, r, tc.copied...); l.s.Replayable() {
				t.Fatal("a backlog is reported after the replay")
			}
		})
	}
}

// greet opens a connection, and exchanges the Hello and Welcome frames.
func (c *testCluster) greet(n *testNode, l *testLink) {
	c.dial(n, l)
	c.take(l, 0)
	c.deliver(l, len(l.down))
	c.deliverBack(l, len(l.up))
}

// Nothing has followed the checkpoint, so no effect reveals that the new process is empty. Slot 7 is attached last and
// replayed first.
func TestReplayVerifiesBeforeItReleases(t *testing.T) {
	c, p, r, l := pair(t, 8, 9, 10, 11, 12)
	c.assign(7)
	c.adoptAll()
	c.settle()
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	c.stop(r)
	c.start(r)
	c.adopt(r)
	c.greet(p, l)
	l.up = appendFrame(l.up, frameSynced, 0, 0, l.s.mu.checkpoint.start())
	for range 500 {
		if c.deliverBack(l, len(l.up)); l.s.Live(7) || released(p.waits(7)) {
			t.Fatal("an empty replica counts")
		}
		c.take(l, 1)
		c.deliver(l, 1)
	}
	if _, behind, _ := l.s.Report(); !behind.Has(7) || !l.s.Live(8) {
		t.Fatalf("only slot 7 has keys: %+v", l.s.State())
	}
}

func TestReplayRestartsFullSync(t *testing.T) {
	c, p, r, l := lazyPair(t)
	for i := range 100 {
		p.run(7, 0, writeid.ID{}, "SET", strconv.Itoa(i), "v")
	}
	c.settle()
	c.leaveInSync()
	c.disconnect(l, false)
	c.greet(p, l)
	l.s.ForceFullSync(7)
	c.disconnect(l, false)
	l.s.ReportAcked(1 << 30)
	c.greet(p, l)
	if l.s.Sync(c.now, 100); !l.s.Syncing(7) {
		t.Fatalf("no full sync has begun after the checkpoint: %+v", l.s.State())
	}
	c.stop(r)
	c.restartFromJournal(r)
	c.wantCaughtUp(p, r, 7, 7)
}

func TestReplayRepeatsTransactionDescriptor(t *testing.T) {
	c, p, r, _ := lazyPair(t)
	both := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Locks: []txn.SlotLock{{Slot: 7}, {Slot: 8}}}
	p.appendEntry(7, txn.Entry{Kind: txn.EntryPrepare, Txn: both})
	c.settle()
	c.stop(r)
	p.appendEntry(8, txn.Entry{Kind: txn.EntryPrepare, Txn: both})
	p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: both})
	p.appendEntry(8, txn.Entry{Kind: txn.EntryCommit, Txn: both})
	c.leaveInSync()
	c.restartFromJournal(r)
	c.wantCaughtUp(p, r)
}

func TestReplayBreaksAtEveryByte(t *testing.T) {
	c, p, r, l := lazyPair(t)
	for at := 0; at < 300; at += 3 {
		c.stop(r)
		if at == 0 {
			c.leaveInSync()
		}
		writeBoth(p)
		c.restartFromJournal(r)
		c.greet(p, l)
		c.take(l, 1<<20)
		c.deliver(l, at)
		c.deliverBack(l, at%2*len(l.up))
		c.disconnect(l, false)
		c.wantCaughtUp(p, r)
		l.s.ReportAcked(1 << 30)
	}
}

func TestReplayDoesNotReferToPreSentValues(t *testing.T) {
	c, p, r, l := lazyPair(t)
	value := []byte(strings.Repeat("v", PreSendMin))
	sent := l.s.PreSend(7, value, len(value), nil)
	c.settle()
	if c.stop(r); sent == nil || l.s.Replayable() {
		t.Fatal("the next effect may refer to a value that a new process lacks")
	}
	l.s.EndPreSent(sent)
	c.leaveInSync()
	c.restartFromJournal(r)
	c.wantCaughtUp(p, r)
}

func TestBacklogEnds(t *testing.T) {
	for name, end := range map[string]func(*testCluster, *testNode){
		"short of memory": func(c *testCluster, _ *testNode) { c.lacksMemory = true },
		"overflow": func(_ *testCluster, p *testNode) {
			for range 20 {
				p.run(7, 0, writeid.ID{}, "SET", "k", strings.Repeat("v", p.buffer/16))
			}
		},
		"replica dropped": func(c *testCluster, p *testNode) {
			c.commit(ring.SetSlots{Slots: bothSlots, From: p.id, Drop: []ring.NodeID{c.nodes[1].id}})
			c.adopt(p)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, p, _, l := lazyPair(t)
			c.disconnect(l, true)
			c.leaveInSync()
			writeBoth(p)
			if c.advance(testTimeout); l.s.Backlog() == 0 {
				t.Fatal("there is no backlog")
			}
			end(c, p)
			c.advance(testTimeout)
			if writeBoth(p); l.s.State().LagBytes != 0 || l.s.Backlog() != 0 || l.s.Replayable() {
				t.Errorf("the stream still buffers: %+v", l.s.State())
			}
		})
	}
}

func TestOldPingDoesNotConfirmReplay(t *testing.T) {
	c, p, r, l := lazyPair(t)
	c.stop(r)
	c.leaveInSync()
	c.restartFromJournal(r)
	c.greet(p, l)
	c.advance(testTimeout / 2) // the process is pinged, and dies
	c.stop(r)
	writeBoth(p)
	c.restartFromJournal(r)
	c.greet(p, l)
	for c.take(l, 1<<20); len(l.down) > 0; {
		c.deliver(l, attachSize)
		if _, at := r.recv.Confirmed(r.pos.Following(7)); at != 0 && r.ks.text(7) != p.ks.text(7) {
			t.Fatal("the replica may serve reads before it has the backlog")
		}
	}
}

// backlogPair has a connected replica that is out of sync, and lacks half a buffer of writes.
func backlogPair(t *testing.T) (c *testCluster, p, r *testNode, l *testLink) {
	t.Helper()
	c, p, r, l = lazyPair(t)
	c.disconnect(l, false)
	c.leaveInSync()
	writeShare(p, 2)
	c.greet(p, l)
	return c, p, r, l
}

// writeShare writes about the stream's buffer divided by divisor.
func writeShare(p *testNode, divisor int) {
	for range 64 / divisor {
		p.run(7, 0, writeid.ID{}, "SET", "k", strings.Repeat("v", p.buffer/64))
	}
}

func TestBacklogWaitsForTheDisk(t *testing.T) {
	c, p, _, l := backlogPair(t)
	c.take(l, p.buffer/16)
	l.up = appendFrame(nil, frameAck, infoUnsynced, 0, l.s.mu.sent)
	if c.deliverBack(l, len(l.up)); l.s.Pending() > 0 || len(l.s.Take(nil, 100)) > 0 {
		t.Fatal("the backlog outruns the replica's disk")
	}
	l.up = appendFrame(nil, frameSynced, 0, 0, l.s.mu.sent)
	if c.deliverBack(l, len(l.up)); l.s.Pending() == 0 {
		t.Fatal("the backlog does not go on")
	}
}

func TestRepliesDoNotWaitForASecondBacklog(t *testing.T) {
	c, p, r, l := backlogPair(t)
	c.take(l, p.buffer)
	writeShare(p, 4)
	c.deliver(l, len(l.down))
	if c.deliverBack(l, len(l.up)); writeBoth(p) {
		t.Fatal("a write waits for what was written while the replica caught up")
	}
	c.wantCaughtUp(p, r)
}

func TestBacklogOfConnectedReplicaGivesWay(t *testing.T) {
	c, p, r, l := backlogPair(t)
	c.lacksMemory = true
	if c.advance(testTimeout / 10); l.s.State().LagBytes != 0 {
		t.Fatalf("the stream still buffers: %+v", l.s.State())
	}
	c.lacksMemory = false
	c.adopt(r)
	c.wantCaughtUp(p, r, 7)
}

// A backlog that waits for the replica's disk holds back the pings too, so the replica has nothing to answer.
func TestWaitingForTheDiskIsNotSilence(t *testing.T) {
	c, p, _, l := backlogPair(t)
	c.take(l, p.buffer/16)
	l.up = appendFrame(nil, frameAck, infoUnsynced, 0, l.s.mu.sent)
	c.deliverBack(l, len(l.up))
	for range 10 {
		c.advance(testTimeout / 10)
	}
	if err := l.s.Broken(); err != nil {
		t.Fatalf("a sync of one node timeout breaks the stream: %v", err)
	}
}

func TestDeadReplicaEndsTheWaitForItsDisk(t *testing.T) {
	c, p, _, l := backlogPair(t)
	c.take(l, p.buffer/16)
	l.up = appendFrame(nil, frameAck, infoUnsynced, 0, l.s.mu.sent)
	c.deliverBack(l, len(l.up))
	l.s.SetDown(true)
	for range 100 {
		l.s.Tick(l.s.mu.now + testTimeout/10)
	}
	if l.s.Broken() == nil {
		t.Fatalf("the stream is open after ten node timeouts, with %d bytes to send", l.s.Pending())
	}
}

// A write waits until its value has been pre-sent, which would be after the backlog, or never if the disk hangs.
func TestLongWriteDoesNotWaitForTheBacklog(t *testing.T) {
	c, p, r, l := backlogPair(t)
	c.take(l, p.buffer/16)
	c.deliver(l, len(l.down))
	l.up = appendFrame(nil, frameAck, infoUnsynced, 0, l.r.in.mu.offset)
	c.deliverBack(l, len(l.up))
	write := startPreSend(t, p, l, 1<<30)
	for range 100 {
		c.advance(testTimeout / 10)
		c.take(l, p.buffer)
	}
	if write.a != nil && !write.done() && l.s.Broken() == nil {
		t.Fatal("after ten node timeouts, a write still waits for a replica that is out of sync")
	}
	write.set(writeid.ID{})
	c.disconnect(l, false)
	c.wantCaughtUp(p, r)
}

// A value that was not pre-sent is copied out of the keyspace. The next Tick would discard that copy too late.
func TestBacklogCopiesNoValueWithoutMemory(t *testing.T) {
	c, p, r, l := lazyPair(t)
	l.s.opt.Mutable = func([]byte) bool { return true }
	c.disconnect(l, true)
	c.leaveInSync()
	c.lacksMemory = true
	if copied := startPreSend(t, p, l, 1<<30).set(writeid.ID{}); copied > 0 {
		t.Fatalf("%d bytes were copied for a replica that is away", copied)
	}
	p.run(7, 0, writeid.ID{}, "SET", "k", "short") // the test's keyspace cannot scan a long value
	c.lacksMemory = false
	c.adopt(r)
	c.wantCaughtUp(p, r, 7)
}
