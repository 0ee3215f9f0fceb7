// Package tlsnode starts a node with TLS for the tests of tools, which may reach a node only over the network.
package tlsnode

import (
	"testing"

	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// Addrs are the addresses of a node's ports.
type Addrs struct{ Plain, TLS, HTTPS string }

// Start runs a node in this process, with the files that `cachectl cert` has written to dir. A client certificate is
// optional, and names the user.
func Start(t testing.TB, dir string) Addrs {
	t.Helper()
	node := servertest.StartCluster(t, 1, func(c *server.Config) {
		c.TLSPort, c.HTTPPort = server.FreePort, server.FreePort
		c.Settings = map[string]string{
			"tls-cert-file": dir + "/node.crt", "tls-key-file": dir + "/node.key", "tls-ca-cert-file": dir + "/ca.crt",
			"http-tls": "yes", "tls-auth-clients": "optional", "tls-auth-clients-user": "CN",
		}
	}).Nodes[0]
	return Addrs{node.Addr(), node.TLSAddr(), node.HTTPAddr()}
}
