package resources

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

var midnight = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// steady returns a reading of a node that constantly runs 1000 ops/s on half a CPU.
func steady(after time.Duration) *Reading {
	s := uint64(after / time.Second)
	r := &Reading{Wall: midnight.Add(after), Mono: after, CPU: after.Seconds() / 2, Ops: 1000 * s, NetIn: 10 * s, NetOut: 20 * s, MemoryUsed: int64(s)}
	r.Latency[2], r.Latency[10] = 980*s, 20*s
	r.Hits, r.Misses, r.Expired, r.Errors, r.ReplLag = 900*s, 100*s, 3*s, 2*s, 64
	return r
}

func TestHistoryOfTwoDays(t *testing.T) {
	h := NewHistory(steady(0))
	const end = 48 * time.Hour
	for at := FineStep; at <= end; at += FineStep {
		h.Add(steady(at))
	}
	for span, want := range map[time.Duration]int{0: 1, time.Minute: 12, FineSpan: 180, time.Hour: 60, MediumSpan: 180, CoarseSpan: 288} {
		list := h.Samples(span)
		if len(list) != want {
			t.Fatalf("%v: %d samples, want %d", span, len(list), want)
		}
		for i, s := range list {
			at := end - time.Duration(len(list)-1-i)*Step(span)
			want := Sample{TimeMilli: midnight.Add(at).UnixMilli(), MemoryUsed: int64(at.Seconds()), CPU: 0.5, NetIn: 10, NetOut: 20, Ops: 1000, P50: 3, P99: 768}
			if want.CacheSample = s.CacheSample; s != want || *s.CacheSample != (CacheSample{900, 100, 3, 2, 64, s.Stall, s.BufferSample}) {
				t.Fatalf("%v: sample %d is %+v, want %+v", span, i, s, want)
			}
		}
	}
	size := unsafe.Sizeof(*h)
	for i := range h.tiers {
		size += uintptr(cap(h.tiers[i].samples)) * (unsafe.Sizeof(Sample{}) + unsafe.Sizeof(CacheSample{}) + unsafe.Sizeof(BufferSample{}))
	}
	if t.Logf("a history takes %d bytes", size); size > 100<<10 {
		t.Error("that is more than the manual says")
	}
}

// A stall shows in one sample of each tier, whichever reading has reported it.
func TestHistoryKeepsLongestStall(t *testing.T) {
	h := NewHistory(steady(0))
	stalls := map[time.Duration]time.Duration{61 * time.Second: 1900 * time.Millisecond, 62 * time.Second: time.Second}
	for at := time.Second; at <= 2*CoarseStep; at += time.Second {
		r := steady(at)
		r.Stall = stalls[at]
		h.Add(r)
	}
	for _, span := range tierSpans {
		var sum float32
		for _, s := range h.Samples(span) {
			sum += *s.Stall
		}
		if sum != 1.9e6 {
			t.Errorf("%v: the stalls add up to %v µs", span, sum)
		}
	}
}

func TestSampleOfOlderNode(t *testing.T) {
	for _, sent := range []string{`{"ops":1}`, `{"ops":1,"hits":0}`} {
		var s Sample
		err := json.Unmarshal([]byte(sent), &s)
		if text, _ := json.Marshal(s); err != nil || strings.Contains(string(text), "hits") != strings.Contains(sent, "hits") {
			t.Errorf("%s becomes %s, %v", sent, text, err)
		}
	}
}

func TestNewHistory(t *testing.T) {
	h := NewHistory(steady(0))
	h.Add(steady(0)) // no time has passed
	for _, span := range []time.Duration{0, time.Minute, CoarseSpan} {
		if list := h.Samples(span); list == nil || len(list) > 0 {
			t.Errorf("%v at the start: %v", span, list)
		}
	}
	h.Add(steady(2 * time.Second))
	for _, span := range []time.Duration{0, CoarseSpan} {
		if list := h.Samples(span); len(list) != 1 || list[0].Ops != 1000 {
			t.Errorf("%v after two seconds: %v", span, list)
		}
	}
}

