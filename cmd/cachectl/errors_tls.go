package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

// certificateHint explains why either side rejected the other's certificate. It returns "" for other errors.
func certificateHint(addr string, err error) string {
	var (
		name    x509.HostnameError
		invalid *tls.CertificateVerificationError
		op      *net.OpError
	)
	switch {
	case errors.As(err, &name):
		return hostnameHint(addr, name, "--sni")
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(x509.SystemRootsError)):
		return "the certificate of " + addr + " is signed by an unknown CA; give the cluster's CA with --cacert or RINGCACHE_CACERT" +
			tlsconf.SignatureAdvice(err)
	case errors.As(err, &invalid):
		return fmt.Sprintf("the certificate of %s is invalid: %s; replace it, or check this machine's clock", addr, strings.TrimPrefix(invalid.Err.Error(), "x509: "))
	case !errors.As(err, &op) || op.Op != "remote error": // crypto/tls has no exported type for a received alert
		return ""
	}
	switch alert := strings.TrimPrefix(op.Err.Error(), "tls: "); {
	case alert == "certificate required":
		return addr + " requires a client certificate from a CA that it trusts; give one with --cert and --key"
	case strings.Contains(alert, "certificate"), alert == "handshake failure", alert == "error decrypting message":
		return addr + " refused the TLS connection (" + alert + "); check that --cert and --key give an unexpired client certificate from a CA that it trusts"
	}
	return ""
}

// quotableName matches the common names that are safe to paste into a shell between single quotes.
var quotableName = regexp.MustCompile(`^[\pL\pN*][\pL\pN *.,:@/()_-]{0,252}$`)

// hostnameHint explains a certificate that does not list the expected host. flag is the one that sets that name.
func hostnameHint(addr string, err x509.HostnameError, flag string) string {
	switch hosts, name := hostsOf(err.Certificate), err.Certificate.Subject.CommonName; {
	case len(hosts) > 0:
		return fmt.Sprintf("the certificate of %s is valid for [%s], not for %s; use one of these names in the address or in %s",
			addr, strings.Join(hosts, ", "), err.Host, flag)
	case quotableName.MatchString(name):
		return fmt.Sprintf("the certificate of %s lists no hosts; to verify its common name instead, add %s '%s'", addr, flag, name)
	}
	return fmt.Sprintf("the certificate of %s lists no hosts; reissue it with a subjectAltName for %s", addr, err.Host)
}

// tlsHint explains a failure to establish TLS. It returns "" for other errors.
func tlsHint(addr string, err error) string {
	const advice = "connect to the node's tls-port, or omit rediss://, --tls, --cacert and the other TLS flags and variables"
	switch hint := certificateHint(addr, err); {
	case hint != "" || !errors.Is(err, client.ErrHandshake):
		return hint
	case errors.As(err, new(tls.RecordHeaderError)):
		return addr + " is not a TLS port; " + advice
	case timedOut(err):
		return "the TLS handshake with " + addr + " timed out; if this is not a TLS port, " + advice
	}
	return fmt.Sprintf("%s: %v; if this is not a TLS port, %s", addr, err, advice)
}

// hostsOf lists the names and IP addresses for which a certificate is valid.
func hostsOf(c *x509.Certificate) []string {
	hosts := append([]string{}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}
