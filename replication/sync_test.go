package replication

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// These cases need the rules for effects during a full sync (see the package comment).
func TestEffectsDuringScan(t *testing.T) {
	for _, test := range []struct {
		name    string
		careful bool
		run     func(p *testNode, first, last string)
	}{
		{"rename of a key that the walk has not reached", true, func(p *testNode, first, last string) {
			p.run(7, 0, writeid.ID{}, "DEL", first)
			p.run(7, 0, writeid.ID{}, "RENAME", last, first)
		}},
		{"a key that goes with an element which the replica lacks", true, func(p *testNode, _, last string) {
			p.run(7, 0, writeid.ID{}, "RPUSH", last, "x")
			p.run(7, 0, writeid.ID{}, "LTRIM", last, "1")
			p.run(7, 0, writeid.ID{}, "LREM", last, "v")
		}},
		{"databases exchanged", true, func(p *testNode, first, last string) {
			p.run(7, 1, writeid.ID{}, "SET", first, "other")
			p.run(7, 0, writeid.ID{}, "SWAPDB", "0", "1")
		}},
		{"all flushed", false, func(p *testNode, _, last string) {
			p.run(7, 0, writeid.ID{}, "FLUSHALL")
			p.run(7, 0, writeid.ID{}, "SET", last, "new")
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, p, r, l := pair(t, 7)
			c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
			r.ks.Lock(7)
			r.ks.Clear(7)
			r.pos.Set(7, partial)
			r.ks.Unlock(7)
			for i := range 40 {
				p.run(7, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), "v")
			}
			c.disconnect(l, false)
			l.s.mu.stream++ // forces a reset, and so a new attach
			c.adoptAll()
			c.dial(p, l)
			for !l.s.Syncing(7) {
				c.take(l, 1<<20)
				c.deliver(l, 1<<20)
				c.deliverBack(l, 1<<20)
				l.s.Sync(c.now, 1)
			}
			l.s.Sync(c.now, 100)
			first, last := "", ""
			for key := range p.ks.at(7).dbs[0] {
				if first == "" || cursorOf(0, key) < cursorOf(0, first) {
					first = key
				}
				if last == "" || cursorOf(0, key) > cursorOf(0, last) {
					last = key
				}
			}
			if cursor := l.s.slots.at(7).cursor; !l.s.Syncing(7) || cursor <= cursorOf(0, first) || cursor > cursorOf(0, last) {
				t.Fatalf("the scan is at %d, and should be between two keys", cursor)
			}
			test.run(p, first, last)
			c.settle()
			c.equal(7, p, r)
		})
	}
}

// A restarted full sync still transfers all dedup records.
func TestRecordsOutliveARestart(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{Origin: 1, Number: 1, Low: 1}, "SET", "k", "v")
	c.settle()
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	r.ks.Lock(7)
	r.pos.Set(7, partial)
	r.ks.Unlock(7)
	c.disconnect(l, false)
	l.s.mu.stream++ // forces a reset, and so a new attach
	c.adoptAll()
	c.dial(p, l)
	for !l.s.Syncing(7) {
		c.take(l, 1<<20)
		c.deliver(l, 1<<20)
		c.deliverBack(l, 1<<20)
		l.s.Sync(c.now, 1)
	}
	p.run(7, 0, writeid.ID{Origin: 1, Number: 2, Low: 1}, "SET", "k", "w")
	p.run(7, 0, writeid.ID{}, "SWAPDB", "0", "1")
	c.settle()
	c.equal(7, p, r)
	for number, want := range map[uint64]string{1: "+v", 2: "+w"} {
		if reply, a := r.req.Lookup(writeid.ID{Origin: 1, Number: number, Low: 1}, 7); a != Applied || string(reply) != want {
			t.Errorf("of write %d the replica knows %q, %v", number, reply, a)
		}
	}
}

