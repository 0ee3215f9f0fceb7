package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const initialWindow = 64

// TestBoundedRepliesBypassWindow counts the requests that a new connection forwards before any is answered.
func TestBoundedRepliesBypassWindow(t *testing.T) {
	for _, tt := range []struct {
		commands    string
		outputLimit int
		want        int
	}{
		{"SET KEY get", 0, session.MaxPending},
		{"DEL KEY", 0, session.MaxPending},
		{"XADD KEY * f v", 0, session.MaxPending},
		{"PUBLISH KEY m", 0, session.MaxPending},
		{"MULTI;INCR KEY;EXPIRE KEY 9;EXEC", 0, session.MaxPending / 2}, // QUEUED is a pending reply too
		{"GET KEY;SET KEY v", 0, 2*initialWindow - 1},
		{"SET KEY v GET", 0, initialWindow},
		{"LPOP KEY", 0, initialWindow},
		{"HGETDEL KEY FIELDS 1 f", 0, initialWindow},
		{"EVAL return 1 KEY", 0, 2 * initialWindow},
		{"MULTI;INCR KEY;GET KEY;EXEC", 0, initialWindow},
		{"SET KEY v", 16 << 10, initialWindow},
	} {
		t.Run(tt.commands, func(t *testing.T) {
			set := nodetest.DefaultSettings()
			set.OutputHard = tt.outputLimit
			nd, links, nodes := nodetest.StartWithFakePeer(t, set)
			peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
			var item strings.Builder
			for command := range strings.SplitSeq(tt.commands, ";") {
				item.WriteString(nodetest.Cmd(strings.ReplaceAll(command, "KEY", nodetest.KeyOn(1, 2, "far"))))
			}
			nd.Client(t).Send(strings.Repeat(item.String(), tt.want+1))
			forwarded := 0
			nodetest.WaitFor(t, "the session to stop", func() (full bool) {
				nodetest.OnSessions(t, nd, func(s *session.Session) {
					forwarded, full = int(nd.Loops[0].Stats.Count[stats.Forwarded]), s.State().Full
				})
				return full
			})
			if forwarded != tt.want {
				t.Fatalf("%d requests are in flight, want %d", forwarded, tt.want)
			}
			for range forwarded + 1 { // the last one shows that the session resumes
				h, _ := peer.ReadRequest()
				peer.SendReply(h.ID, ":1\r\n")
			}
		})
	}
}

// TestStalledPipelinesLeaveLinkCapacity checks that writes fall back to the window long before they fill a link.
func TestStalledPipelinesLeaveLinkCapacity(t *testing.T) {
	for name, tt := range map[string]struct{ clients, depth, size int }{
		"requests": {2, session.MaxPending, 1},
		"bytes":    {1, 512, 32 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
			peer, l := nodetest.AwaitPeer(t, nd, links, nodes[1]), nd.Loops[0]
			inFlight := 0
			await := func(what string, ok func() bool) {
				nodetest.WaitFor(t, what, func() bool {
					nodetest.OnLoop(t, l, func() { inFlight = l.Proxy.InFlight() })
					return ok()
				})
			}
			send := func(depth, size, forwarded int) {
				want := inFlight + forwarded
				set := nodetest.Cmd("SET " + nodetest.KeyOn(1, 2, "far") + " " + strings.Repeat("v", size))
				nd.Client(t).Send(strings.Repeat(set, depth))
				if await("the requests", func() bool { return inFlight >= want }); inFlight != want {
					t.Fatalf("%d requests are in flight, want %d", inFlight, want)
				}
			}
			for range tt.clients {
				send(tt.depth, tt.size, tt.depth)
			}
			send(initialWindow+1, 1, initialWindow)
			for range inFlight + 1 {
				h, _ := peer.ReadRequest()
				peer.SendReply(h.ID, "+OK\r\n")
			}
			await("the replies", func() bool { return inFlight == 0 })
			send(initialWindow+1, 1, initialWindow+1)
		})
	}
}
