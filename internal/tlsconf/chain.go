package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// maxIssuers limits the length of a certification path.
const maxIssuers = 10

// completeChain adds the intermediates among cas to a certificate that has no chain, as OpenSSL does. cert may be nil.
func completeChain(cert *tls.Certificate, cas []*x509.Certificate, now time.Time) {
	if cert == nil || len(cert.Certificate) > 1 {
		return
	}
	for _, issuer := range pathToRoot(cert.Leaf, cas, now) {
		if !isRoot(issuer) {
			cert.Certificate = append(cert.Certificate, issuer.Raw)
		}
	}
}

// pathToRoot returns the issuer of cert, that one's issuer, and so on, as far as they are among cas. Of the versions of
// a renewed CA, it takes the one that stays valid longest.
func pathToRoot(cert *x509.Certificate, cas []*x509.Certificate, now time.Time) (path []*x509.Certificate) {
	for len(path) < maxIssuers {
		var issuers []*x509.Certificate
		for _, ca := range cas {
			if signedBy(cert, ca) && !now.Before(ca.NotBefore) && !slices.ContainsFunc(path, ca.Equal) {
				issuers = append(issuers, ca)
			}
		}
		if len(issuers) == 0 {
			break
		}
		cert = slices.MaxFunc(issuers, byExpiry)
		if path = append(path, cert); isRoot(cert) {
			break
		}
	}
	return path
}

func signedBy(cert, ca *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, ca.RawSubject) && cert.CheckSignatureFrom(ca) == nil
}

// isRoot compares names and key IDs, because crypto/x509 cannot check the SHA-1 signatures of old roots.
func isRoot(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, c.RawSubject) && (len(c.AuthorityKeyId) == 0 || bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId))
}
