package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Lookups must match a model while records are added and pruned.
func TestRecordIndex(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	var q DedupTable
	type key struct {
		number uint64
		slot   uint16
	}
	model := map[key]string{}
	low, next := uint64(1), uint64(1)
	for step := range 200_000 {
		slot := uint16(rnd.IntN(20))
		switch rnd.IntN(100) {
		case 0:
			q.Forget(slot)
			for k := range model {
				if k.slot == slot {
					delete(model, k)
				}
			}
		case 1:
			low += rnd.Uint64N(next - low + 1)
		case 2, 3, 4, 5, 6, 7, 8, 9:
			number := low + rnd.Uint64N(next-low+3)
			reply, known := q.Lookup(writeid.ID{Origin: 7, Number: number, Low: low}, slot)
			if want, there := model[key{number, slot}]; there != (known == Applied) || string(reply) != want {
				t.Fatalf("step %d: request %d in slot %d: %q (%v), want %q (%v)", step, number, slot, reply, known, want, there)
			}
		default:
			number := next - min(next-low, rnd.Uint64N(4)) // slightly out of order
			next = max(next, number+1)
			reply := fmt.Sprint("+", step)
			q.Record(writeid.ID{Origin: 7, Number: number, Low: low}, slot, []byte(reply))
			model[key{number, slot}] = reply
		}
	}
	o := q.shard(7).mu.origins[7]
	if o.index.positions == nil {
		t.Fatal("the records were looked through one by one")
	}
	for i := range uint64(indexMaxUnused + 1) {
		q.Record(writeid.ID{Origin: 7, Number: next + i, Low: next + i}, 1, nil)
	}
	if o.index.positions != nil {
		t.Error("they can still be looked for, though nobody has for long")
	}
}

// Lookups of new requests do not build the index, and the filter never hides an old record.
func TestNewRequestsNeedNoMap(t *testing.T) {
	for _, stride := range []uint64{1, 7, 64, 64*recentWords - 1, 64 * recentWords, 1 << 40} {
		var q DedupTable
		ask := func(number uint64) WriteStatus {
			_, a := q.Lookup(writeid.ID{Origin: 7, Number: number, Low: 1}, 3)
			return a
		}
		const requests = 40_000
		for i := range uint64(requests) {
			number := 1 + (i^5)*stride // slightly out of order
			if a := ask(number); a != Unknown {
				t.Fatalf("stride %d: request %d is %d before it is done", stride, number, a)
			}
			q.Record(writeid.ID{Origin: 7, Number: number, Low: 1}, 3, []byte("+OK"))
		}
		if stride <= 64 && q.shard(7).mu.origins[7].index.positions != nil {
			t.Errorf("stride %d: there is a map", stride)
		}
		for i := range uint64(requests) {
			if a := ask(1 + i*stride); a != Applied {
				t.Fatalf("stride %d: request %d is %d after it was done", stride, 1+i*stride, a)
			}
		}
	}
}

// The slot index stays correct while records are added and pruned.
func TestRecordsBySlot(t *testing.T) {
	rng := testenv.Rand(t)
	var q DedupTable
	o := func() *origin { return q.shard(1).mu.origins[1] }
	low := uint64(1)
	for number := uint64(1); number < 3*indexMaxUnused; number++ {
		q.Record(writeid.ID{Origin: 1, Number: number, Low: low}, uint16(number*7%100), nil)
		if number%1000 == 0 {
			low = number - uint64(rng.IntN(500))
		}
		pause := number > indexMaxUnused && number < 2*indexMaxUnused+5000 // long enough to drop the index
		if pause || number != 10 && number%5000 != 0 {
			continue
		}
		all := 0
		for slot := range uint16(100) {
			var want []uint64
			for i := range o().n {
				if r := o().at(i); r.slot == slot {
					want = append(want, r.number)
				}
			}
			var got []uint64
			o().inSlot(slot, func(r *record) { got = append(got, r.number) })
			if !slices.Equal(got, want) {
				t.Fatalf("slot %d at %d: %v, not %v", slot, number, got, want)
			}
			all += len(got)
		}
		if all != o().n {
			t.Fatalf("%d of %d records at %d", all, o().n, number)
		}
	}
}

// Full syncs must not scan all records once per slot.
func TestManyRecordsBeforeSyncs(t *testing.T) {
	var q DedupTable
	for number := range uint64(maxRecords) {
		q.Record(writeid.ID{Origin: 1, Number: number + 1, Low: 1}, uint16(number%ring.Slots), nil)
	}
	began := time.Now()
	all := len(q.appendRecords(nil, 0))
	once := time.Since(began)
	for slot := uint16(1); slot < ring.Slots; slot++ {
		all += len(q.appendRecords(nil, slot))
	}
	if took := time.Since(began); took > 1000*once {
		t.Errorf("the first slot takes %v, and all take %v", once, took)
	}
	if want := maxRecords * (headerSize + writeid.Size); all != want {
		t.Errorf("%d bytes of records, not %d", all, want)
	}
}