func TestBuffer(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	seed := testenv.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	random := rand.NewChaCha8([32]byte{byte(seed)})
	var b buffer
	var want []byte // expected bytes from base on
	for step := range 3000 {
		switch p := make([]byte, r.IntN(r.IntN(3*chunkSize)+1)); r.IntN(4) {
		case 0, 1:
			if len(want) < 10*chunkSize {
				_, _ = random.Read(p)
				b.append(p)
				want = append(want, p...)
			}
		case 2:
			n := r.IntN(len(want) + 1)
			if r.IntN(5) == 0 {
				n = len(want)
			}
			b.release(b.base + uint64(n))
			want = want[n:]
		case 3:
			b.shrink()
			from := r.IntN(len(want) + 1)
			n := r.IntN(len(want) + 1)
			if got := b.copy(nil, b.base+uint64(from), n); !bytes.Equal(got, want[from:min(from+n, len(want))]) {
				t.Fatalf("seed %d, step %d: other bytes", seed, step)
			}
		}
		if b.len() != len(want) || len(b.list)-b.head > len(want)/chunkSize+2 {
			t.Fatalf("seed %d, step %d: %d bytes in %d chunks, not %d", seed, step, b.len(), len(b.list)-b.head, len(want))
		}
	}
	b.release(b.end)
	if b.shrink(); b.list != nil || b.base != b.end {
		t.Error("an empty buffer keeps something")
	}
}

func borrowedChunks(b *buffer) (n int) {
	for _, p := range b.list {
		if p.borrowed {
			n++
		}
	}
	return n
}

// Long input is borrowed except for its ends, and borrowed memory is never reused.
func TestBufferZeroCopy(t *testing.T) {
	long := bytes.Repeat([]byte("long"), zeroCopyMin/4+chunkSize/2)
	want := bytes.Clone(long)
	for _, before := range []int{0, 1, chunkSize - 1, chunkSize, 3*chunkSize + 5} {
		var a, b buffer // one slice goes to several streams
		for _, to := range []*buffer{&a, &b} {
			to.append(make([]byte, before))
			to.release(to.end)
			to.append(make([]byte, before))
			to.appendZeroCopy(long)
			if n := borrowedChunks(to); n < zeroCopyMin/chunkSize {
				t.Errorf("behind %d bytes, %d chunks are borrowed", before, n)
			}
			to.append([]byte("short"))
		}
		a.release(a.end)
		a.append(make([]byte, 2*len(long))) // reuses freed chunks
		if got := b.copy(nil, b.base+uint64(before), len(long)+5); string(got) != string(want)+"short" {
			t.Errorf("behind %d bytes, the stream has others", before)
		}
		if a.release(a.end); borrowedChunks(&a) != 0 || !bytes.Equal(long, want) {
			t.Errorf("behind %d bytes, %d chunks are borrowed forever, or were written to", before, borrowedChunks(&a))
		}
	}
}

func TestDedupTable(t *testing.T) {
	var q DedupTable
	id := func(origin, number, low uint64) writeid.ID {
		return writeid.ID{Origin: origin, Number: number, Low: low}
	}
	check := func(id writeid.ID, slot uint16, want string, known bool) {
		t.Helper()
		if reply, a := q.Lookup(id, slot); (a == Applied) != known || string(reply) != want {
			t.Errorf("%v, slot %d: %.20q, %v", id, slot, reply, a)
		}
	}
	long := bytes.Repeat([]byte("x"), 100)
	q.Record(id(1, 1, 1), 5, []byte("+OK"))
	q.Record(id(1, 2, 1), 5, long)
	q.Record(id(1, 2, 1), 6, []byte(":6"))
	q.Record(id(1, 3, 1), 5, make([]byte, MaxReply+1))
	q.Record(writeid.ID{}, 5, []byte("none"))
	check(id(1, 1, 1), 5, "+OK", true)
	check(id(1, 2, 1), 5, string(long), true)
	check(id(1, 2, 1), 6, ":6", true)
	check(id(1, 3, 1), 5, "", true) // applied, but the reply was too long to keep
	check(id(1, 1, 1), 6, "", false)
	check(id(2, 1, 1), 5, "", false)
	check(writeid.ID{}, 5, "", false)

	q.Record(id(1, 4, 3), 5, []byte("+4"))
	check(id(1, 2, 1), 5, "", false)
	check(id(1, 3, 1), 5, "", true)
	for number, want := range map[uint64]WriteStatus{2: Stale, 3: Applied, 5: Unknown} {
		if _, a := q.Lookup(id(1, number, 1), 5); a != want {
			t.Errorf("request %d is %d, not %d", number, a, want)
		}
	}
	if frames := q.appendRecords(nil, 5); len(frames) != 2*(headerSize+writeid.Size)+2 {
		t.Errorf("%d bytes of records", len(frames))
	}
	q.Forget(5)
	check(id(1, 4, 3), 5, "", false)
	if frames := q.appendRecords(nil, 5); frames != nil {
		t.Error("records of a replica that is gone")
	}

	// Exceed the limits on records, reply bytes and origins.
	for n := range uint64(maxRecords + 10) {
		q.Record(id(1, 100+n, 1), 5, []byte("+OK"))
	}
	check(id(1, 109, 1), 5, "", false)
	check(id(1, 110, 1), 5, "+OK", true)
	const pinned = maxPinnedBytes / MaxReply
	for n := range uint64(pinned + maxRecordBytes/MaxReply + 1) {
		q.Record(id(3, n, 0), 5, make([]byte, MaxReply))
	}
	check(id(3, pinned, 0), 5, "", true) // still counts as applied without its reply
	if reply, a := q.Lookup(id(3, pinned+1, 0), 5); a != Applied || len(reply) != MaxReply {
		t.Error("more is forgotten than must be")
	}
	for n := range uint64(maxOrigins) {
		q.Record(id(1+32*(n+1), 1, 1), 5, []byte("+OK"))
	}
	check(id(1, 110, 1), 5, "", false) // evicted as least recently used
	check(id(1+32*maxOrigins, 1, 1), 5, "+OK", true)
	var none *DedupTable
	none.Record(id(1, 1, 1), 1, nil)
	if _, a := none.Lookup(id(1, 1, 1), 1); a == Applied || none.appendRecords(nil, 1) != nil {
		t.Error("nothing remembers something")
	}
}

