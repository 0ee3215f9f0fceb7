package routing

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const (
	defaultHold = 5 * time.Second
	// latestReply allows for noticing the outage, and for one last attempt.
	latestReply = defaultHold + 3*control.DefaultNodeTimeout
)

// wantDeadlines sends requests from nd to the other of two nodes, and then calls outage. Each must fail in time, and no
// write may be reported as not applied.
func wantDeadlines(t *testing.T, nd *nodetest.Node, outage func()) {
	t.Helper()
	const down, unknown = "-CLUSTERDOWN ", "-" + request.ErrLostWrite
	far := func(name string) string { return nodetest.KeyOn(1, 2, name) }
	near := nodetest.KeyOn(0, 2, "near")
	cases := []struct{ line, want string }{
		{"GET " + far("a"), down},
		{"INCR " + far("b"), unknown},
		{"MSET " + near + " 1 " + far("c") + " 1", unknown},
		{"RENAME " + far("d") + " " + near, unknown},
		{"BLPOP " + far("e") + " 1", unknown},
		{"DBSIZE", down},
		{"FLUSHALL", unknown},
	}
	nd.SetHold(defaultHold)
	var clients []*nodetest.Client
	for _, tc := range cases {
		c := nd.Client(t)
		if c.Send(nodetest.Cmd(tc.line)); !c.Silent() {
			t.Fatalf("%s did not wait: %q", tc.line, c.Reply())
		}
		clients = append(clients, c)
	}
	outage()
	began := time.Now()
	for i, tc := range cases {
		got, err := clients[i].TryReply()
		if took := time.Since(began); !strings.HasPrefix(got, tc.want) || took < defaultHold || took > latestReply {
			t.Errorf("%s: got %q, %v after %v, want %q", tc.line, got, err, took, tc.want)
		}
	}
}

// A primary that only the leader cannot reach accepts each new connection at once, and holds what is resent to it.
func TestVirtualResentRequestsTimeOut(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
		nodes[1].SetLease(0)
		wantDeadlines(t, nodes[0], func() {
			nodes[0].SetView(func(v *control.View) { v.Nodes[nodes[1].ID] = control.NodeView{State: control.StateDown} })
		})
	})
}

// Without a quorum, no leader marks a hung primary down.
func TestVirtualForwardedRequestsTimeOutWithoutQuorum(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeerTimeout(t, control.DefaultNodeTimeout, nodetest.DefaultSettings())
		nodetest.AwaitPeer(t, nd, links, nodes[1])
		wantDeadlines(t, nd, func() { nd.SetLease(0) })
	})
}

// A link is cut after a request has crossed it, so that TCP has nothing to retransmit. Both ends keep their slots.
func TestVirtualForwardedRequestTimesOutOnCutLink(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeerTimeout(t, control.DefaultNodeTimeout, nodetest.DefaultSettings())
		peer, c, line := nodetest.AwaitPeer(t, nd, links, nodes[1]), nd.Client(t), "INCR "+nodetest.KeyOn(1, 2, "far")
		nd.SetHold(time.Second)
		c.Send(nodetest.Cmd(line))
		peer.Expect(line)
		nd.SetView(func(v *control.View) {
			v.BadLinks = []control.BadLink{{A: nd.ID, B: nodes[1].ID, State: control.LinkCut}}
		})
		c.WantReply("-" + request.ErrLostWrite + "|")
	})
}
