package replication

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// pair returns a connected primary and in-sync replica.
func pair(t *testing.T, slots ...uint16) (c *testCluster, p, r *testNode, l *testLink) {
	t.Helper()
	c = newCluster(t, 2)
	c.assign(slots...)
	c.adoptAll()
	c.settle()
	p, r = c.nodes[0], c.nodes[1]
	l = p.out[r.id]
	for _, slot := range slots {
		if !l.s.Waits(slot) {
			t.Fatalf("slot %d is in sync, and not waited for", slot)
		}
	}
	return c, p, r, l
}

func TestEffectsArrive(t *testing.T) {
	c, p, r, l := pair(t, 7, 300)
	for i := range 100 {
		waits := p.run(7, i%3, writeid.ID{}, "RPUSH", "k", fmt.Sprint(i))
		p.run(300, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), strings.Repeat("v", 1000))
		if released(waits) {
			t.Fatal("a reply may leave before its effect")
		}
		c.settle()
		if !released(waits) {
			t.Fatal("a reply may not leave after the acknowledgement")
		}
	}
	c.equal(7, p, r)
	c.equal(300, p, r)
	if st := l.s.State(); !st.Connected || st.Slots != 2 || st.Live != 2 || st.Required != 2 || st.LagBytes != 0 || st.Behind || st.Incarnation != 1 {
		t.Errorf("state %+v", st)
	}
}

// Reads may split a frame at any byte.
func TestTornAtEveryByte(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{Origin: 1, Number: 1, Low: 1}, "SET", "k", "v")
	p.run(7, 0, writeid.ID{}, "RPUSH", "k", "x", "y")
	run := AppendEffect(AppendEffect(nil, 7, 0, words("RPUSH", "k", "1"), writeid.ID{}, nil), 7, 0, words("RPUSH", "k", "2"), writeid.ID{}, nil)
	Chain(run)
	for range 2 {
		p.pos.Next(7, p.m.Slots[7].Epoch)
	}
	p.ks.at(7).dbs[0]["k"] = append(p.ks.at(7).dbs[0]["k"], "1", "2")
	l.s.Append(7, run)
	c.take(l, 1<<20)
	for len(l.down) > 0 {
		was := len(r.ks.text(7))
		c.deliver(l, 1)
		if grown := len(r.ks.text(7)); grown == was+2 {
			t.Fatal("half of a run has been applied")
		}
		if n := len(l.up); n > 0 {
			c.deliverBack(l, 1)
		}
	}
	c.settle()
	c.equal(7, p, r)
	if reply, a := r.req.Lookup(writeid.ID{Origin: 1, Number: 1, Low: 1}, 7); a != Applied || string(reply) != "+v" {
		t.Errorf("the replica remembers %q, %v", reply, a)
	}
}

// After a disconnect at any byte the stream resumes, and nothing is applied twice.
func TestResume(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for at := range 200 {
		c, p, r, l := pair(t, 7)
		stream := l.s.mu.stream
		for i := range 3 {
			p.run(7, 0, writeid.ID{}, "RPUSH", "k", fmt.Sprint(i))
		}
		c.take(l, 1<<20)
		c.deliver(l, at)
		c.deliverBack(l, at%3*6)
		c.disconnect(l, false)
		waits := p.run(7, 0, writeid.ID{}, "RPUSH", "k", "while cut")
		if _, behind, _ := l.s.Report(); behind != nil {
			t.Fatal("a cut that is new is reported")
		}
		l.sent = 0
		received := r.recv.mu.from[p.id].mu.offset
		c.settle()
		c.equal(7, p, r)
		if l.s.mu.stream != stream || !released(waits) {
			t.Fatalf("cut after %d bytes: the stream was reset", at)
		}
		// Only Hello, Start and the missing bytes are sent.
		if want := headerSize + 40 + headerSize + 16 + int(l.s.End()-received); l.sent != want {
			t.Fatalf("cut after %d bytes: %d bytes were sent, not %d", at, l.sent, want)
		}
	}
}

