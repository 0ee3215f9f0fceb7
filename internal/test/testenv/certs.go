package testenv

import (
	"crypto/tls"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// Certs is a CA and a node certificate, which also works for clients, in a temporary directory.
type Certs struct {
	CA, Node                  *tlsconf.Cert
	CAFile, CertFile, KeyFile string
}

// NewCerts creates a CA, and a certificate for hosts, or by default for localhost and its addresses.
func NewCerts(tb testing.TB, hosts ...string) *Certs {
	tb.Helper()
	if len(hosts) == 0 {
		hosts = []string{"localhost", "127.0.0.1", "::1"}
	}
	ca, err := tlsconf.NewCA("test CA", 0)
	if err != nil {
		tb.Fatal(err)
	}
	c := &Certs{CA: ca}
	c.CAFile, _ = writeCert(tb, ca)
	c.Node, c.CertFile, c.KeyFile = c.Issue(tb, tlsconf.Request{Name: "node", Hosts: hosts})
	return c
}

// Issue creates another certificate from the CA, in new files.
func (c *Certs) Issue(tb testing.TB, r tlsconf.Request) (cert *tlsconf.Cert, certFile, keyFile string) {
	tb.Helper()
	cert, err := c.CA.Issue(r)
	if err != nil {
		tb.Fatal(err)
	}
	certFile, keyFile = writeCert(tb, cert)
	return cert, certFile, keyFile
}

func writeCert(tb testing.TB, cert *tlsconf.Cert) (certFile, keyFile string) {
	tb.Helper()
	dir := tb.TempDir()
	certFile, keyFile = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	if err := cert.Write(certFile, keyFile); err != nil {
		tb.Fatal(err)
	}
	return certFile, keyFile
}

// Flags returns the flags that give cached the files.
func (c *Certs) Flags() []string {
	return []string{"--tls-cert-file", c.CertFile, "--tls-key-file", c.KeyFile, "--tls-ca-cert-file", c.CAFile}
}

// Client returns a configuration that trusts the CA and presents the node certificate.
func (c *Certs) Client() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.CA.Pool(), Certificates: []tls.Certificate{c.Node.TLS}}
}
