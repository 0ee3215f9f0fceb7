package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestVirtualCutNodeDisconnectsClientsOnce(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		self := nd.Map().ID(0)
		degrade := func(cut bool) {
			nd.SetView(func(v *control.View) {
				v.Nodes[self] = control.NodeView{State: control.StateUp, Degraded: true, Cut: cut}
			})
			for range 14 {
				nd.ReportAcked(control.Report{})
				<-time.After(time.Second)
			}
		}
		idle, blocked := nd.Client(t), nd.Client(t)
		blocked.Block(t, nd, 1, "BLPOP queue 0")
		degrade(false)
		idle.Want("PING", "+PONG|")
		degrade(true)
		idle.WantClosed()
		blocked.WantClosed()
		again := nd.Client(t)
		again.Want("RPUSH queue job", ":1|")
		degrade(true)
		again.Want("LLEN queue", ":1|")
	})
}

func TestVirtualLatePeerIsSuspect(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		suspected := func() bool {
			var r control.Report
			nd.Report(&r)
			return slices.Contains(r.Suspects, nd.Map().ID(1))
		}
		nodetest.WaitFor(t, "the connected peer is no suspect", func() bool { return !suspected() })
		get := "GET " + nodetest.KeyOn(1, 2, "far")
		nd.Client(t).Send(nodetest.Cmd(get))
		peer.Expect(get)
		nodetest.WaitFor(t, "the peer is a suspect", suspected)
	})
}
