package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/youmark/pkcs8"
)

const (
	maxFileBytes = 4 << 20 // many times a system's CA bundle
	maxCAFiles   = 4096    // entries of a CA directory

	certBlock = "CERTIFICATE"
	keyBlock  = "PRIVATE KEY"
)

var (
	errNoCertificate = errors.New("no PEM certificate found")
	errPassphrase    = errors.New("cannot decrypt the key: the passphrase is missing or wrong, or the cipher is not supported")
)

// KeyPair names the PEM files of a certificate chain and its private key. They may be the same file.
type KeyPair struct {
	CertFile, KeyFile string
	Passphrase        string // if the key is encrypted
}

func (p KeyPair) isSet() bool { return p.CertFile != "" || p.KeyFile != "" }

func (p KeyPair) load() (*tls.Certificate, error) {
	if p.CertFile == "" || p.KeyFile == "" {
		return nil, fmt.Errorf("only %s is given: set both a certificate file and a key file", p.CertFile+p.KeyFile)
	}
	certPEM, err := readFile(p.CertFile)
	if err != nil {
		return nil, err
	}
	keyPEM, err := readFile(p.KeyFile)
	if err != nil {
		return nil, err
	}
	if _, err := parseCertificates(certPEM); err != nil {
		return nil, fmt.Errorf("%s: %w", p.CertFile, err)
	}
	if keyPEM, err = decryptKey(keyPEM, p.Passphrase); err != nil {
		return nil, fmt.Errorf("%s: %w", p.KeyFile, err)
	}
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s with %s: %w", p.CertFile, p.KeyFile, err)
	}
	return &cert, nil
}

// decryptKey returns the first private key in data as unencrypted PEM.
func decryptKey(data []byte, passphrase string) (plain []byte, err error) {
	block, rest := pem.Decode(data)
	for block != nil && !strings.HasSuffix(block.Type, keyBlock) {
		block, rest = pem.Decode(rest)
	}
	defer func() {
		if recover() != nil { // pkcs8 does not check the lengths of the IV and the ciphertext
			err = errPassphrase
		}
	}()
	switch {
	case block == nil:
		return nil, errors.New("no PEM private key found")
	case block.Type == "ENCRYPTED "+keyBlock:
		key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(passphrase))
		if err != nil {
			return nil, errPassphrase
		}
		return encodeKey(key)
	case block.Headers["DEK-Info"] != "":
		der, err := x509.DecryptPEMBlock(block, []byte(passphrase)) //nolint:staticcheck // OpenSSL 1 writes this format
		if err != nil {
			return nil, errPassphrase
		}
		block = &pem.Block{Type: block.Type, Bytes: der}
	}
	return pem.EncodeToMemory(block), nil
}

// parseCertificates rejects a damaged block, which pem.Decode would skip: the file may be half written.
func parseCertificates(data []byte) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certBlock {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
	}
	switch {
	case len(certs) != bytes.Count(data, []byte("-----BEGIN "+certBlock+"-")):
		return nil, errors.New("a PEM certificate is truncated or damaged")
	case len(certs) == 0:
		return nil, errNoCertificate
	}
	return certs, nil
}

func readCertificates(path string) ([]*x509.Certificate, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	certs, err := parseCertificates(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return certs, nil
}

// readCAs returns the certificates in file and dir. Each may be "", but must otherwise hold a certificate.
func readCAs(file, dir string) (cas []*x509.Certificate, err error) {
	if file != "" {
		cas, err = readCertificates(file)
	}
	if err != nil || dir == "" {
		return cas, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	if len(entries) > maxCAFiles {
		return nil, fmt.Errorf("%s has more than %d files", dir, maxCAFiles)
	}
	fromFile := len(cas)
	for _, e := range entries {
		// OpenSSL trusts only these names. Other files, such as a retired CA, must not become trusted here.
		if hashed, _ := filepath.Match(strings.Repeat("[0-9a-f]", 8)+".[0-9]", e.Name()); !hashed {
			continue
		}
		certs, err := readCertificates(filepath.Join(dir, e.Name()))
		if err != nil && !errors.Is(err, os.ErrNotExist) { // a removed CA leaves its link behind
			return nil, err
		}
		cas = append(cas, certs...)
	}
	if len(cas) == fromFile {
		return nil, fmt.Errorf("%s has no CA certificate with a hashed name: run openssl rehash on it", dir)
	}
	return cas, nil
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes { // opening a pipe would block
		return nil, fmt.Errorf("%s is not a regular file of at most %dMB", path, maxFileBytes>>20)
	}
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, info.Size()))
	return data, errors.Join(err, f.Close())
}
