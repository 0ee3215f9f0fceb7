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

	pemBegin  = "-----BEGIN "
	certBlock = "CERTIFICATE"
	keyBlock  = "PRIVATE KEY"
)

var errPassphrase = errors.New("cannot decrypt the key: the passphrase is missing or wrong, or the cipher is not supported; " +
	"`openssl pkey -in FILE -out new.key` removes the encryption")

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
	chain, err := ReadChain(p.CertFile)
	if err != nil {
		return nil, err
	}
	if kind := chain[0].PublicKeyAlgorithm; kind == x509.UnknownPublicKeyAlgorithm || kind == x509.DSA {
		return nil, fmt.Errorf("%s has an unsupported type of key, such as RSA-PSS, Ed448 or DSA: %s", p.CertFile, keyAdvice)
	}
	var certPEM []byte
	for _, cert := range chain {
		certPEM = append(certPEM, pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: cert.Raw})...)
	}
	keyPEM, err := readFile(p.KeyFile)
	if err != nil {
		return nil, err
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
		return nil, errors.New("no PEM private key found: name the key's file, or convert a DER key with `openssl pkey -inform DER -in FILE -out new.key`")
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

// readCAs returns the certificates in file and dir. Each may be "", but must otherwise hold a certificate. Unsupported
// certificates are an error only if there is no other, because a bundle has many that nobody uses.
func readCAs(file, dir string) (cas certFile, err error) {
	if file != "" {
		err = cas.read(file)
	}
	if err == nil && dir != "" {
		err = cas.readDir(dir)
	}
	if err == nil && len(cas.certs) == 0 && len(cas.unsupported) > 0 {
		err = fmt.Errorf("no usable CA: %w: use another CA (cachectl cert creates one)", cas.unsupported[0])
	}
	return cas, err
}

// readDir adds the certificates of a CA directory to f.
func (f *certFile) readDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if len(entries) > maxCAFiles {
		return fmt.Errorf("%s has more than %d files", dir, maxCAFiles)
	}
	found := false
	for _, e := range entries {
		// OpenSSL trusts only these names. Other files, such as a retired CA, must not become trusted here.
		if hashed, _ := filepath.Match(strings.Repeat("[0-9a-f]", 8)+".[0-9]", e.Name()); !hashed {
			continue
		}
		err := f.read(filepath.Join(dir, e.Name()))
		if err != nil && !errors.Is(err, os.ErrNotExist) { // a removed CA leaves its link behind
			return err
		}
		found = found || err == nil
	}
	if !found {
		return fmt.Errorf("%s has no CA certificate with a hashed name: run openssl rehash on it", dir)
	}
	return nil
}

// readFile returns a PEM file without byte-order marks. Concatenated files can have one before each block.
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
	return bytes.ReplaceAll(data, []byte("\ufeff"+pemBegin), []byte(pemBegin)), errors.Join(err, f.Close())
}
