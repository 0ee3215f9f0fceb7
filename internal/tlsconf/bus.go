package tlsconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// Bus is an immutable snapshot of the TLS configuration of the cluster bus. During a rotation it differs from the
// files; see rotation.go.
type Bus struct {
	// Server and Client verify the peer's chain if there are CAs, but no host name: the bus handshake authenticates
	// the node.
	Server, Client *tls.Config
	CAs            []*x509.Certificate
	Stage          Stage

	base     *tls.Config
	files    *material
	previous *material // the key pairs from before the rotation, with the old and new CAs; nil if Settled
	since    time.Time // start of the rotation
}

// newBus returns the configuration that uses only the files. inUse enables the checks.
func newBus(base *tls.Config, m *material, inUse bool) (*Bus, error) {
	if inUse && len(m.cas) > 0 {
		if m.server == nil {
			return nil, errors.New("tls-cluster with a CA needs a certificate from that CA: set tls-cert-file and tls-key-file")
		}
		if err := m.chains().verify(m.cas); err != nil {
			return nil, fmt.Errorf("tls-cluster needs a node certificate that is valid for the configured CA: %w%s", err, SignatureAdvice(err))
		}
	}
	files := *m
	if files.server == nil {
		var err error
		if files.server, err = selfSigned(); err != nil {
			return nil, err
		}
	}
	return (&Bus{base: base, files: &files}).at(Settled), nil
}

// at returns the configuration for a stage of b's rotation.
func (b *Bus) at(stage Stage) *Bus {
	if stage == PresentsOld && b.previous.chains().verify(b.previous.cas) != nil {
		stage = PresentsNew // the old certificate has expired
	}
	next := &Bus{Server: b.base.Clone(), Client: b.base.Clone(), CAs: b.files.cas, Stage: stage, base: b.base, files: b.files}
	if stage != Settled {
		next.CAs, next.previous, next.since = b.previous.cas, b.previous, b.since
	}
	m := next.presented()
	next.Server.Certificates, next.Server.SessionTicketsDisabled = []tls.Certificate{*m.server}, true
	next.Client.GetClientCertificate = always(m.dialer())
	next.Client.InsecureSkipVerify = true // VerifyConnection checks the chain, without a host name
	if len(next.CAs) > 0 {
		roots := poolOf(next.CAs)
		next.Server.ClientAuth = tls.RequireAnyClientCert
		next.Server.VerifyConnection = func(cs tls.ConnectionState) error { return verifyDialer(cs.PeerCertificates, roots) }
		next.Client.VerifyConnection = func(cs tls.ConnectionState) error { return verifyListener(cs.PeerCertificates, roots) }
	}
	return next
}

func (b *Bus) presented() *material {
	if b.Stage == PresentsOld {
		return b.previous
	}
	return b.files
}

// dialer returns the certificate with which the node dials.
func (m *material) dialer() *tls.Certificate { return cmp.Or(m.client, m.server) }

func verifyListener(chain []*x509.Certificate, roots *x509.CertPool) error {
	return verifyChain(chain, roots, x509.ExtKeyUsageServerAuth)
}

// verifyDialer also accepts a server certificate that the CA has not marked for clients.
func verifyDialer(chain []*x509.Certificate, roots *x509.CertPool) error {
	return verifyChain(chain, roots, x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth)
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, usages ...x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return errors.New("the peer sent no certificate")
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: poolOf(chain[1:]), KeyUsages: usages})
	return err
}
