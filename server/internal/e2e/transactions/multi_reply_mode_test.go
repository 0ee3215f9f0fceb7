package transactions

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestReplyModeInMulti checks that CLIENT REPLY in a local or forwarded transaction omits the same replies as in Redis.
func TestReplyModeInMulti(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	set := nodetest.Cmd("SET " + nodetest.KeyOn(0, 2, "a") + " 1")
	for _, test := range []struct {
		what  string
		lines []string
		want  []string // raw lines, because an array may lack elements
	}{
		{"skip", []string{nodetest.Cmd("MULTI"), nodetest.Cmd("CLIENT REPLY SKIP"), set, nodetest.Cmd("EXEC"), nodetest.Cmd("PING"), nodetest.Cmd("ECHO end")}, []string{"+OK", "+QUEUED", "+QUEUED", "*2", "+OK", "$3", "end"}},
		{"off", []string{nodetest.Cmd("MULTI"), set, nodetest.Cmd("CLIENT REPLY OFF"), set, nodetest.Cmd("EXEC"), nodetest.Cmd("PING"), nodetest.Cmd("CLIENT REPLY ON"), nodetest.Cmd("ECHO end")}, []string{"+OK", "+QUEUED", "+QUEUED", "+QUEUED", "*3", "+OK", "+OK", "$3", "end"}},
		{"on", []string{nodetest.Cmd("CLIENT REPLY OFF"), nodetest.Cmd("MULTI"), set, nodetest.Cmd("CLIENT REPLY ON"), set, nodetest.Cmd("EXEC"), nodetest.Cmd("ECHO end")}, []string{"+OK", "+OK", "$3", "end"}},
		{"skipped", []string{nodetest.Cmd("MULTI"), nodetest.Cmd("CLIENT REPLY ON"), set, nodetest.Cmd("CLIENT REPLY SKIP"), nodetest.Cmd("EXEC"), nodetest.Cmd("PING"), nodetest.Cmd("ECHO end")}, []string{"+OK", "+QUEUED", "+QUEUED", "+QUEUED", "*3", "+OK", "+OK", "$3", "end"}},
	} {
		for i, nd := range nodes {
			c := nd.Client(t)
			c.Send(test.lines...)
			for n, want := range test.want {
				if got := c.ReadLine(); got != want {
					t.Errorf("%s, by node %d: line %d is %q, want %q", test.what, i, n, got, want)
					break
				}
			}
		}
	}
}
