package store

import (
	"fmt"
	"testing"
	"time"
)

// hinting returns a keyspace that collects hints for slot 1, with the longest epoch of a cache that has not evicted.
func hinting(t *testing.T, p Policy) *Keyspace {
	ks := newKeyspace(Options{Hash: goodHash})
	t.Cleanup(ks.Close)
	ks.SetEviction(p, defaultSamples)
	ks.SetHinted(1, true)
	ks.CollectHints(true, now-maxEvictionPause.Milliseconds())
	ks.CollectHints(true, now)
	return ks
}

func takeAllHints(ks *Keyspace) []AccessHint { return ks.TakeHints(nil, ks.ExportMode(), 1<<20, 1<<20) }

func TestHintsOfAHotKey(t *testing.T) {
	const epochs, epoch = 10, 64
	for _, c := range []struct {
		policy      Policy
		least, most int
	}{
		{AllKeysLRU, epochs, epochs},
		{VolatileLRU, epochs, epochs},
		{AllKeysDensity, epochs, epochs + 4},
		{AllKeysLFU, 3, 60},
		{NoEviction, 0, 0},
		{AllKeysRandom, 0, 0},
		{VolatileTTL, 0, 0},
	} {
		ks := hinting(t, c.policy)
		hinted, other := put(ks, 1, 2, "k", 0), put(ks, 2, 2, "k", 0)
		for ms := int64(500); ms <= epochs*epoch*1000; ms += 500 {
			ks.Lookup(hinted, now+ms, Touch)
			ks.Lookup(other, now+ms, Touch)
		}
		ks.Lookup(hinted, now+1e7, Count)
		hints := takeAllHints(ks)
		if len(hints) < c.least || len(hints) > c.most || ks.HasHints() {
			t.Errorf("%v: %d hints, want %d to %d", c.policy, len(hints), c.least, c.most)
		}
		for _, h := range hints {
			if h.Slot != 1 || h.DB != 2 || h.Hash != hinted.Hash {
				t.Fatalf("%v: hint %+v", c.policy, h)
			}
		}
	}
}

func TestHintEpoch(t *testing.T) {
	ks := hinting(t, AllKeysLRU)
	wantEpoch := func(seconds, want int64) {
		t.Helper()
		if ks.CollectHints(true, now+1000*seconds); ks.hints.epoch.Load() != want {
			t.Errorf("after %d s, the epoch is %d s, want %d", seconds, ks.hints.epoch.Load(), want)
		}
	}
	wantEpoch(10, 64)
	put(ks, 1, 0, "k", 0)
	ks.Evict(now+40_000, 1, time.Hour, nil)
	wantEpoch(40, 8)
	wantEpoch(70, 16)
	wantEpoch(9999, 64)
}

func TestHintQueue(t *testing.T) {
	ks := hinting(t, AllKeysLRU)
	read := func(at int64) {
		for i := range 2 * maxShardHints {
			ks.Lookup(ks.Ref(1, 0, fmt.Append(nil, i)), at, Touch)
		}
	}
	for i := range 2 * maxShardHints {
		put(ks, 1, 0, fmt.Sprint(i), 0)
	}
	read(now + 1000)
	if n := len(takeAllHints(ks)); n == 0 || n > 2*maxShardHints/16 {
		t.Errorf("%d keys begin an epoch in the same second", n)
	}
	read(now + 1e6)
	ks.LockSlot(1)
	if n := len(takeAllHints(ks)); n > 0 || !ks.HasHints() {
		t.Errorf("%d hints are taken from a busy shard", n)
	}
	ks.UnlockSlot(1)
	if n := len(takeAllHints(ks)); n != maxShardHints {
		t.Errorf("%d hints, want %d", n, maxShardHints)
	}
	read(now + 2e6)
	if ks.SetEviction(AllKeysLFU, defaultSamples); len(takeAllHints(ks)) > 0 || ks.HasHints() {
		t.Error("hints outlast their mode")
	}
	ks.CollectHints(false, now)
	if read(now + 3e6); ks.HasHints() {
		t.Error("hints are collected although nobody wants them")
	}
}

