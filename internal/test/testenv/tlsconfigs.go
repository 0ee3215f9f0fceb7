package testenv

import (
	"crypto/tls"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// TLSConfigs returns both sides' configurations for mutual TLS, from a new CA in memory. The peers are named "alice".
func TLSConfigs() (server, client *tls.Config) {
	ca, err := tlsconf.NewCA("test CA", 0)
	if err != nil {
		panic(err)
	}
	cert, err := ca.Issue(tlsconf.Request{Name: "alice", Hosts: []string{"localhost"}})
	if err != nil {
		panic(err)
	}
	server = &tls.Config{
		Certificates: []tls.Certificate{cert.TLS}, RootCAs: ca.Pool(), ClientCAs: ca.Pool(), ServerName: "localhost",
		ClientAuth: tls.RequireAndVerifyClientCert, DynamicRecordSizingDisabled: true,
	}
	return server, server.Clone()
}
