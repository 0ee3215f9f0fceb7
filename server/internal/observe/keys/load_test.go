package keys

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

type fakeSlotSource struct {
	topology admin.Topology
	stats    []stats.SlotStat
	keys     []stats.HotKey
}

func (k *fakeSlotSource) Topology() *admin.Topology    { return &k.topology }
func (k *fakeSlotSource) SlotStats() []stats.SlotStat  { return k.stats }
func (k *fakeSlotSource) HotKeys(n int) []stats.HotKey { return k.keys[:min(n, len(k.keys))] }

func TestViews(t *testing.T) {
	full := &fakeSlotSource{
		admin.Topology{Epoch: 3, Nodes: []admin.TopologyNode{{ID: "a"}, {ID: "b"}}, Slots: []admin.SlotRange{{End: 9, Lagging: []int{1}}}},
		[]stats.SlotStat{{}, {Keys: 2, Bytes: 90}, {OpsPerSec: 6.7}},
		[]stats.HotKey{{Key: []byte("é\xff\n\u202e"), Length: 200, Slot: 2, OpsPerSec: 5}, {Key: []byte("b"), Length: 1, OpsPerSec: 1}},
	}
	for _, c := range []struct {
		node              *fakeSlotSource
		view, query, want string
	}{
		{&fakeSlotSource{}, "slots", "", `{"epoch":0,"nodes":[],"ranges":[],"missing":[]}`},
		{&fakeSlotSource{}, "slotload", "", `{"slots":[],"missing":[]}`},
		{&fakeSlotSource{}, "hotkeys", "", `{"keys":[],"missing":[]}`},
		{full, "slots", "", `{"epoch":3,"nodes":["a","b"],"ranges":[{"first":0,"last":9,"primary":0,"replicas":[],"lagging":[1]}],"missing":[]}`},
		{full, "slotload", "", `{"slots":[[1,2,90,0],[2,0,0,7]],"missing":[]}`},
		{
			full, "hotkeys", `{"count":1}`,
			`{"keys":[{"key":"é\\xff\\x0a\\xe2\\x80\\xae","key_base64":"w6n/CuKArg==","cut":true,"length":200,"slot":2,"db":0,"node":"a:1","ops_per_sec":5,"error":0}],"missing":[]}`,
		},
		{
			full, "slotstats", `{"by":"bytes","count":1}`,
			`{"slots":[{"slot":1,"keys":2,"bytes":90,"ops":0,"ops_per_sec":0,"cpu_usec":0,"net_in":0,"net_out":0,"primary":{"id":"a","addr":"a:1"}}],"missing":[]}`,
		},
		{full, "slotstats", `{"by":"age"}`, ""},
		{full, "hotkeys", `{"count":-1}`, ""},
		{full, "hotkeys", `{"count":1025}`, ""},
	} {
		s := rpc.NewRegistry(rpc.Member{ID: "a", Addr: "a:1"}, nil)
		RegisterLoad(s, c.node)
		got, err := s.View(t.Context(), c.view, []byte(c.query))
		if string(got) != c.want || errors.Is(err, rpc.ErrQuery) != (c.want == "") {
			t.Errorf("%s %s:\n got %s, %v\nwant %s", c.view, c.query, got, err, c.want)
		}
	}
}

func TestMergeKeys(t *testing.T) {
	key := func(name string, db int, ops float64) wireHotKey {
		return wireHotKey{Key: []byte(name), Length: 1, DB: db, Ops: ops}
	}
	got := mergeKeys([]rpc.Result[[]wireHotKey]{
		{Member: rpc.Member{Addr: "a"}, Value: []wireHotKey{key("x", 0, 10), key("y", 0, 4), key("z", 0, 1)}},
		{Member: rpc.Member{Addr: "b"}, Value: []wireHotKey{key("y", 0, 8), key("x", 1, 3)}},
		{Member: rpc.Member{Addr: "c"}, Err: rpc.ErrOlderVersion},
	}, 3)
	want := keysView{
		[]hotKey{{Key: "y", Length: 1, Node: "b", Ops: 12}, {Key: "x", Length: 1, Node: "a", Ops: 10}, {Key: "x", Length: 1, DB: 1, Node: "b", Ops: 3}},
		[]rpc.MissingNode{{Node: "c", Error: rpc.ErrOlderVersion.Error()}},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(hotKey{})); diff != "" {
		t.Error(diff)
	}
}

func TestMovingSlotCountsOnce(t *testing.T) {
	got := mergeLoad([]rpc.Result[[]slotLoad]{{Value: []slotLoad{{7, 1, 50, 0}, {9, 1, 50, 0}}}, {Value: []slotLoad{{1, 1, 50, 0}, {7, 1, 50, 3}}}})
	if diff := cmp.Diff([]slotLoad{{1, 1, 50, 0}, {7, 1, 50, 3}, {9, 1, 50, 0}}, got.Slots); diff != "" {
		t.Error(diff)
	}
}
