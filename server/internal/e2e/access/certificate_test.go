package access

import (
	"bufio"
	"crypto/tls"
	"testing"

	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// listenTLS opens a port that verifies clients, and returns a function that connects with a certificate for name.
func listenTLS(t *testing.T, nd *nodetest.Node) func(name string) *nodetest.Client {
	t.Helper()
	ca, err := tlsconf.NewCA("test", 0)
	if err != nil {
		t.Fatal(err)
	}
	config := func(name string) *tls.Config {
		cert, err := ca.Issue(tlsconf.Request{Name: name, Hosts: []string{"127.0.0.1"}})
		if err != nil {
			t.Fatal(err)
		}
		return &tls.Config{Certificates: []tls.Certificate{cert.TLS}, RootCAs: ca.Pool(), ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	}
	server := config("node")
	addr, err := nd.Group.ListenTLS(nodetest.AnyPort, func() *tls.Config { return server })
	if err != nil {
		t.Fatal(err)
	}
	return func(name string) *nodetest.Client {
		conn, err := (&tls.Dialer{Config: config(name)}).DialContext(t.Context(), "tcp", addr.String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return &nodetest.Client{TB: t, Conn: conn, Reader: bufio.NewReader(conn)}
	}
}

func TestLoginByCertificate(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	setUsers(t, nodes, "default off", "app on +@all ~ok*", "disabled off +@all")
	dial := listenTLS(t, nodes[0])
	dial("app").Want("PING", noAuth)

	nodes[0].ChangeSettings(func(s *node.Settings) { s.CertLogin = true })
	for _, name := range []string{"default", "disabled", "nobody"} {
		dial(name).Want("PING", noAuth)
	}
	c := dial("app")
	c.Want("GET no", noKey)
	c.Want("RESET", "+RESET|")
	wantIn(t, c.Do("CLIENT INFO"), " user=app ")
}
