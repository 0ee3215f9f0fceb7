package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
)

// acceptCommonName lets conf.ServerName match the common name of a certificate that lists no hosts, as OpenSSL does.
// The name must be set, because VerifyConnection cannot learn a dialed IP address.
func acceptCommonName(conf *tls.Config) {
	name, roots := conf.ServerName, conf.RootCAs
	conf.InsecureSkipVerify = true // VerifyConnection checks the chain and the name
	conf.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := verifyServer(cs.PeerCertificates, roots, name); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: cs.PeerCertificates, Err: err}
		}
		return nil
	}
}

func verifyServer(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	leaf, opts := chain[0], x509.VerifyOptions{Roots: roots, Intermediates: poolOf(chain[1:])}
	byCommonName := len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 && strings.EqualFold(leaf.Subject.CommonName, name)
	if !byCommonName {
		opts.DNSName = name
	}
	paths, err := leaf.Verify(opts)
	// Verify applies name constraints only to subject alternative names.
	if byCommonName && slices.ContainsFunc(slices.Concat(paths...), constrainsHosts) {
		return x509.CertificateInvalidError{Cert: leaf, Reason: x509.NameConstraintsWithoutSANs}
	}
	return err
}

func constrainsHosts(ca *x509.Certificate) bool {
	return len(ca.PermittedDNSDomains)+len(ca.ExcludedDNSDomains)+len(ca.PermittedIPRanges)+len(ca.ExcludedIPRanges) > 0
}
