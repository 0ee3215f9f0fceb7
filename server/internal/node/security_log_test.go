package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// startLogged starts a single node and captures its log.
func startLogged(t *testing.T, settings node.Settings) (*nodetest.Node, *nodetest.LogBuffer) {
	t.Helper()
	text := new(nodetest.LogBuffer)
	return nodetest.StartWith(t, 1, 1, 1, settings, func(nodes []*nodetest.Node) {
		nodes[0].Logger = slog.New(slog.NewTextHandler(text, nil))
	})[0], text
}

// TestHTTPRequestsAreRejected checks that no line of a browser's HTTP request runs as a command.
func TestHTTPRequestsAreRejected(t *testing.T) {
	nd, log := startLogged(t, nodetest.DefaultSettings())
	c := nd.Client(t)
	for name, request := range map[string]string{
		"form":      "POST / HTTP/1.1\r\nHost: 127.0.0.1:7000\r\nContent-Type: text/plain\r\n\r\nSET stolen 1\r\n",
		"lower":     "post / HTTP/1.1\r\nSET stolen 1\r\n",
		"resp":      nodetest.Encode("POST", "/") + nodetest.Encode("SET", "stolen", "1"),
		"get":       "GET /x HTTP/1.1\r\nHost: 127.0.0.1:7000\r\nCookie: a\r\nSET stolen 1\r\n\r\n",
		"preflight": "OPTIONS / HTTP/1.1\r\nhost: x\r\nSET stolen 1\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			b := nd.Client(t)
			b.Send(request)
			for { // lines before the one that reveals HTTP may get replies
				if _, err := b.TryReply(); err != nil {
					break
				}
			}
			c.Want("EXISTS stolen", ":0|")
		})
	}
	if n := log.Count("closing the connection of a browser"); n == 0 {
		t.Error("no line in the log about browsers")
	}
	c.Want("SET post host:", "+OK|") // POST and Host: are fine as arguments
	c.Want("GET post", "$5|host:|")
}

// TestClientErrorLogIsRateLimited checks that many failures produce few log lines, which count the suppressed ones.
func TestClientErrorLogIsRateLimited(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Users = acl.FromPassword("secret")
	nd, log := startLogged(t, settings)
	began := time.Now()
	const many = 300
	for range many {
		c := nd.Client(t)
		c.Want("AUTH wrong", "-WRONGPASS invalid username-password pair or user is disabled.|")
		c.Send("*x\r\n")
		c.WantReply("-ERR Protocol error: invalid multibulk length|")
		c.WantClosed()
	}
	most := 2 + int(time.Since(began)/time.Second)
	for _, line := range []string{"protocol error", "authentication failed"} {
		if n := log.Count(line); n < 1 || n > most {
			t.Errorf("%d lines say %q, want 1 to %d", n, line, most)
		}
	}
	if most < many/2 && log.Count("unlogged_before=0") == log.Count("unlogged_before") && log.Count("protocol error") > 1 {
		t.Error("no line says how many were left out")
	}
	c := nd.Client(t)
	c.Want("AUTH secret", "+OK|")
	nodetest.WaitFor(t, "the failed logins to be counted", func() bool {
		return strings.Contains(c.Do("INFO stats"), fmt.Sprintf("acl_access_denied_auth:%d|", many))
	})
}

// TestNoPasswordInTheLog checks that a password sent as the user name, as for redis://PASSWORD@HOST, is not logged.
func TestNoPasswordInTheLog(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Users = acl.FromPassword("hunter2")
	nd, log := startLogged(t, settings)
	c := nd.Client(t)
	c.Want("AUTH hunter2 default", "-WRONGPASS invalid username-password pair or user is disabled.|")
	if log.Count("authentication failed") != 1 || log.Count("hunter2") != 0 {
		t.Error("the log does not tell of the login, or tells the password")
	}
}