func TestHintsAreRationed(t *testing.T) {
	const keys, rounds, free = 400, 200, 1
	ks, taken := hinting(t, AllKeysLRU), 0
	var refs []Ref
	for i := range keys {
		refs = append(refs, put(ks, 1, 0, fmt.Sprint(i), 0))
	}
	for round := range int64(rounds) {
		for _, r := range refs {
			ks.Lookup(r, now+1e5*(round+1), Touch|Count) // always the first in its epoch
		}
		taken += len(ks.TakeHints(nil, AccessLRU, free, 1<<20))
	}
	if want := rounds*free + rounds*keys/hitsPerHint; taken < want-maxShardHints || taken > want+maxShardHints {
		t.Errorf("%d hints for %d reads, want about %d", taken, rounds*keys, want)
	}
}

func TestApplyHints(t *testing.T) {
	type access struct {
		idle int64
		freq int
	}
	const hour = 3_600_000
	for _, c := range []struct {
		name            string
		from, to        Policy
		lead            int64
		replace         bool
		hint, had, want access
	}{
		{"later", AllKeysLRU, AllKeysLRU, 0, false, access{5, 0}, access{90, 0}, access{5, 0}},
		{"earlier", AllKeysLRU, AllKeysLRU, 0, false, access{90, 0}, access{5, 0}, access{5, 0}},
		{"copied", AllKeysLRU, AllKeysLRU, 0, true, access{90, 0}, access{0, 0}, access{90, 0}},
		{"clock ahead", AllKeysLRU, AllKeysLRU, hour, false, access{5, 0}, access{90, 0}, access{5, 0}},
		{"clock behind", AllKeysLRU, AllKeysLRU, -hour, false, access{5, 0}, access{90, 0}, access{5, 0}},
		{"higher counter", AllKeysLFU, AllKeysLFU, hour, false, access{0, 40}, access{0, 6}, access{0, 40}},
		{"lower counter", AllKeysLFU, AllKeysLFU, -hour, false, access{0, 6}, access{0, 40}, access{0, 40}},
		{"density", AllKeysDensity, AllKeysDensity, hour, false, access{90, 8}, access{5, 1}, access{5, 8}},
		{"density to LRU", AllKeysDensity, AllKeysLRU, 0, false, access{5, 8}, access{90, 0}, access{5, 0}},
		{"LRU to density", AllKeysLRU, AllKeysDensity, 0, false, access{5, 0}, access{90, 7}, access{5, 7}},
		{"LFU to LRU", AllKeysLFU, AllKeysLRU, 0, false, access{0, 40}, access{90, 0}, access{0, 0}},
	} {
		from, to, local := hinting(t, c.from), hinting(t, c.to), now+c.lead
		theirs, ours := from.Lookup(put(from, 1, 2, "k", 0), now, 0), to.Lookup(put(to, 1, 2, "k", 0), now, 0)
		from.SetAccess(theirs, c.hint.idle, c.hint.freq, now)
		to.SetAccess(ours, c.had.idle, c.had.freq, local)
		hint := from.HintOf(1, 2, theirs)
		missing := []AccessHint{{Hash: hint.Hash ^ 1, Slot: 1, DB: 2}, {Hash: hint.Hash, Slot: 2, DB: 2}, {Hash: hint.Hash, Slot: 1, DB: 3}}
		to.ApplyHints(append([]AccessHint{hint}, missing...), AccessOrigin{from.ExportMode(), c.lead}, c.replace, local)
		var got access
		if to.AccessMode() != AccessLFU {
			got.idle = ours.Idle(local)
		}
		if to.AccessMode() != AccessLRU {
			got.freq = to.Freq(ours, local)
		}
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}
