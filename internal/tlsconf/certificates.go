package tlsconf

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// trustedBlock is OpenSSL's format of a certificate that is followed by trust settings.
	trustedBlock = "TRUSTED " + certBlock

	keyAdvice = "create an RSA, ECDSA (P-256, P-384, P-521) or Ed25519 key, such as with " +
		"`openssl genpkey -algorithm RSA -out new.key`, and get a certificate for it"
	mappedAddressAdvice = "get a certificate that writes the address as IPv4, such as 10.0.0.1 instead of ::ffff:10.0.0.1"
)

var (
	certBlocks = []string{certBlock, trustedBlock, "X509 " + certBlock}

	errNoCertificate = errors.New("no PEM certificate found: convert a DER file with `openssl x509 -inform DER -in FILE -out new.pem`, " +
		"or a PKCS12 file with `openssl pkcs12 -nodes -in FILE -out new.pem`")
	errDamaged = errors.New("a PEM certificate is truncated or damaged: each needs its BEGIN and END markers on lines of their own")
)

// certFile is the contents of one or more certificate files.
type certFile struct {
	certs       []*x509.Certificate
	unsupported []error // one for each intact certificate that crypto/x509 rejects
}

// parseCertificates rejects a damaged block, which pem.Decode would skip: the file may be half written.
func parseCertificates(data []byte) (f certFile, err error) {
	var begun, decoded int
	for _, label := range certBlocks {
		begun += bytes.Count(data, []byte(pemBegin+label+"-"))
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if !slices.Contains(certBlocks, block.Type) {
			continue
		}
		decoded++
		var der asn1.RawValue
		settings, err := asn1.Unmarshal(block.Bytes, &der)
		if err != nil || len(settings) > 0 && block.Type != trustedBlock {
			return f, errDamaged
		}
		cert, err := x509.ParseCertificate(der.FullBytes)
		if err == nil && len(settings) > 0 {
			err = applyTrustSettings(cert, settings)
		}
		if err != nil {
			f.unsupported = append(f.unsupported, fmt.Errorf("certificate %d is not supported (%w)", decoded, err))
		} else {
			f.certs = append(f.certs, cert)
		}
	}
	switch {
	case decoded != begun:
		return f, errDamaged
	case decoded == 0:
		return f, errNoCertificate
	}
	return f, nil
}

// applyTrustSettings restricts cert to the purposes that OpenSSL's X509_CERT_AUX allows. crypto/x509 enforces a CA's
// extended key usages for every chain that ends in it.
func applyTrustSettings(cert *x509.Certificate, der []byte) error {
	var settings struct {
		Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
		Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	if _, err := asn1.Unmarshal(der, &settings); err != nil {
		return errors.New("its trust settings are malformed")
	}
	unrestricted := len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0 || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
	var allowed []x509.ExtKeyUsage
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		covers := func(id asn1.ObjectIdentifier) bool {
			return usage.OID().EqualASN1OID(id) || x509.ExtKeyUsageAny.OID().EqualASN1OID(id)
		}
		trusted := settings.Trusted == nil || slices.ContainsFunc(settings.Trusted, covers)
		issuedFor := unrestricted || slices.Contains(cert.ExtKeyUsage, usage)
		if issuedFor && trusted && !slices.ContainsFunc(settings.Rejected, covers) {
			allowed = append(allowed, usage)
		}
	}
	if len(allowed) == 0 {
		return errors.New("its trust settings exclude TLS")
	}
	cert.ExtKeyUsage = allowed
	return nil
}

// read adds the certificates of a file to f.
func (f *certFile) read(path string) error {
	data, err := readFile(path)
	if err != nil {
		return err
	}
	parsed, err := parseCertificates(data)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	f.certs = append(f.certs, parsed.certs...)
	for _, err := range parsed.unsupported {
		f.unsupported = append(f.unsupported, fmt.Errorf("%s: %w", path, err))
	}
	return nil
}

// ReadChain returns the certificates of a PEM file: at least one, and in the file's order.
func ReadChain(path string) ([]*x509.Certificate, error) {
	var f certFile
	if err := f.read(path); err != nil {
		return nil, err
	}
	if len(f.unsupported) == 0 {
		return f.certs, nil
	}
	advice := keyAdvice
	if strings.Contains(f.unsupported[0].Error(), "IPv4-mapped") { // crypto/x509 has no type for this error
		advice = mappedAddressAdvice
	}
	return nil, fmt.Errorf("%w: %s", f.unsupported[0], advice)
}