// Tagging an effect later gives the same bytes as encoding it with the write ID.
func TestAppendTagged(t *testing.T) {
	first := AppendEffect(nil, 7, 3, words("SET", "a", "1"), writeid.ID{}, nil)
	for _, reply := range []string{"", "+OK", strings.Repeat("r", 200), strings.Repeat("r", MaxReply+1)} {
		id := writeid.ID{Origin: 5, Number: 6, Low: 7}
		last := AppendEffect(nil, 7, 3, words("SET", "b", strings.Repeat("2", 300)), writeid.ID{}, nil)
		got := AppendTagged(bytes.Clone(first), last, id, []byte(reply))
		want := AppendEffect(bytes.Clone(first), 7, 3, words("SET", "b", strings.Repeat("2", 300)), id, []byte(reply))
		if !bytes.Equal(got, want) {
			t.Errorf("a reply of %d bytes: %d bytes, not %d", len(reply), len(got), len(want))
		}
	}
}

// After a forced promotion, a partial slot gets a valid position.
func TestForcedPrimary(t *testing.T) {
	c := newCluster(t, 2)
	p, r := c.nodes[0], c.nodes[1]
	p.ks.at(7).dbs[0] = map[string][]string{"k": {"half"}}
	p.pos.Set(7, partial)
	c.assign(7)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	c.settle()
	c.equal(7, p, r)
	if at := p.pos.Get(7); at.Term != c.m.Slots[7].Epoch || at.Partial() {
		t.Errorf("at %v", at)
	}
}

// Slots with the fewest in-sync replicas are synced first.
func TestFewestReplicasFirst(t *testing.T) {
	c := newCluster(t, 3)
	c.assign(1, 2, 3)
	p, r, other := c.nodes[0], c.nodes[1], c.nodes[2]
	for slot := range uint16(4) {
		r.pos.Set(slot, Position{1, 1})
	}
	c.commit(
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 1, End: 3}}, From: p.id, OutOfSync: []ring.NodeID{r.id}},
		ring.SetSlots{Slots: one(2), From: p.id, OutOfSync: []ring.NodeID{other.id}},
	)
	var order []uint16
	r.ks.cleared = func(slot uint16) { order = append(order, slot) }
	c.adoptAll()
	c.settle()
	if fmt.Sprint(order) != "[2 1 3]" {
		t.Errorf("synced in the order %v", order)
	}
}

func TestKeepaliveDuringPartialFrame(t *testing.T) {
	c, p, _, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", strings.Repeat("v", 1000))
	c.take(l, 1<<20)
	c.deliver(l, 10)
	if c.now += keepaliveInterval - time.Millisecond; len(l.up) != 0 {
		t.Fatal("it acknowledges nothing at once")
	}
	c.deliver(l, 10)
	was := len(l.up)
	c.now += time.Millisecond
	if c.deliver(l, 10); was != 0 || len(l.up) != headerSize+8 {
		t.Fatalf("%d and %d bytes of acknowledgements", was, len(l.up))
	}
	if c.deliver(l, 0); len(l.up) != headerSize+8 {
		t.Fatal("it acknowledges without having read anything")
	}
}
