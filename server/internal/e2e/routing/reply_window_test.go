package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestBoundedRepliesBypassWindow counts the requests that a new connection forwards before any is answered.
func TestBoundedRepliesBypassWindow(t *testing.T) {
	const window = 64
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
		{"GET KEY;SET KEY v", 0, 2*window - 1},
		{"SET KEY v GET", 0, window},
		{"LPOP KEY", 0, window},
		{"HGETDEL KEY FIELDS 1 f", 0, window},
		{"EVAL return 1 KEY", 0, 2 * window},
		{"MULTI;INCR KEY;GET KEY;EXEC", 0, window},
		{"SET KEY v", 16 << 10, window},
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
