package main

import (
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

func TestURLAndUser(t *testing.T) {
	n := startNode(t, map[string][]string{
		"AUTH ops p/w": {"+OK\r\n"}, "CLUSTER STATUS": {"-NOPERM User ops has no permissions to run the 'cluster|status' command\r\n"},
	})
	t.Setenv("RINGCACHE_USER", "other")
	t.Setenv("RINGCACHE_REQUIREPASS_FILE", t.TempDir()+"/none")
	for _, args := range []string{"-a redis://ops:p%2Fw@", "--pass p/w -a redis://ops@", "--user ops --pass p/w -a redis://a:b@"} {
		says(t, args+n.addr+" status", "'cluster|status' command (NOPERM): choose another user", "exit 1")
	}
}

func TestTLS(t *testing.T) {
	t.Chdir(t.TempDir())
	says(t, "cert localhost --client ops", "exit 0")
	says(t, "cert --dir other --client ops", "exit 0")
	config := &tls.Config{
		Certificates: []tls.Certificate{loadPair(t, "tls/node")},
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: (&tlsconf.Cert{TLS: loadPair(t, "tls/ca")}).Pool(),
	}
	hangUp := func(c net.Conn) { // without a reset, which could discard what was written
		c.(*net.TCPConn).CloseWrite()
		io.Copy(io.Discard, c)
	}
	n := startWrappedNode(t, map[string][]string{"PING": {"+PONG\r\n"}, "CLUSTER STATUS": {statusReady}}, func(c net.Conn) net.Conn {
		secured := tls.Server(c, config)
		if secured.Handshake() != nil {
			hangUp(c)
		}
		return secured
	})
	const ca, pair = " --cacert tls/ca.crt", " --cert tls/ops.crt --key tls/ops.key"
	for args, want := range map[string]string{
		"status --sni localhost" + ca + pair: "exit 0",
		"ping --insecure" + pair:             "is alive",
		"ping":                               "for a TLS port, add --tls",
		"ping --sni localhost --cacert other/ca.crt":               "unknown CA",
		"wait --timeout 1h" + ca:                                   "valid for [localhost], not for 127.0.0.1",
		"logs --sni localhost" + ca:                                "requires a client certificate",
		"ping --insecure --cert other/ops.crt --key other/ops.key": "from a CA that it trusts",
		"ping --cert tls/ops.crt":                                  "must be given together",
		"ping --cacert none.crt":                                   "none.crt",
	} {
		says(t, "-a "+n.addr+" "+args, want)
	}
	plain := startWrappedNode(t, nil, func(c net.Conn) net.Conn {
		io.WriteString(c, "-ERR Protocol error\r\n")
		hangUp(c)
		return c
	})
	says(t, "ping -a rediss://"+plain.addr, plain.addr+" is not a TLS port")

	_, port := splitAddress(n.addr)
	for name, value := range map[string]string{"PORT": "0", "TLS_PORT": port, "CACERT": "tls/ca.crt", "CERT": "tls/ops.crt", "KEY": "tls/ops.key", "SNI": "localhost"} {
		t.Setenv("RINGCACHE_"+name, value)
	}
	says(t, "ping", "is alive")
}

func TestDialAddr(t *testing.T) {
	n := &client.NodeStatus{Addr: "10.0.0.1:7000", TLSAddr: "10.0.0.1:7443", Hostname: "a.test"}
	for want, config := range map[string]*tls.Config{"10.0.0.1:7000": nil, "a.test:7443": {}, "10.0.0.1:7443": {ServerName: "cache"}} {
		if got := (&env{login: client.Options{TLSConfig: config}}).dialAddr(n); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
