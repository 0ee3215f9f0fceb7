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
}

func readMaterial(o *Options) (m *material, err error) {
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
	m.cas, err = readCAs(o.CAFile, o.CADir)
	return m, err
}

func (m *material) equal(other *material) bool {
	same := func(a, b []*x509.Certificate) bool { return slices.EqualFunc(a, b, (*x509.Certificate).Equal) }
	return same(chainOf(m.server), chainOf(other.server)) && same(chainOf(m.client), chainOf(other.client)) && same(m.cas, other.cas)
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

// Summary describes a certificate for monitoring.
type Summary struct {
	Role     string // server, client or ca
	Serial   string // hexadecimal
	NotAfter time.Time
}

// summaries reports the first expiry in each chain, and among the CAs.
func (m *material) summaries() (out []Summary) {
	add := func(role string, certs []*x509.Certificate) {
		if len(certs) > 0 {
			out = append(out, Summary{role, fmt.Sprintf("%X", certs[0].SerialNumber.Bytes()), slices.MinFunc(certs, byExpiry).NotAfter})
		}
	}
	add("server", chainOf(m.server))
	add("client", chainOf(m.client))
	add("ca", slices.SortedFunc(slices.Values(m.cas), byExpiry))
	return out
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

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
