package order

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// call is a request in the model. Its fields say what it really does, of which its footprint may reveal less.
type call struct {
	Footprint
	uses  []uint16
	split bool // takes effect in each slot separately
	epoch uint64
	tag   uint32
}

func (c call) is(k ...Kind) bool { return slices.Contains(k, c.Kind) }

// allCalls returns every request over three slots.
func allCalls() []call {
	every := []uint16{0, 1, 2}
	list := []call{
		{Footprint: Footprint{Kind: Local}},
		{Footprint: Footprint{Kind: Subscribe}},
		{Footprint: Footprint{Kind: Alone}, uses: every},
		{Footprint: Footprint{Kind: Fetch}, uses: every},
		{Footprint: Footprint{Kind: Watch}, uses: every},
		{Footprint: Footprint{Undeclared, every[:1]}, uses: every},
	}
	for _, a := range every {
		list = append(list, call{Footprint: Footprint{Publish, []uint16{a}}})
		for _, b := range every {
			slots := slices.Compact([]uint16{a, b})
			list = append(list, call{Footprint: Footprint{Kind: Write}, uses: slots, split: true})
			for _, k := range []Kind{Read, Write, Push, ZAdd, XAdd, Txn, Strict} {
				list = append(list, call{Footprint: Footprint{k, slots}, uses: slots})
			}
		}
	}
	return list
}

func share(a, b call) bool {
	return slices.ContainsFunc(a.uses, func(slot uint16) bool { return slices.Contains(b.uses, slot) })
}

// mayReorder is the specification: it reports whether b, sent while a is in flight, can break a promised order.
func mayReorder(a, b call) bool {
	sameMap := a.epoch == b.epoch
	fifo := sameMap && a.is(Read, Write, Push, ZAdd, XAdd) && b.is(Read, Write, Push, ZAdd, XAdd) && share(a, b)
	switch {
	case a.is(Local):
		return b.is(Alone) // WAIT counts only answered writes
	case a.is(Strict) || b.is(Strict):
		onePath := sameMap && a.Kind == b.Kind && len(b.uses) == 1 && share(a, b)
		return !onePath && !b.is(Local)
	case a.is(Publish) && b.is(Publish):
		return !sameMap || a.Slots[0] != b.Slots[0]
	case a.is(Subscribe, Fetch, Watch) || b.is(Subscribe, Fetch):
		return a.Kind != b.Kind
	case b.is(Watch) && a.is(Read, Write, Push, ZAdd, XAdd):
		return !sameMap
	case a.is(Alone) || b.is(Alone):
		return true
	case a.Kind == b.Kind && a.is(ZAdd, XAdd): // ordered only within a slot
	case b.is(Push, ZAdd, XAdd, Publish, Undeclared) && a.is(Write, Push, ZAdd, XAdd, Txn, Undeclared):
		return !fifo || a.split
	}
	return share(a, b) && !fifo
}

func TestConflictCoversModel(t *testing.T) {
	for _, a := range allCalls() {
		for _, b := range allCalls() {
			if mayReorder(a, b) && !Conflict(a.Footprint, b.Footprint) {
				t.Errorf("%+v can overtake %+v", b, a)
			}
		}
	}
}

// TestPipelineCoversModel sends random requests, answers them in any order, and changes the map.
func TestPipelineCoversModel(t *testing.T) {
	rng, calls := testenv.Rand(t), allCalls()
	var p Pipeline
	var inFlight []call
	var epoch uint64
	for tag := range uint32(100_000) {
		if rng.IntN(50) == 0 {
			epoch++
		}
		c := calls[rng.IntN(len(calls))]
		c.epoch, c.tag = epoch, tag
		for len(inFlight) > 0 && (rng.IntN(8) == 0 || p.MayDelay(c.Kind, epoch) && p.Delays(c.Footprint, epoch)) {
			i := rng.IntN(len(inFlight))
			p.EndTxn(inFlight[i].tag)
			inFlight = slices.Delete(inFlight, i, i+1)
		}
		if len(inFlight) == 0 {
			p.Reset(epoch, tag)
		}
		for _, earlier := range inFlight {
			if mayReorder(earlier, c) || Conflict(earlier.Footprint, c.Footprint) {
				t.Fatalf("%+v can overtake %+v", c, earlier)
			}
			if earlier.is(Txn) && p.TxnsDelay(earlier.tag, earlier.Slots) {
				t.Fatalf("a retry of %+v would wait among %+v", earlier, inFlight)
			}
		}
		p.Add(tag, c.Footprint)
		inFlight = append(inFlight, c)
	}
}

func TestCommonPipelinesDoNotWait(t *testing.T) {
	on := func(k Kind, slots ...uint16) Footprint { return Footprint{k, slots} }
	for _, pipeline := range [][]Footprint{
		{on(Write, 1), on(Read, 2), on(Write), on(Local), on(Read, 1), on(Write, 2)},
		{on(Write, 1), on(Push, 1), on(Read, 2), on(Push, 1, 2), on(Push, 1), on(Write, 3)},
		{on(Local), on(Txn, 1, 2), on(Txn, 3, 4), on(Write, 5)},
		{on(Local), on(Undeclared)},
		{on(Publish, 1), on(Publish, 1), on(Write, 2)},
		{on(Local), on(Strict, 1), on(Strict, 1, 1), on(Strict, 1)},
		{on(Subscribe), on(Subscribe)},
		{on(Local), on(Fetch), on(Fetch)},
		{on(Write, 1), on(Watch), on(Watch)},
	} {
		var p Pipeline
		for i, f := range pipeline {
			if p.Delays(f, 0) {
				t.Errorf("request %d of %v waits", i, pipeline)
			}
			p.Add(uint32(i), f)
		}
	}
}

func TestLimits(t *testing.T) {
	var large, deep Pipeline
	large.Add(0, Footprint{Txn, append(make([]uint16, 2*maxCompared), 7)})
	if !large.Delays(Footprint{Read, []uint16{7}}, 0) || !large.TxnsDelay(1, []uint16{7}) {
		t.Error("the last slot of a large transaction is ignored")
	}
	for i := range uint16(maxTxns + 1) {
		if got := deep.TxnsDelay(uint32(i), []uint16{i}); got != (i == maxTxns) {
			t.Errorf("transaction %d waits: %v", i, got)
		}
		deep.Add(uint32(i), Footprint{Txn, []uint16{i}})
	}
}
