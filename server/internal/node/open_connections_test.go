package node_test

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLimitsOfOpenConnections checks that changed request limits apply to existing connections.
func TestLimitsOfOpenConnections(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MaxBulk = 1 << 20
	nd := nodetest.StartPartial(t, 1, 1, 2, settings)[0]
	a, b, c := nd.Client(t), nd.Client(t), nd.Client(t)
	for _, client := range []*nodetest.Client{a, b, c} {
		client.Want("PING", "+PONG|")
	}
	long := "SET k " + strings.Repeat("v", 2<<20)
	settings.MaxBulk = 4 << 20
	nd.Apply(settings)
	a.Do("CLIENT LIST") // waits until every loop has applied the settings
	a.Want(long, "+OK|")
	settings.MaxBulk = 1 << 20
	nd.Apply(settings)
	a.Do("CLIENT LIST")
	b.Send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2097152\r\n") // omit the value, because the node closes the connection
	b.WantReply("-ERR Protocol error: invalid bulk length|")
	settings.MaxBulk, settings.QueryBuffer = 4<<20, 1<<20
	nd.Apply(settings)
	a.Do("CLIENT LIST")
	c.Send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2097152\r\n")
	c.WantReply("-ERR Protocol error: too big request|")
}
