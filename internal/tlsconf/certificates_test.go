package tlsconf

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

func authority(name string, validFor time.Duration, parent *Cert) *Cert {
	return must(create(&x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true}, validFor, parent))
}

// withOID returns c as PEM, with the encoding of one object identifier or address replaced.
func withOID(c *Cert, from, to string) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: bytes.ReplaceAll(c.TLS.Leaf.Raw, []byte(from), []byte(to))})
}

func withUnknownCurve(c *Cert) []byte {
	return withOID(c, "\x2a\x86\x48\xce\x3d\x03\x01\x07", "\x2a\x86\x48\xce\x3d\x03\x01\x01")
}

func withTrust(c *Cert, trusted, rejected []asn1.ObjectIdentifier) []byte {
	settings := must(asn1.Marshal(struct {
		Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
		Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
		Alias    string                  `asn1:"utf8"`
	}{trusted, rejected, "alias"}))
	return pem.EncodeToMemory(&pem.Block{Type: trustedBlock, Bytes: slices.Concat(c.TLS.Leaf.Raw, settings)})
}

func TestChainIsCompletedFromCAs(t *testing.T) {
	o, _, _ := newFiles(t)
	root := authority("root", year, nil)
	upper := authority("upper", year, root)
	lower := authority("lower", year, upper)
	check(issue(lower, 0).Write(o.Pair.CertFile, o.Pair.KeyFile))
	write(o.CAFile, root.CertPEM, authority("lower", 2*year, upper).CertPEM, lower.CertPEM, upper.CertPEM)
	s := must(NewSource(o))
	server, client := s.Clients().Clone(), clientOf(o, o.Pair)
	server.ClientCAs = root.Pool()
	cs := must(handshake(server, client))
	if err := verifyListener(cs.PeerCertificates, root.Pool()); err != nil || len(cs.PeerCertificates) != 3 {
		t.Errorf("the server sent %d certificates: %v", len(cs.PeerCertificates), err)
	}
	if must(s.Reload()) {
		t.Error("the same files count as changed")
	}
}

func TestFilesThatOpenSSLAccepts(t *testing.T) {
	o, ca, node := newFiles(t)
	bom := []byte("\ufeff")
	write(o.Pair.CertFile, bom, withTrust(node, nil, nil))
	write(o.Pair.KeyFile, bom, node.KeyPEM)
	write(o.CAFile, bom, withUnknownCurve(ca), bom, ca.CertPEM)
	s := must(NewSource(o))
	must(handshake(s.Clients(), clientOf(o, o.Pair)))
	if skipped := s.cur.Load().material.skippedCAs; len(skipped) != 1 {
		t.Errorf("skipped: %v", skipped)
	}
}

func TestRefusedFilesGetAdvice(t *testing.T) {
	o, ca, node := newFiles(t)
	ipv6 := must(create(&x509.Certificate{IPAddresses: []net.IP{net.IPv6loopback}}, year, ca))
	for _, c := range []struct {
		cert, ca []byte
		want     string
	}{
		{node.TLS.Leaf.Raw, ca.CertPEM, "openssl x509 -inform DER"},
		{withUnknownCurve(node), ca.CertPEM, "openssl genpkey"},
		{withOID(node, "\x2a\x86\x48\xce\x3d\x02\x01", "\x2a\x86\x48\xce\x3d\x02\x7f"), ca.CertPEM, "RSA-PSS"},
		{withOID(node, "\x2a\x86\x48\xce\x3d\x04\x03\x02", "\x2a\x86\x48\xce\x3d\x04\x03\x7f"), ca.CertPEM, "signature is not supported"},
		{withOID(ipv6, string(net.IPv6loopback), string(net.IPv4(10, 0, 0, 1))), ca.CertPEM, "writes the address as IPv4"},
		{node.CertPEM, withUnknownCurve(ca), "no usable CA"},
		{node.CertPEM, slices.Concat(ca.CertPEM, withTrust(ca, nil, nil)[:100]), "truncated"},
	} {
		write(o.Pair.CertFile, c.cert)
		write(o.CAFile, c.ca)
		if _, err := NewSource(o); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestTrustSettings(t *testing.T) {
	type ids = []asn1.ObjectIdentifier
	servers, clients, all := ids{{1, 3, 6, 1, 5, 5, 7, 3, 1}}, ids{{1, 3, 6, 1, 5, 5, 7, 3, 2}}, ids{{2, 5, 29, 37, 0}}
	o, ca, _ := newFiles(t)
	o.Bus = false
	s, client, other := must(NewSource(o)), clientOf(o, o.Pair), authority("other", year, nil)
	for _, c := range []struct {
		trusted, rejected ids
		admits            bool
	}{{nil, nil, true}, {servers, nil, false}, {clients, nil, true}, {all, clients, false}, {nil, servers, true}, {nil, all, false}} {
		write(o.CAFile, other.CertPEM, withTrust(ca, c.trusted, c.rejected))
		must(s.Reload())
		if _, err := handshake(s.Clients(), client); (err == nil) != c.admits {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestOnlyUsedCAsExpire(t *testing.T) {
	o, ca, _ := newFiles(t)
	ofClients, pair := authority("clients", year, nil), KeyPair{CertFile: o.CAFile + ".crt", KeyFile: o.CAFile + ".key"}
	check(issue(ofClients, 0).Write(pair.CertFile, pair.KeyFile))
	s := must(NewSource(o))
	expect := func(when string, want *Cert, others ...[]byte) {
		write(o.CAFile, ca.CertPEM, authority("expired", -year, nil).CertPEM, authority("unused", 20*year, nil).CertPEM, slices.Concat(others...))
		must(s.Reload())
		if got := s.Certificates()[1]; got != summarize("ca", want.TLS.Leaf) {
			t.Errorf("%s: got %v", when, got)
		}
	}
	expect("before the first client", ca, ofClients.CertPEM)
	must(handshake(s.Clients(), clientOf(o, pair)))
	expect("after a client", ofClients, ofClients.CertPEM)
	expect("without the client's CA", ca)
}

func TestCommonName(t *testing.T) {
	o, ca, _ := newFiles(t)
	o.Bus, o.AuthClients = false, AuthNo
	constrained := must(create(&x509.Certificate{Subject: pkix.Name{CommonName: "x"}, IsCA: true, PermittedDNSDomains: []string{"x.test"}}, year, nil))
	write(o.CAFile, ca.CertPEM, constrained.CertPEM)
	named := func(name string, validFor time.Duration, issuer *Cert, hosts ...string) *Cert {
		return must(create(&x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: hosts}, validFor, issuer))
	}
	for want, cert := range map[string]*Cert{
		"<nil>":                   named("Node.test", year, ca),
		"not valid for any names": named("other.test", year, ca),
		"valid for other.test":    named("node.test", year, ca, "other.test"),
		"expired":                 named("node.test", -year, ca),
		"unknown authority":       named("node.test", year, nil),
		"name constraints":        named("node.test", year, constrained),
		"incompatible key usage":  must(ca.Issue(Request{Name: "node.test"})),
	} {
		check(cert.Write(o.Pair.CertFile, o.Pair.KeyFile))
		if _, err := handshake(must(NewSource(o)).Clients(), clientOf(o, KeyPair{})); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
