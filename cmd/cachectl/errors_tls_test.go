package main

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

func TestCertificateWithoutHosts(t *testing.T) {
	for name, want := range map[string]string{"Generic-cert": "sni 'Generic-cert'", "": "subjectAltName", "it's": "subjectAltName"} {
		err := x509.HostnameError{Certificate: &x509.Certificate{Subject: pkix.Name{CommonName: name}}, Host: "a"}
		for _, got := range []string{certificateHint("a:1", err), explainSource(endpoint.Endpoint{Addr: "a:1"}, err).Error()} {
			if !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestNegativeSerialNumber(t *testing.T) {
	const version3 = "\xa0\x03\x02\x01\x02" // followed by the serial number's tag and length
	der := testenv.NewCerts(t).CA.TLS.Leaf.Raw
	der[bytes.Index(der, []byte(version3))+len(version3)+2] = 0x80
	if cert, err := x509.ParseCertificate(der); err != nil || cert.SerialNumber.Sign() >= 0 {
		t.Errorf("got no negative serial number: %v", err)
	}
}