// A diverged slot is reported, but not synced until it has left the in-sync set.
func TestNoSyncWhileInSync(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	r.pos.Set(7, Position{1, 1}) // simulate a missed effect
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "w")
	r.ks.cleared = func(uint16) { t.Fatal("a replica that is in sync is cleared") }
	c.settle()
	if released(waits) || released(p.waits(7)) {
		t.Fatal("a reply is sent though the replica is lost")
	}
	synced, behind, number := l.s.Report()
	if synced != nil || !behind.Has(7) || behind.Len() != 1 {
		t.Fatalf("reported: synced %v, behind %v", synced, behind)
	}
	l.s.ReportAcked(number)
	c.settle()
	if released(waits) {
		t.Fatal("a reply is sent before the map is told")
	}
	r.ks.cleared = func(uint16) {}
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	c.settle()
	c.equal(7, p, r)
	if !released(waits) {
		t.Fatal("a reply is held though the replica is out of sync")
	}
	synced, behind, _ = l.s.Report()
	if behind != nil || !synced.Has(7) || synced.Len() != 1 {
		t.Fatalf("reported: synced %v, behind %v", synced, behind)
	}
}

// While the leader may still act on a claim, the primary waits for the replica, even if it is disconnected.
func TestClaims(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	c.settle()
	synced, _, claim := l.s.Report()
	if !synced.Has(7) {
		t.Fatal("an equal replica is not claimed")
	}
	c.disconnect(l, false)
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	if len(waits) != 1 || released(waits) {
		t.Fatal("the primary does not wait for whom it has claimed")
	}
	l.s.ReportAcked(claim)
	if released(waits) {
		t.Fatal("the claim is not over with its own report")
	}
	synced, _, number := l.s.Report()
	if synced != nil {
		t.Fatal("a replica is claimed without a connection")
	}
	if l.s.ReportAcked(number); !released(waits) || l.s.Waits(7) || l.s.Acked() != math.MaxUint64 {
		t.Fatal("the claim is not over with a report without it")
	}
	c.settle()
	c.equal(7, p, r)
}

// A claim is void once the map drops the replica, so replies must not wait for it.
func TestClaimOfDroppedReplica(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	c.settle()
	if synced, _, _ := l.s.Report(); !synced.Has(7) {
		t.Fatal("an equal replica is not claimed")
	}
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Drop: []ring.NodeID{r.id}})
	c.adoptAll()
	waits := p.run(8, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	if l.s.Waits(7) || !released(waits) {
		t.Fatal("the primary still waits for a replica that is gone")
	}
	c.equal(8, p, r)
}

// A replica is claimed only after it has acknowledged the writes that did not wait for it.
func TestClaimComesAfterTheBarrier(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.disconnect(l, false)
	c.adoptAll()
	if waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v"); len(waits) != 0 {
		t.Fatal("the primary waits for a replica that is out of sync and away")
	}
	c.dial(p, l)
	c.take(l, 1<<20) // hello
	c.deliver(l, 100)
	c.deliverBack(l, 100) // welcome
	c.take(l, 1<<20)
	p.run(7, 0, writeid.ID{}, "SET", "k", "w")
	c.deliver(l, len(l.down)) // the backlog, without that effect
	c.deliverBack(l, len(l.up))
	if synced, _, _ := l.s.Report(); synced != nil || !l.s.Waits(7) {
		t.Fatal("it is claimed before it has acknowledged the effect")
	}
	c.settle()
	if synced, _, _ := l.s.Report(); !synced.Has(7) {
		t.Fatal("it is not claimed afterwards")
	}
	c.equal(7, p, r)
}

// A promoted replica ignores the old primary's effects, and the old primary holds their replies.
func TestPromotedRejectsOldPrimary(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id})
	c.adopt(r)
	lost, kept := p.run(7, 0, writeid.ID{}, "SET", "k", "lost"), p.run(8, 0, writeid.ID{}, "SET", "k", "kept")
	r.run(7, 0, writeid.ID{}, "SET", "k", "new")
	c.settle()
	if text := r.ks.text(7); text != "0 k=new\n" {
		t.Errorf("the new primary has %q", text)
	}
	if released(lost) {
		t.Error("the old primary's reply leaves, though it goes by an old map")
	}
	if !released(kept) {
		t.Error("replies about another slot wait for it")
	}
	c.adopt(p)
	c.settle()
	c.equal(8, p, r)
	if l.s.State().Slots != 1 {
		t.Errorf("state %+v", l.s.State())
	}
}

