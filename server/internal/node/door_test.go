package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

// logText is a log that a test reads while a node writes it.
type logText struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logText) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// startLogged starts a node of its own whose log the test reads.
func startLogged(t *testing.T, settings Settings) (*testNode, *logText) {
	t.Helper()
	text := new(logText)
	return startSomeWith(t, 1, 1, 1, settings, func(nodes []*testNode) {
		nodes[0].logger = slog.New(slog.NewTextHandler(text, nil))
	})[0], text
}

// TestBrowsersAreNoClients: of a request that a web page has a browser send, no line is run that could be a command.
func TestBrowsersAreNoClients(t *testing.T) {
	nd, log := startLogged(t, testSettings)
	c := nd.client(t)
	for name, request := range map[string]string{
		"form":      "POST / HTTP/1.1\r\nHost: 127.0.0.1:7000\r\nContent-Type: text/plain\r\n\r\nSET stolen 1\r\n",
		"lower":     "post / HTTP/1.1\r\nSET stolen 1\r\n",
		"resp":      encode("POST", "/") + encode("SET", "stolen", "1"),
		"get":       "GET /x HTTP/1.1\r\nHost: 127.0.0.1:7000\r\nCookie: a\r\nSET stolen 1\r\n\r\n",
		"preflight": "OPTIONS / HTTP/1.1\r\nhost: x\r\nSET stolen 1\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			b := nd.client(t)
			b.send(request)
			for { // what came before the telling line may be answered
				if _, err := b.tryReply(); err != nil {
					break
				}
			}
			c.want("EXISTS stolen", ":0|")
		})
	}
	if n := log.count("closing the connection of a browser"); n == 0 {
		t.Error("no line in the log about browsers")
	}
	c.want("SET post host:", "+OK|") // words of browsers are as good as others where they are no commands
	c.want("GET post", "$5|host:|")
}

// TestLogOfMany: what many clients do writes a few lines, which account for all of them, and not one for each.
func TestLogOfMany(t *testing.T) {
	settings := testSettings
	settings.RequirePass = "secret"
	nd, log := startLogged(t, settings)
	began := time.Now()
	const many = 300
	for range many {
		c := nd.client(t)
		c.want("AUTH wrong", "-WRONGPASS invalid username-password pair or user is disabled.|")
		c.send("*x\r\n")
		c.wantReply("-ERR Protocol error: invalid multibulk length|")
		c.wantEnd()
	}
	most := 2 + int(time.Since(began)/time.Second)
	for _, line := range []string{"protocol error", "failed to log in"} {
		if n := log.count(line); n < 1 || n > most {
			t.Errorf("%d lines say %q, want 1 to %d", n, line, most)
		}
	}
	if most < many/2 && log.count("unlogged_before=0") == log.count("unlogged_before") && log.count("protocol error") > 1 {
		t.Error("no line says how many were left out")
	}
	c := nd.client(t)
	c.want("AUTH secret", "+OK|")
	waitFor(t, "the failed logins to be counted", func() bool {
		return strings.Contains(c.do("INFO stats"), fmt.Sprintf("acl_access_denied_auth:%d|", many))
	})
}

// TestNoPasswordInTheLog: a password that is given in the place of a user's name, as clients do for redis://PASSWORD@HOST, stays out of the log.
func TestNoPasswordInTheLog(t *testing.T) {
	settings := testSettings
	settings.RequirePass = "hunter2"
	nd, log := startLogged(t, settings)
	c := nd.client(t)
	c.want("AUTH hunter2 default", "-WRONGPASS invalid username-password pair or user is disabled.|")
	if log.count("failed to log in") != 1 || log.count("hunter2") != 0 {
		t.Error("the log does not tell of the login, or tells the password")
	}
}
