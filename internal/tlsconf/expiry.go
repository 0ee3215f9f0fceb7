package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Summary describes a certificate for monitoring.
type Summary struct {
	Role     string // server, client or ca
	Serial   string // hexadecimal
	NotAfter time.Time
}

// summarize reports the first certificate's serial number, and the earliest expiry.
func summarize(role string, certs ...*x509.Certificate) Summary {
	return Summary{role, fmt.Sprintf("%X", certs[0].SerialNumber.Bytes()), slices.MinFunc(certs, byExpiry).NotAfter}
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// caID is what stays the same when a CA is renewed.
type caID struct{ subject, key string }

func idOf(ca *x509.Certificate) caID {
	return caID{string(ca.RawSubject), string(ca.RawSubjectPublicKeyInfo)}
}

// expiries reports when certificates expire. It leaves out unused CAs, because a system's bundle has expired ones.
type expiries struct {
	chains []Summary
	cas    map[caID]*x509.Certificate // the version of each CA that expires last
	own    []*x509.Certificate        // the CAs above the node's certificates
	last   *x509.Certificate          // the CA that expires last; nil without CAs

	mu        sync.Mutex
	ofClients map[caID]bool // the keys of cas that have verified a client
}

func newExpiries(m *material, now time.Time) *expiries {
	e := &expiries{cas: map[caID]*x509.Certificate{}, ofClients: map[caID]bool{}}
	for _, ca := range slices.SortedFunc(slices.Values(m.cas), byExpiry) {
		e.cas[idOf(ca)], e.last = ca, ca
	}
	add := func(role string, chain []*x509.Certificate) {
		if len(chain) > 0 {
			e.chains = append(e.chains, summarize(role, chain...))
		}
		for _, cert := range chain {
			e.own = append(e.own, pathToRoot(cert, m.cas, now)...)
		}
	}
	add("server", chainOf(m.server))
	add("client", chainOf(m.client))
	return e
}

// inherit keeps the clients' CAs over a reload. e must not be in use yet.
func (e *expiries) inherit(old *expiries) {
	old.mu.Lock()
	defer old.mu.Unlock()
	for id := range old.ofClients {
		if e.cas[id] != nil {
			e.ofClients[id] = true
		}
	}
}

// recordClient is a tls.Config.VerifyConnection that marks the client's CAs as used.
func (e *expiries) recordClient(cs tls.ConnectionState) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, chain := range cs.VerifiedChains {
		if id := idOf(chain[len(chain)-1]); e.cas[id] != nil {
			e.ofClients[id] = true
		}
	}
	return nil
}

// summaries reports the first expiry in each chain, and among the CAs in use. The last to expire always counts.
func (e *expiries) summaries() []Summary {
	if e.last == nil {
		return e.chains
	}
	used := append(slices.Clip(e.own), e.last)
	e.mu.Lock()
	for id := range e.ofClients {
		used = append(used, e.cas[id])
	}
	e.mu.Unlock()
	return append(slices.Clip(e.chains), summarize("ca", slices.MinFunc(used, byExpiry)))
}