// A frame that needs a newer map stalls the receiver until that map arrives.
func TestReplicaWaitsForItsMap(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.commit(ring.SetSlots{Slots: one(9), Primary: p.id, Add: []ring.NodeID{r.id}})
	c.adopt(p)
	c.settle()
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	if !l.r.Waiting() || released(waits) {
		t.Fatal("it does not wait for its map")
	}
	c.adopt(r)
	c.settle()
	if l.r.Waiting() || !released(waits) {
		t.Fatal("it does not go on")
	}
	c.equal(9, p, r)
}

// If the replica reports its epoch, the primary delays Attach instead, so other slots do not stall.
func TestNoAttachBeforeTheMap(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.reportsMaps = true
	c.adoptAll()
	c.settle()
	c.commit(ring.SetSlots{Slots: one(9), Primary: p.id, Add: []ring.NodeID{r.id}})
	c.adopt(p)
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	if !released(waits) || l.s.Live(9) {
		t.Fatalf("the reply may leave: %v; the new slot is live: %v", released(waits), l.s.Live(9))
	}
	c.adopt(r)
	c.settle()
	if !l.s.Live(9) {
		t.Fatal("the slot is not attached when the replica has its map")
	}
}

func TestSilence(t *testing.T) {
	c, p, r, l := pair(t, 7)
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.advance(testTimeout * (timeoutEighths - 1) / 8)
	if _, behind, _ := l.s.Report(); behind != nil || l.s.Broken() != nil {
		t.Fatal("silent before its time")
	}
	due := l.s.SilentAt()
	if l.s.Tick(due - 1); l.s.Broken() != nil || l.s.SilentAt() != due {
		t.Fatalf("silent before it is due, which is at %v now", l.s.SilentAt())
	}
	if l.s.Tick(due); l.s.Broken() != ErrSilent || l.s.SilentAt() <= due {
		t.Fatalf("not silent when it is due: %v, which is at %v now", l.s.Broken(), l.s.SilentAt())
	}
	c.advance(testTimeout / 5)
	if _, behind, _ := l.s.Report(); !behind.Has(7) || l.s.Broken() != ErrSilent || released(waits) || !l.s.State().Behind {
		t.Fatal("silence is not noticed, or replies are sent")
	}
	c.settle() // reconnects and resumes
	if _, behind, _ := l.s.Report(); behind != nil || !released(waits) {
		t.Fatal("it does not recover")
	}
	c.equal(7, p, r)

	// Pings prevent a timeout on an unused stream.
	for range 30 {
		c.advance(testTimeout / 10)
		c.settle()
	}
	if l.s.Broken() != nil {
		t.Fatal("an idle stream is taken for silent")
	}
	// A pause of the primary does not time out the replica.
	c.now += 10 * testTimeout
	if l.s.Tick(c.now); l.s.Broken() != nil {
		t.Fatal("the replica is blamed for a pause of the primary")
	}
	c.disconnect(l, true)
	if _, behind, _ := l.s.Report(); !behind.Has(7) {
		t.Fatal("a refused connection is not reported at once")
	}
}

// A long frame in transit does not cause a timeout.
func TestLongFrame(t *testing.T) {
	c, p, r, l := pair(t, 7)
	value := strings.Repeat("v", 3<<20) // longer than the buffer
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", value)
	for range 40 {
		c.advance(testTimeout / 10)
		c.take(l, 1<<20)
		c.deliver(l, 50<<10)
		c.deliverBack(l, 1000)
	}
	if l.s.Broken() != nil || released(waits) || len(l.down) == 0 {
		t.Fatalf("a long frame breaks its stream: %v", l.s.Broken())
	}
	c.settle()
	c.equal(7, p, r)
}

