package health

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/rpc"
)

func TestStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := State{Self: "a", Listening: true, Leased: true, Status: &client.Status{
			Nodes: []client.NodeStatus{{ID: "a", State: client.StateUp}, {ID: "b", State: client.StateUp}},
		}}
		b := &pair{[]string{"dead"}}
		checker := New(func() State { return s }, rpc.NewRegistry(rpc.Member{ID: "a"}, b), b.fallback)
		expect := func(want string) {
			t.Helper()
			if got := strings.Join(checker.Startup(t.Context()), "; "); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect("unresponsive nodes: 1")
		b.replies, s.Status.Nodes[1].Voter, s.Status.Nodes[1].Disk = []string{"true"}, true, "hangs"
		expect("")
		s.Status.Nodes[1] = client.NodeStatus{ID: "b", State: client.StateDown, DownSince: time.Now().UnixMilli()}
		expect("nodes that are not up: 1")
		<-time.After(absentAfter)
		expect("")
		s.Status.Slots.UnderReplicated = 1
		expect("under-replicated slots: 1")
		s.Status.ShortOfMemory = 1
		expect("")
		s.Status.Waiting, s.Status.Slots = client.WaitingSlots{Slots: 2, Stuck: 2}, client.SlotCounts{Unserved: 2, UnderReplicated: 4}
		expect("under-replicated slots: 1")
		s.Status.Replicas = 1
		expect("")
	})
}
