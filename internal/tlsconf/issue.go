package tlsconf

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"time"
)

const (
	year = 365 * 24 * time.Hour
	// backdate makes a new certificate valid on machines whose clocks are behind.
	backdate = time.Hour
)

// Cert is a certificate with its private key.
type Cert struct {
	CertPEM, KeyPEM []byte
	TLS             tls.Certificate // with Leaf set
}

// Request describes a certificate to issue.
type Request struct {
	Name     string        // the common name, which tls-auth-clients-user takes as the user
	Hosts    []string      // DNS names and IP addresses; without any, the certificate is valid only for clients
	ValidFor time.Duration // default: one year
}

// NewCA creates a self-signed CA. validFor defaults to ten years.
func NewCA(name string, validFor time.Duration) (*Cert, error) {
	return create(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, cmp.Or(validFor, 10*year), nil)
}

// LoadCA reads a CA from PEM files.
func LoadCA(certFile, keyFile string) (*Cert, error) {
	pair, err := KeyPair{CertFile: certFile, KeyFile: keyFile}.load()
	if err != nil {
		return nil, err
	}
	if !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s is not a CA certificate", certFile)
	}
	return newCert(pair.Leaf.Raw, pair.PrivateKey)
}

// Issue creates a P-256 key, and a certificate for it that the CA c signs.
func (c *Cert) Issue(r Request) (*Cert, error) {
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: r.Name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if len(r.Hosts) > 0 {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	return create(t, cmp.Or(r.ValidFor, year), c)
}

// Pool returns a pool that trusts only c.
func (c *Cert) Pool() *x509.CertPool { return poolOf([]*x509.Certificate{c.TLS.Leaf}) }

// Write creates or overwrites the two files. Only the owner can read new files.
func (c *Cert) Write(certFile, keyFile string) error {
	if err := os.WriteFile(keyFile, c.KeyPEM, 0o600); err != nil {
		return err
	}
	return os.WriteFile(certFile, c.CertPEM, 0o600)
}

// selfSigned returns a certificate for a bus whose peers do not verify it.
func selfSigned() (*tls.Certificate, error) {
	c, err := create(&x509.Certificate{Subject: pkix.Name{CommonName: "ringcache node"}, KeyUsage: x509.KeyUsageDigitalSignature}, 10*year, nil)
	if err != nil {
		return nil, err
	}
	return &c.TLS, nil
}

// create completes the template t, and signs it with ca, or with its own key if ca is nil.
func create(t *x509.Certificate, validFor time.Duration, ca *Cert) (*Cert, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	t.NotBefore, t.NotAfter, t.BasicConstraintsValid = now.Add(min(validFor, 0)-backdate), now.Add(validFor), true
	parent, signer := t, any(key)
	if ca != nil {
		parent, signer = ca.TLS.Leaf, ca.TLS.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, t, parent, key.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("cannot create the certificate: %w", err)
	}
	return newCert(der, key)
}

func newCert(der []byte, key any) (c *Cert, err error) {
	c = &Cert{CertPEM: pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: der})}
	if c.KeyPEM, err = encodeKey(key); err != nil {
		return nil, err
	}
	c.TLS, err = tls.X509KeyPair(c.CertPEM, c.KeyPEM)
	return c, err
}

func encodeKey(key any) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der}), err
}
