package keys

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// testNode is the primary of all slots, except that of the hash tag {replica}.
type testNode struct {
	*store.Keyspace
	reg  *rpc.Registry
	stop func()
}

func newTestNode(tb testing.TB) *testNode {
	tb.Helper()
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}, {ID: "c", Addr: "c:1"}, {ID: "dead", Addr: "d:1"}}
	for i := range m.Slots {
		m.Slots[i] = ring.Slot{Replicas: [ring.MaxReplicas]ring.Index{1, 2, 3}, ReplicaCount: 3, InSync: 0b101}
	}
	n := &testNode{Keyspace: store.New(store.Options{Hash: ring.Hash}), reg: rpc.NewRegistry(rpc.Member{ID: "a", Addr: "a:1"}, nil)}
	replica := ring.SlotOf([]byte("replica"))
	responsive := func(_, id ring.NodeID) bool { return id != "dead" }
	src := &Source{n.Keyspace, func() *ring.Map { return m }, func() bool { return true }, func(slot uint16) bool { return slot != replica }, responsive, all.NewTable(nil)}
	RegisterLoad(n.reg, &fakeSlotSource{})
	RegisterLookup(n.reg, src)
	n.stop = RegisterBigKeys(n.reg, src)
	tb.Cleanup(func() { n.stop(); n.Close() })
	return n
}

// with runs fn under the latch of key.
func (n *testNode) with(db int, key string, fn func(store.Ref, store.Item)) {
	r := n.Ref(ring.SlotOf([]byte(key)), db, []byte(key))
	n.LockSlot(r.Slot)
	defer n.UnlockSlot(r.Slot)
	fn(r, n.Lookup(r, 0, store.Expired))
}

func (n *testNode) set(db int, key, value string, expireAt int64) {
	n.with(db, key, func(r store.Ref, it store.Item) { n.Set(r, it, []byte(value), expireAt, time.Now().UnixMilli()) })
}

func view[V any](t *testing.T, n *testNode, name, query string) (v V) {
	t.Helper()
	text, err := n.reg.View(t.Context(), name, []byte(query))
	if err != nil || json.Unmarshal(text, &v) != nil {
		t.Errorf("%s %s: %s, %v", name, query, text, err)
	}
	return v
}

func TestLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, now := newTestNode(t), time.Now().UnixMilli()
		n.set(0, "", "42", now+61_000)
		n.set(3, "k\xff", "\n"+strings.Repeat("v", 999), 0)
		n.set(0, "expired", "v", now+1)
		<-time.After(time.Minute)
		absent := keyInfo{Type: "none", TTLMilli: -1}
		for query, want := range map[string]keyInfo{
			`{"key":""}`:                    {Exists: true, Type: "string", Encoding: "int", TTLMilli: 1000, Length: 2, Preview: "42"},
			`{"key":"","hide_values":true}`: {Exists: true, Type: "string", Encoding: "int", TTLMilli: 1000, Length: 2, PreviewHidden: true},
			`{"key":"k\\xff"}`:              absent,
			`{"key":"expired"}`:             absent,
			`{"key":"k\\xFF","db":3}`: {
				Exists: true, Type: "string", Encoding: "raw", TTLMilli: -1, Length: 1000, Preview: `\x0a` + strings.Repeat("v", 255), PreviewCut: true,
			},
		} {
			got := view[keyView](t, n, "key", query)
			if want.Bytes = max(got.Bytes, want.Length); got.keyInfo != want || got.Primary != "a:1" || fmt.Sprint(got.Replicas) != "[b:1]" {
				t.Errorf("%s: %+v, want %+v", query, got, want)
			}
		}
		if s := n.Stats(); s.Hits+s.Misses+s.Expired != 0 {
			t.Errorf("the lookups were counted: %+v", s)
		}
		n.with(0, "", func(_ store.Ref, it store.Item) {
			if it.Idle(time.Now().UnixMilli()) == 0 {
				t.Error("the lookup reset the idle time")
			}
		})
		n.with(0, "locked", func(r store.Ref, _ store.Item) { n.TxnLock(r.Slot) })
		for query, want := range map[string]error{
			`{}`: rpc.ErrQuery, `{"key":"k","db":-1}`: rpc.ErrQuery, `{"key":"k","db":16}`: rpc.ErrQuery,
			`{"key":"replica"}`: errNotServed, `{"key":"locked"}`: errLocked,
		} {
			if _, err := n.reg.View(t.Context(), "key", []byte(query)); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", query, err, want)
			}
		}
	})
}

func TestBigKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const small = 10_000
		n, long := newTestNode(t), strings.Repeat("n", 100_000)
		for i := range small {
			n.set(i%2, fmt.Sprintf("{%d}%d", i%3, i), "v", 0)
		}
		n.set(0, long, "v", 0)
		n.set(15, "{0}big", long[:5000], 0)
		n.set(0, "{replica}", long+long, 0)
		if v := view[bigKeysView](t, n, "bigkeys", ""); v.State != stateNone || v.Keys == nil || len(v.Missing) > 0 {
			t.Errorf("before the first scan: %+v", v)
		}
		first := view[bigKeysView](t, n, "bigkeys", `{"start":true}`)
		<-time.After(10 * scanPause)
		v := view[bigKeysView](t, n, "bigkeys", `{"start":true}`)
		if v.State != stateRunning || v.StartedMilli != first.StartedMilli || v.Total != small+2 || v.Scanned < 8*scanBurst || v.Scanned > 11*scanBurst {
			t.Errorf("after ten pauses and a second start: %+v", v.scanProgress)
		}
		<-time.After(time.Second)
		v = view[bigKeysView](t, n, "bigkeys", `{"count":1024}`)
		if v.State != stateDone || v.Scanned != small+2 || len(v.Keys) != maxKeys {
			t.Fatalf("%+v with %d keys", v.scanProgress, len(v.Keys))
		}
		if a, b := v.Keys[0], v.Keys[1]; a.Key != long[:maxNameBytes] || !a.Cut || b.Key != "{0}big" || b.DB != 15 || b.Length != 5000 || b.Node != "a:1" {
			t.Errorf("the biggest keys: %+v", v.Keys[:2])
		}
	})
}

// A scan waits for a transaction, and can be stopped meanwhile.
func TestScanOfLockedSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t)
		n.set(0, "k", "v", 0)
		for _, stop := range []bool{false, true} {
			n.with(0, "k", func(r store.Ref, _ store.Item) { n.TxnLock(r.Slot) })
			view[bigKeysView](t, n, "bigkeys", `{"start":true}`)
			<-time.After(time.Second)
			if v := view[bigKeysView](t, n, "bigkeys", ""); v.State != stateRunning || len(v.Keys) > 0 {
				t.Errorf("while the slot is locked: %+v", v)
			}
			if stop {
				n.stop()
			}
			n.with(0, "k", func(r store.Ref, _ store.Item) { n.TxnUnlock(r.Slot) })
			<-time.After(time.Second)
			if v := view[bigKeysView](t, n, "bigkeys", ""); (len(v.Keys) == 0) != stop {
				t.Errorf("stopped: %v; result: %+v", stop, v)
			}
		}
	})
}

func TestMergeScans(t *testing.T) {
	moved, cut := &foundKey{Name: []byte("moved"), Bytes: 9}, &foundKey{Name: []byte("cut"), Cut: true, Bytes: 5}
	v := mergeScans([]rpc.Result[scanResult]{
		{Value: scanResult{scanProgress{stateRunning, 3, 10, 200}, []*foundKey{moved, cut, cut}}},
		{Value: scanResult{scanProgress{stateDone, 1, 1, 100}, []*foundKey{moved}}},
		{Value: scanResult{scanProgress: scanProgress{State: stateNone}}}, // restarted
		{Err: rpc.ErrOlderVersion},
	}, 10)
	if v.scanProgress != (scanProgress{stateRunning, 4, 11, 100}) || len(v.Keys) != 3 || len(v.Missing) != 2 {
		t.Errorf("%+v", v)
	}
}

func FuzzEscape(f *testing.F) {
	for _, seed := range []string{"", `App\User`, `\x41`, `\\x5cx41\`, "\\\xff\\x4\n$1é"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		if text := escape(key); !bytes.Equal(unescape(text), key) || rpc.Escape(text) != text {
			t.Errorf("%q is escaped as %q, which reads as %q", key, text, unescape(text))
		}
	})
}

func FuzzQuery(f *testing.F) {
	for _, seed := range []string{"", "null", `{"key":"\\x","db":15}`, `{"start":true,"count":-1}`, `{"by":"cpu","count":16384}`} {
		f.Add([]byte(seed))
	}
	n := newTestNode(f)
	f.Fuzz(func(t *testing.T, query []byte) {
		for _, name := range n.reg.Views() {
			if _, err := n.reg.View(t.Context(), name, query); err != nil && !errors.Is(err, rpc.ErrQuery) && !errors.Is(err, errNotServed) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
