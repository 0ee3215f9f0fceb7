package node

import (
	"strings"
	"testing"
	"time"
)

// line reads one line of a reply.
func (c *tclient) line() string {
	c.tb.Helper()
	c.nc.SetReadDeadline(time.Now().Add(patience))
	s, err := c.rd.ReadString('\n')
	if err != nil {
		c.tb.Fatalf("reading a line: %v (have %q)", err, s)
	}
	return strings.TrimSuffix(s, "\r\n")
}

// TestReplyModeInMulti has CLIENT REPLY in transactions, whose replies then lack the same ones as Redis's. The first node has the key, and the second one asks it.
func TestReplyModeInMulti(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	set := cmd("SET " + keyOn(0, 2, "a") + " 1")
	for _, test := range []struct {
		what  string
		lines []string
		want  []string // as lines: a reply may lack some
	}{
		{"skip", []string{cmd("MULTI"), cmd("CLIENT REPLY SKIP"), set, cmd("EXEC"), cmd("PING"), cmd("ECHO end")}, []string{"+OK", "+QUEUED", "+QUEUED", "*2", "+OK", "$3", "end"}},
		{"off", []string{cmd("MULTI"), set, cmd("CLIENT REPLY OFF"), set, cmd("EXEC"), cmd("PING"), cmd("CLIENT REPLY ON"), cmd("ECHO end")}, []string{"+OK", "+QUEUED", "+QUEUED", "+QUEUED", "*3", "+OK", "+OK", "$3", "end"}},
		{"on", []string{cmd("CLIENT REPLY OFF"), cmd("MULTI"), set, cmd("CLIENT REPLY ON"), set, cmd("EXEC"), cmd("ECHO end")}, []string{"+OK", "+OK", "$3", "end"}},
		{"skipped", []string{cmd("MULTI"), cmd("CLIENT REPLY ON"), set, cmd("CLIENT REPLY SKIP"), cmd("EXEC"), cmd("PING"), cmd("ECHO end")}, []string{"+OK", "+QUEUED", "+QUEUED", "+QUEUED", "*3", "+OK", "+OK", "$3", "end"}},
	} {
		for i, nd := range nodes {
			c := nd.client(t)
			c.send(test.lines...)
			for n, want := range test.want {
				if got := c.line(); got != want {
					t.Errorf("%s, by node %d: line %d is %q, want %q", test.what, i, n, got, want)
					break
				}
			}
		}
	}
}