// The replica timeout is extended only while the replica may be applying a long effect.
func TestLongEffectCausesNoTimeout(t *testing.T) {
	c, p, r, l := pair(t, 7)
	usual := l.s.SilentAt() - c.now
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", strings.Repeat("v", 8<<20))
	c.take(l, 16<<20)
	due := l.s.SilentAt()
	if due < c.now+usual+testTimeout/5 {
		t.Fatalf("silent after %v, and usually after %v", due-c.now, usual)
	}
	for c.now < due-testTimeout/10 {
		c.advance(testTimeout / 10)
	}
	if _, behind, _ := l.s.Report(); l.s.Broken() != nil || behind != nil {
		t.Fatalf("the replica is given up while it applies the effect: %v", l.s.Broken())
	}
	c.settle()
	c.equal(7, p, r)
	if !released(waits) || l.s.SilentAt() != c.now+usual {
		t.Errorf("behind the effect, the replica is silent after %v, usually after %v", l.s.SilentAt()-c.now, usual)
	}
}

// The extension covers only one fully sent effect, and none if the replica is down.
func TestTimeoutDuringLongEffects(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	c, p, r, l := pair(t, 7)
	l.s.opt.Buffer = 64 << 20
	after := func() time.Duration { return l.s.SilentAt() - l.s.mu.lastContact }
	usual := after()
	const effects, size = 16, 2 << 20
	for i := range effects {
		p.run(7, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), strings.Repeat("v", size))
	}
	c.take(l, size/2)
	if got := after(); got != usual {
		t.Errorf("silent after %v while an effect is being sent, and usually after %v", got, usual)
	}
	c.take(l, effects*size*2)
	if got, most := after(), usual+2*size/chunkSize*timeoutPerChunk; got <= usual || got > most {
		t.Errorf("silent after %v with %d long effects, and usually after %v; one of them is worth %v at most", got, effects, usual, most-usual)
	}
	l.s.SetDown(true)
	if got := after(); got != usual {
		t.Errorf("silent after %v when it is down, and usually after %v", got, usual)
	}
	l.s.SetDown(false)
	c.settle()
	c.equal(7, p, r)
	if got := after(); got != usual {
		t.Errorf("silent after %v behind the effects, and usually after %v", got, usual)
	}
}

// After a buffer overflow, the replica is reported, the stream is reset, and the slot gets a full sync.
func TestOverflow(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	stream := l.s.mu.stream
	var waits map[*testLink]awaitedAck
	end := uint64(0)
	for i := range 100 {
		waits = p.run(7, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), strings.Repeat("v", 20<<10))
		if l.s.End() < end || len(waits) != 1 || released(waits) {
			t.Fatal("the offset goes back, or a reply is sent")
		}
		end = l.s.End()
	}
	if l.s.mu.buf.len() > p.buffer || l.s.Broken() != ErrOverflow || l.s.mu.stream == stream {
		t.Fatalf("%d bytes are kept; %v", l.s.mu.buf.len(), l.s.Broken())
	}
	if _, behind, _ := l.s.Report(); behind.Len() != 2 {
		t.Fatalf("reported behind: %v", ring.Ranges(behind))
	}
	c.settle()
	synced, behind, number := l.s.Report()
	if synced != nil || !behind.Has(7) || behind.Has(8) || released(waits) {
		t.Fatal("after the reset: the slot that differs is not reported, or replies are sent")
	}
	l.s.ReportAcked(number)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	c.settle()
	c.equal(7, p, r)
	c.equal(8, p, r)
	if !released(waits) {
		t.Fatal("replies are held forever")
	}
}

