package health

import (
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/rpc"
)

func TestAllServe(t *testing.T) {
	for name, c := range map[string]struct {
		other           string // what b replies; see pair
		closed          bool   // a has not opened its client port
		underReplicated int
		want            bool
	}{
		"both serve":                      {other: `false,"serving":true`, want: true},
		"this node starts":                {other: `true,"serving":true`, closed: true},
		"the other node starts":           {other: `false,"serving":false`},
		"the other node has no checker":   {other: "older"},
		"the other node is dead":          {other: "dead"},
		"an old node serves":              {other: "true", want: true},
		"an old node starts":              {other: "false"},
		"an old node has another concern": {other: "false", underReplicated: 1, want: true},
	} {
		s := State{Self: "a", Listening: !c.closed, Leased: true, Status: &client.Status{
			Nodes: []client.NodeStatus{{ID: "a", State: client.StateUp}}, Slots: client.SlotCounts{UnderReplicated: c.underReplicated},
		}}
		reg := rpc.NewRegistry(rpc.Member{ID: "a"}, &pair{[]string{c.other}})
		New(func() State { return s }, reg, nil)
		if got := AllServe(t.Context(), reg, reg.Members()); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
