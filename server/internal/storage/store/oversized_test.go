package store

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"unsafe"
)

// collectionAdders add a member, or a field of that name, to a collection of each type that can be oversized.
var collectionAdders = map[Type]func(ks *Keyspace, r Ref, member []byte){
	TypeHash: func(ks *Keyspace, r Ref, member []byte) {
		h := ks.Hash(r, ks.Lookup(r, now, 0), now, false)
		h.Set(member, []byte("v"), 0)
	},
	TypeSet: func(ks *Keyspace, r Ref, member []byte) {
		s := ks.OpenSet(r, ks.Lookup(r, now, 0), now)
		s.Add(member)
	},
	TypeZset: func(ks *Keyspace, r Ref, member []byte) {
		z := ks.OpenZset(r, ks.Lookup(r, now, 0), now)
		z.Add(member, 0.5, 0)
	},
}

func TestOversizedUntilTooCostly(t *testing.T) {
	for typ, add := range collectionAdders {
		for _, tc := range []struct {
			members, bytes int
			packed         bool
		}{
			{1, 100, true},
			{16, 100, true},
			{20, 100, false},
			{3, 2000, true},
			{1, 8000, true},
			{2, 5000, false},
			{1, 9000, false},
		} {
			ks := newKeyspace(Options{Hash: goodHash})
			r := ks.Ref(0, 0, []byte("k"))
			for i := range tc.members {
				add(ks, r, bytes.Repeat([]byte{'a' + byte(i)}, tc.bytes))
			}
			want := EncHashtable
			if typ == TypeZset {
				want = EncSkiplist
			}
			if it := ks.Lookup(r, now, 0); it.Encoding() != want || !it.HasLargeEncoding() || (it.Object() == nil) != tc.packed {
				t.Errorf("%v, %+v: the encoding is %v, and the object %T", typ, tc, it.Encoding(), it.Object())
			}
			if err := ks.audit(); err != nil {
				t.Errorf("%v, %+v: %v", typ, tc, err)
			}
			ks.Close()
		}
	}
}

// A journal or a full sync recreates a sorted set with StoreScored. The copy must fit where the original did.
func TestCopyOfOversizedZsetStaysPacked(t *testing.T) {
	for _, score := range []float64{1, 1.5, 1 << 40} {
		ks := newKeyspace(Options{Hash: goodHash})
		r, to := ks.Ref(0, 0, []byte("k")), ks.Ref(0, 0, []byte("copy"))
		z := ks.OpenZset(r, ks.Lookup(r, now, 0), now)
		members := []Scored{{bytes.Repeat([]byte("x"), 70), score}}
		for z.Add(members[0].Member, score, 0); z.Small(); z.Add(members[len(members)-1].Member, score, 0) {
			if ks.StoreScored(to, ks.Lookup(to, now, 0), members, true, 0, now).Object() != nil {
				t.Errorf("score %v: the copy of %d members is a table", score, len(members))
			}
			members = append(members, Scored{fmt.Append(nil, "user:", len(members)), score})
		}
		ks.Close()
	}
}

// TestObjectCostCoversTheHeap compares what Objects count beyond their blocks with the growth of the Go heap.
func TestObjectCostCoversTheHeap(t *testing.T) {
	const keys = 20_000
	liveHeap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the sync.Pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for typ, cost := range map[Type]int{TypeHash: hashTableCost, TypeSet: largeSetCost, TypeZset: largeZsetCost} {
		ks := newKeyspace(Options{Hash: goodHash})
		ks.SetThresholds(Thresholds{})
		add := func(i int) { collectionAdders[typ](ks, ks.Ref(0, 0, fmt.Append(nil, i)), []byte("m")) }
		add(keys) // allocates the database
		before := liveHeap()
		for i := range keys {
			add(i)
		}
		if each := (liveHeap() - before) / keys; each > cost {
			t.Errorf("a %v takes %d bytes of the heap, and counts %d", typ, each, cost)
		}
		ks.Close()
	}
}

// What 0.4.0 has stored must fit after an upgrade, so a small stream or hash table may count only a little more.
func TestObjectCostsStayNearEarlierReleases(t *testing.T) {
	const allowance = 16 // bytes
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	if was, is := int(unsafe.Sizeof(Stream{}))+16, ks.NewStream(0).Size(); is > was+allowance {
		t.Errorf("an empty stream counts %d bytes instead of %d", is, was)
	}
	if was := int(unsafe.Sizeof(hashTable{})) + 16; hashTableCost > was+allowance {
		t.Errorf("an empty hash table counts %d bytes instead of %d", hashTableCost, was)
	}
}