// A second connection of the same primary takes over, whichever hello is read first.
func TestSecondConnection(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.take(l, 1<<20)
	old, under := l.r, l.down
	c.disconnect(l, false)
	c.settle()
	if _, _, err := old.Receive(under, nil, c.now); err != ErrReplaced {
		t.Errorf("the first connection: %v", err)
	}
	late := NewReceiver(ReceiverOptions{Self: r.id, Peer: p.id, Target: r.ks, Positions: r.pos, Inbound: r.recv})
	hello := appendFrame(nil, frameHello, version, 0, 1, 5, 0, 0, 1)
	if _, _, err := late.Receive(hello, nil, c.now); err != ErrReplaced {
		t.Errorf("a hello that comes late: %v", err)
	}
	p.run(7, 0, writeid.ID{}, "SET", "k", "w")
	c.settle()
	c.equal(7, p, r)
}

// A new connection's hello must not block on an effect that the previous connection is applying.
func TestConcurrentHelloDuringLongEffect(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.take(l, 1<<20)
	old, under, applied := l.r, l.down, make(chan error, 1)
	r.ks.Lock(7) // blocks the effect
	go func() {
		_, _, err := old.Receive(under, nil, c.now)
		applied <- err
	}()
	for old.in.mu.TryLock() {
		old.in.mu.Unlock()
		runtime.Gosched()
	}
	c.disconnect(l, false)
	c.dial(p, l)
	c.take(l, 1<<20)
	type result struct {
		rest, out []byte
		err       error
	}
	answered := make(chan result, 1)
	go func() {
		rest, out, err := l.r.Receive(l.down, nil, c.now)
		answered <- result{rest, out, err}
	}()
	select {
	case got := <-answered:
		if !l.r.HelloPending() || !slices.Equal(got.rest, l.down) || len(got.out) > 0 || got.err != nil {
			t.Errorf("the hello was taken: %+v", got)
		}
	case <-time.After(30 * time.Second):
		t.Error("the hello waits")
	}
	r.ks.Unlock(7)
	if err := <-applied; err != nil {
		t.Error(err)
	}
	if t.Failed() {
		return
	}
	c.settle()
	if l.r.HelloPending() {
		t.Error("the hello is not taken afterwards")
	}
	c.equal(7, p, r)
}

// An unknown or oversized effect causes a full sync.
func TestLostEffect(t *testing.T) {
	for _, effect := range [][][]byte{words("NEWER", "k"), make([][]byte, MaxArgs+1)} {
		c, p, r, l := pair(t, 7)
		p.run(7, 0, writeid.ID{}, "SET", "k", "v")
		p.pos.Next(7, p.m.Slots[7].Epoch)
		l.s.Append(7, AppendEffect(nil, 7, 0, effect, writeid.ID{}, nil))
		c.settle()
		if _, behind, _ := l.s.Report(); !behind.Has(7) || !r.pos.Get(7).Partial() {
			t.Fatal("a replica that lacks an effect is taken for whole")
		}
		c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
		c.adoptAll()
		c.settle()
		c.equal(7, p, r)
	}
}

// A slot that the replica has cleared locally diverges.
func TestClearedReplica(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	r.ks.Lock(7)
	r.ks.Clear(7)
	r.pos.Clear(7)
	r.ks.Unlock(7)
	waits := p.run(7, 0, writeid.ID{}, "RPUSH", "k", "w")
	c.settle()
	if _, behind, _ := l.s.Report(); !behind.Has(7) || released(waits) || r.ks.text(7) != "" {
		t.Fatal("effects go on to be applied to a cleared replica")
	}
}

// PingEarly sends a nearly due ping, but not a second one soon after.
func TestPingEarly(t *testing.T) {
	c, _, _, l := pair(t, 7)
	c.settle()
	pings := func() int { return l.s.Pending() / (headerSize + 8) }
	for l.s.PingEarly(c.now); pings() == 0; l.s.PingEarly(c.now) {
		c.now += testTimeout / 100
	}
	c.now += testTimeout / earlyPingDivisor / 2
	if l.s.PingEarly(c.now); pings() != 1 {
		t.Errorf("%d pings, where one was due", pings())
	}
	if l.s.Tick(c.now); pings() != 1 {
		t.Errorf("%d pings, after one of its own accord", pings())
	}
	c.now += testTimeout / earlyPingDivisor
	if l.s.PingEarly(c.now); pings() != 2 {
		t.Errorf("%d pings, where the second was due", pings())
	}
}