func TestClockIsSet(t *testing.T) {
	for _, by := range []time.Duration{-time.Hour, time.Hour} {
		h := NewHistory(steady(0))
		for at := FineStep; at <= time.Minute; at += FineStep {
			r := steady(at)
			if at > 30*time.Second {
				r.Wall = r.Wall.Add(by)
			}
			h.Add(r)
		}
		list := h.Samples(time.Minute)
		if len(list) != 12 || list[11].TimeMilli-list[0].TimeMilli != 55000 || slices.ContainsFunc(list, func(s Sample) bool { return s.Ops != 1000 }) {
			t.Errorf("set by %v: %v", by, list)
		}
	}
}

func TestQuantile(t *testing.T) {
	for _, test := range []struct {
		calls       stats.Latencies
		share, want float64
	}{{stats.Latencies{}, 0.5, 0}, {stats.Latencies{0: 1}, 0.5, 0.5}, {stats.Latencies{3: 10}, 0.5, 6}, {stats.Latencies{0: 1, 25: 1}, 1, 1 << 25}} {
		if got := quantile(&test.calls, test.share); got != test.want {
			t.Errorf("%+v: %v", test, got)
		}
	}
}

// fake is a node whose counters a test sets.
type fake struct {
	mu     sync.Mutex // guards what follows
	began  time.Time
	ops    uint64
	counts Resettable
	costly int // calls of Resettable
}

func (f *fake) Reading() Reading {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Reading{Wall: time.Now(), Mono: time.Since(f.began), Ops: f.ops, Resettable: Resettable{Resets: f.counts.Resets}}
}

func (f *fake) Resettable() Resettable {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.costly++
	return f.counts
}

func (f *fake) Peers() map[ring.NodeID]*PeerSample { return nil }

// step optionally resets the counters, adds calls to one latency bucket, and advances time by FineStep.
func (f *fake) step(reset bool, bucket int, calls uint64) {
	f.mu.Lock()
	if reset {
		f.counts = Resettable{Resets: f.counts.Resets + 1}
	}
	f.ops += calls
	f.counts.Evicted += calls
	f.counts.Latency[bucket] += calls
	f.mu.Unlock()
	<-time.After(FineStep)
	synctest.Wait()
}

// A reset distorts no rate, even if the counters then exceed their old values. Idle nodes skip the costly read.
func TestRecorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{began: time.Now()}
		r := Record(f, NewDisk(t.TempDir()))
		defer r.Stop()
		synctest.Wait()
		f.step(false, 1, 500)
		f.step(true, 3, 50)
		f.step(true, 3, 5000)
		costly := f.costly
		f.step(false, 0, 0)
		if f.costly != costly {
			t.Error("an idle node was asked for its costly figures")
		}
		var got [][3]float32
		for _, s := range r.Samples(time.Minute) {
			if got = append(got, [3]float32{s.Ops, s.Evicted, s.P50}); s.DiskFree <= 0 {
				t.Errorf("no free disk: %+v", s)
			}
		}
		if want := [][3]float32{{100, 100, 1.5}, {10, 10, 6}, {1000, 1000, 6}, {0, 0, 0}}; !slices.Equal(got, want) {
			t.Errorf("ops, evicted, p50: %v, want %v", got, want)
		}
	})
}

// A query is either rejected as invalid, or yields a view without null lists.
func FuzzView(f *testing.F) {
	for _, q := range []string{"", "null", `{"span_s":60}`, `{"span_s":-1}`, `{"span_s":9223372036854775807}`, `{"span_s":"x"}`} {
		f.Add(q)
	}
	all := rpc.NewRegistry(rpc.Member{ID: "a", Addr: "a:1"}, nil)
	r := Record(&fake{began: time.Now()}, NewDisk(f.TempDir()))
	f.Cleanup(r.Stop)
	Register(all, r, func() Capacity { return Capacity{Processors: 2} }, func() int { return 0 })
	f.Fuzz(func(t *testing.T, query string) {
		text, err := all.View(t.Context(), name, []byte(query))
		if errors.Is(err, rpc.ErrQuery) {
			return
		}
		var v View
		if err != nil || json.Unmarshal(text, &v) != nil || len(v.Nodes) != 1 || v.Nodes[0].Node != "a:1" || v.Nodes[0].Samples == nil || v.Missing == nil {
			t.Errorf("%s, %v", text, err)
		}
	})
}
