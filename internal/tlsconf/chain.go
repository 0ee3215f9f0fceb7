package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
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

// signedBy grants no trust, so matching key IDs suffice. Clients may support signatures that crypto/x509 does not.
func signedBy(cert, ca *x509.Certificate) bool {
	sameKeyID := len(ca.SubjectKeyId) > 0 && bytes.Equal(cert.AuthorityKeyId, ca.SubjectKeyId)
	return bytes.Equal(cert.RawIssuer, ca.RawSubject) && (sameKeyID || cert.CheckSignatureFrom(ca) == nil)
}

// SignatureAdvice returns a clause to append to err, if that blames an unknown CA for a signature that crypto/x509 may
// be unable to check. Otherwise it returns "".
func SignatureAdvice(err error) string {
	doubtful := []x509.SignatureAlgorithm{
		x509.UnknownSignatureAlgorithm, x509.SHA1WithRSA, x509.ECDSAWithSHA1, x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS, x509.SHA512WithRSAPSS,
	}
	if unknown, _ := errors.AsType[x509.UnknownAuthorityError](err); unknown.Cert == nil || !slices.Contains(doubtful, unknown.Cert.SignatureAlgorithm) {
		return ""
	}
	return "; if the CA is right, its signature is not supported: have an RSA or ECDSA CA sign the certificate with SHA-256, and without PSS"
}

// isRoot compares names and key IDs, because crypto/x509 cannot check the SHA-1 signatures of old roots.
func isRoot(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, c.RawSubject) && (len(c.AuthorityKeyId) == 0 || bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId))
}
