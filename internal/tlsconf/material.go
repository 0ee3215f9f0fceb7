package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// material is the parsed contents of the files. Each part may be missing.
type material struct {
	server, client *tls.Certificate
	cas            []*x509.Certificate
	skippedCAs     []error
}

func readMaterial(o *Options, now time.Time) (m *material, err error) {
	m = new(material)
	if o.Pair.isSet() {
		if m.server, err = o.Pair.load(); err != nil {
			return nil, err
		}
	}
	if o.ClientPair.isSet() {
		if m.client, err = o.ClientPair.load(); err != nil {
			return nil, err
		}
	}
	cas, err := readCAs(o.CAFile, o.CADir)
	if err != nil {
		return nil, err
	}
	m.cas, m.skippedCAs = cas.certs, cas.unsupported
	completeChain(m.server, m.cas, now)
	completeChain(m.client, m.cas, now)
	return m, nil
}

func (m *material) equal(other *material) bool {
	samePairs := sameCerts(chainOf(m.server), chainOf(other.server)) && sameCerts(chainOf(m.client), chainOf(other.client))
	return samePairs && sameCerts(m.cas, other.cas) && len(m.skippedCAs) == len(other.skippedCAs)
}

// sameCerts also compares the key usages, which applyTrustSettings may have changed.
func sameCerts(a, b []*x509.Certificate) bool {
	return slices.EqualFunc(a, b, func(a, b *x509.Certificate) bool { return a.Equal(b) && slices.Equal(a.ExtKeyUsage, b.ExtKeyUsage) })
}

// checkReplaces refuses to replace a certificate with one that has expired or is not valid yet.
func (m *material) checkReplaces(old *material, now time.Time) error {
	for _, p := range [][2]*tls.Certificate{{m.server, old.server}, {m.client, old.client}} {
		if p[0] == nil || p[1] == nil || p[0].Leaf.Equal(p[1].Leaf) {
			continue
		}
		if leaf := p[0].Leaf; now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
			return fmt.Errorf("the new certificate %q is valid only from %s to %s",
				leaf.Subject, leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
		}
	}
	return nil
}

// chainOf returns the certificates of cert, which may be nil. KeyPair.load has checked that they parse.
func chainOf(cert *tls.Certificate) []*x509.Certificate {
	if cert == nil {
		return nil
	}
	chain, _ := x509.ParseCertificates(slices.Concat(cert.Certificate...))
	return chain
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}
