package store

import (
	"errors"
	"fmt"
	"testing"
)

// TestFullShard checks that only the filled shard reports Full, with capacity to spare, and recovers after deletes.
func TestFullShard(t *testing.T) {
	const pages, slot = 512, 5
	ks := newKeyspace(Options{Hash: hash, Poison: true, Arena: pages * pageSize})
	defer ks.Close()
	set := ks.SetOf(slot) | ks.SetOf(slot+1)
	value := make([]byte, 1000)
	n := 0
	for ; !ks.Full(set); n++ {
		if n > pages*pageSize/len(value) {
			t.Fatal("a full shard was not reported")
		}
		r := ks.Ref(slot, 0, fmt.Appendf(nil, "key%d", n))
		ks.Set(r, Item{}, value, 0, now)
	}
	if ks.Full(ks.SetOf(slot + 1)) {
		t.Error("another shard is full, too")
	}
	for i := range n / fullDivisor / 2 { // writes that cannot be refused still fit
		r := ks.Ref(slot, 0, fmt.Appendf(nil, "more%d", i))
		ks.Set(r, Item{}, value, 0, now)
	}
	for i := range n / 2 {
		r := ks.Ref(slot, 0, fmt.Appendf(nil, "key%d", i))
		ks.Delete(r, ks.Lookup(r, now, 0))
	}
	if ks.Full(set) {
		t.Error("it is full with half of its keys")
	}
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
}

// TestLoadOfFullShard checks that Load returns ErrFull, and adds nothing, if several slots overfill a replica's shard.
func TestLoadOfFullShard(t *testing.T) {
	from, to := newKeyspace(Options{Hash: goodHash}), newKeyspace(Options{Hash: goodHash, Poison: true, Arena: 8 << 20})
	defer from.Close()
	defer to.Close()
	var refused error
	loaded := 0
	for slot := uint16(5); slot < 5+8*Shards && refused == nil; slot += Shards { // all in one shard
		for i := 0; i < 50 && refused == nil; i++ {
			var images []byte
			for j := range 500 {
				r := from.Ref(slot, 0, fmt.Appendf(nil, "key:%d:%d", i, j))
				images = append(images, from.Set(r, Item{}, []byte("0123456789012345678901234567890123456789"), 0, now).Image()...)
			}
			if refused = to.Load(slot, 0, images, AccessOrigin{}, now, anyKey); refused == nil {
				loaded += 500
			}
		}
	}
	if !errors.Is(refused, ErrFull) || to.Keys() != int64(loaded) || loaded < 50_000 {
		t.Errorf("%v after %d keys; there are %d", refused, loaded, to.Keys())
	}
	if err := to.audit(); err != nil {
		t.Error(err)
	}
}
