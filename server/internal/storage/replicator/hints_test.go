package replicator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

var accessPolicies = []store.Policy{store.AllKeysLRU, store.AllKeysLFU, store.AllKeysDensity}

// hintPair returns a pair with an eviction policy and a protocol level, before its full sync.
func hintPair(t *testing.T, p store.Policy, level int) *syncPair {
	w := syncPairFrom(t, nil, 4<<10)
	m, _ := w.from.Map()
	for _, rep := range []*Replicator{w.from, w.to} {
		rep.host.Cluster = leasedCluster{fixedLevelCluster{level: level}, m}
		rep.host.Keyspace.SetEviction(p, 5)
		t.Cleanup(rep.host.Keyspace.Close)
	}
	w.stream.source.cluster = w.from.host.Cluster
	w.from.host.Keyspace.SetHinted(w.slot, true)
	return w
}

// tick sends and delivers a batch of hints. now is the primary's clock.
func (w *syncPair) tick(now int64) {
	w.now += hintInterval
	w.from.sendHints(w.now, now)
	w.exchange()
}

func (w *syncPair) item(rep *Replicator, key string) store.Item {
	ks := rep.host.Keyspace
	return ks.Lookup(ks.Ref(w.slot, 0, []byte(key)), 0, 0)
}

// accessOf describes what the policy knows of a key.
func (w *syncPair) accessOf(rep *Replicator, key string, now int64) string {
	ks, it := rep.host.Keyspace, w.item(rep, key)
	switch {
	case !it.Exists():
		return "missing"
	case ks.AccessMode() == store.AccessLRU:
		return fmt.Sprint("idle ", it.Idle(now))
	case ks.AccessMode() == store.AccessLFU:
		return fmt.Sprint("count ", ks.Freq(it, now))
	}
	return fmt.Sprint("idle ", it.Idle(now), ", count ", ks.Freq(it, now))
}

// addUsedKeys creates a key of each kind that a scan treats differently. Each has been idle for 1000 s, and used 9
// times.
func (w *syncPair) addUsedKeys(now int64) (keys []string) {
	long := strings.Repeat("v", 100)
	members := ""
	for i := range 200 {
		members += fmt.Sprint(" ", long, i)
	}
	for _, line := range []string{
		"SET image v", "SET large " + strings.Repeat("v", 2*store.MaxImage), "HSET packed f v", "SADD oversized " + long,
		"HSETEX object EX 100000 FIELDS 1 f " + long, "SADD chunked" + members, "XADD stream 1-1 f v",
	} {
		var args [][]byte
		for word := range strings.FieldsSeq(line) {
			args = append(args, []byte(word))
		}
		w.do(args...)
		keys = append(keys, string(args[1]))
		w.from.host.Keyspace.SetAccess(w.item(w.from, string(args[1])), 1000, 9, now)
	}
	return keys
}

func TestFullSyncCopiesAccess(t *testing.T) {
	for _, p := range accessPolicies {
		for _, lead := range []int64{0, 3_600_000, -3_600_000} {
			w, now := hintPair(t, p, feature.AccessHints), time.Now()
			w.stream.source.now, w.clock = func() time.Time { return now }, func() int64 { return now.UnixMilli() + lead }
			keys := w.addUsedKeys(now.UnixMilli())
			w.finish()
			for _, key := range keys {
				if got, want := w.accessOf(w.to, key, w.clock()), w.accessOf(w.from, key, now.UnixMilli()); got != want {
					t.Errorf("%v, with a clock %d ms ahead: %s has %s, want %s", p, lead, key, got, want)
				}
			}
		}
	}
}

// Records and older nodes know neither hints nor density counts. They must get idle times that are valid under LRU.
func TestDensityIsStoredAsLRU(t *testing.T) {
	for _, level := range []int{feature.AccessHints - 1, feature.AccessHints} {
		w, now := hintPair(t, store.AllKeysDensity, level), time.Now().UnixMilli()
		sides := []*recorded{record(t, "primary", w.from), record(t, "replica", w.to)}
		for !sides[1].step(w.slot) {
		}
		w.addUsedKeys(now)
		for !sides[0].step(w.slot) {
		}
		w.finish()
		w.tick(now)
		w.do([]byte("GET"), []byte("large"))
		w.tick(now)
		if n := w.to.host.Keyspace.Freq(w.item(w.to, "image"), now); (n == 9) != (level == feature.AccessHints) {
			t.Errorf("level %d: the replica has the count %d", level, n)
		}
		for _, side := range sides {
			loaded := emptyLike(side.rep) // refuses hints, and takes all images without LFU counters for AccessLRU
			if loadErr, slotErr := w.load(loaded, side.records); loadErr != nil || slotErr != nil {
				t.Fatalf("level %d, %s: %v, %v", level, side.name, loadErr, slotErr)
			}
			if got := w.accessOf(loaded, "image", now); got != "idle 1000" {
				t.Errorf("level %d: in the journal of the %s, the key has %s", level, side.name, got)
			}
		}
	}
}

func TestWhenHintsAreSent(t *testing.T) {
	for _, c := range []struct {
		name      string
		policy    store.Policy
		level     int
		maxMemory int64
		want      bool
	}{
		{"cache", store.AllKeysLRU, feature.AccessHints, 1 << 30, true},
		{"older node", store.AllKeysLRU, feature.AccessHints - 1, 1 << 30, false},
		{"no limit", store.AllKeysLRU, feature.AccessHints, 0, false},
		{"no eviction", store.NoEviction, feature.AccessHints, 1 << 30, false},
	} {
		w, now := hintPair(t, c.policy, c.level), time.Now().UnixMilli()
		w.from.host.MaxMemory = func() int64 { return c.maxMemory }
		w.addUsedKeys(now)
		w.finish()
		w.tick(now)
		w.do([]byte("GET"), []byte("image"))
		collected, end := w.from.host.Keyspace.HasHints(), w.stream.sender.End()
		w.tick(now)
		sent, applied := w.stream.sender.End() > end, w.item(w.to, "image").Idle(now) < 500
		if collected != c.want || sent != c.want || applied != c.want {
			t.Errorf("%s: collected %t, sent %t, applied %t", c.name, collected, sent, applied)
		}
	}
}
