package node

import (
	"strings"
	"testing"
)

// TestLimitsOfOpenConnections: CONFIG SET changes what clients that are connected may send, not only what new ones may.
func TestLimitsOfOpenConnections(t *testing.T) {
	settings := testSettings
	settings.MaxBulk = 1 << 20
	nd := startSome(t, 1, 1, 2, settings)[0]
	a, b, c := nd.client(t), nd.client(t), nd.client(t)
	for _, client := range []*tclient{a, b, c} {
		client.want("PING", "+PONG|")
	}
	long := "SET k " + strings.Repeat("v", 2<<20)
	settings.MaxBulk = 4 << 20
	nd.Apply(settings)
	a.do("CLIENT LIST") // each loop answers after it has done what it was told before
	a.want(long, "+OK|")
	settings.MaxBulk = 1 << 20
	nd.Apply(settings)
	a.do("CLIENT LIST")
	b.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2097152\r\n") // and no value: the node closes the connection, which could fail a write
	b.wantReply("-ERR Protocol error: invalid bulk length|")
	settings.MaxBulk, settings.QueryBuffer = 4<<20, 1<<20
	nd.Apply(settings)
	a.do("CLIENT LIST")
	c.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2097152\r\n")
	c.wantReply("-ERR Protocol error: too big request|")
}
