package tlsconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Nodes reload their files at different times. So a reload that drops a CA, or brings a certificate from another one,
// starts a rotation on the bus: the node trusts the old and new CAs, and keeps its old certificate. The Source's owner
// sends the other nodes a Proposal, and calls Advance when their replies allow it. Clients get the new files at once.

// Stage is a node's progress in a rotation.
type Stage uint8

// The stages. In the last two, the bus trusts the old and the new CAs.
const (
	Settled     Stage = iota // the bus uses only the files
	PresentsOld              // it presents the certificates from before the reload
	PresentsNew              // it presents those in the files
)

const (
	// overdueAfter is how long a rotation may take before it counts as a failed reload, which raises an alert.
	overdueAfter = 10 * time.Minute
	// maxRetainedCAs limits the dropped CAs that the reloads during one rotation accumulate.
	maxRetainedCAs = 4096
	// maxChainBytes is crypto/tls's limit for a certificate message.
	maxChainBytes = 256 << 10
)

var errOverdue = errors.New("the CA rotation is overdue, and cachectl status names the nodes that it waits for")

// succeed returns the configuration with which the settled b replaces old without breaking a link.
func (b *Bus) succeed(old *Bus, now time.Time) (*Bus, error) {
	var cas []*x509.Certificate // without CAs, every certificate is accepted
	if len(old.CAs) > 0 && len(b.CAs) > 0 {
		dropped := slices.DeleteFunc(slices.Clone(old.CAs), func(ca *x509.Certificate) bool { return slices.ContainsFunc(b.CAs, ca.Equal) })
		if len(dropped) > maxRetainedCAs {
			return nil, fmt.Errorf("cannot drop more than %d CAs in one rotation", maxRetainedCAs)
		}
		cas = slices.Concat(b.CAs, dropped)
	}
	pairs, stage := old.presented(), PresentsOld
	if sameIssuers(pairs.server, b.files.server, cas) && sameIssuers(pairs.dialer(), b.files.dialer(), cas) {
		if pairs, stage = b.files, PresentsNew; old.Stage == PresentsNew {
			pairs = old.previous
		} else if len(cas) == len(b.CAs) {
			return b, nil
		}
	}
	next := *b
	next.previous, next.since = &material{server: pairs.server, client: pairs.client, cas: cas}, cmp.Or(old.since, now)
	return next.at(stage), nil
}

// sameIssuers reports whether a node that accepts one of the certificates is known to accept the other.
func sameIssuers(a, b *tls.Certificate, cas []*x509.Certificate) bool {
	issuers := issuersOf(a, cas)
	return slices.Equal(issuers, issuersOf(b, cas)) && (len(issuers) > 0 || a.Leaf.Equal(b.Leaf))
}

// issuersOf returns the CAs that are in cert's chain, or have signed a part of it.
func issuersOf(cert *tls.Certificate, cas []*x509.Certificate) []*x509.Certificate {
	chain := chainOf(cert)
	return slices.DeleteFunc(slices.Clone(cas), func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.Equal(ca) || c.CheckSignatureFrom(ca) == nil })
	})
}

// Advance moves the rotation of from to another stage. It does nothing if a reload has replaced from, because the
// other nodes have not seen the latest files.
func (s *Source) Advance(from *Bus, to Stage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := *s.cur.Load(); c.bus == from && from.Stage != Settled && from.Stage != to {
		c.bus = from.at(to)
		s.cur.Store(&c)
	}
}

// Chains are the certificates that a node presents on the bus, each as concatenated DER with the leaf first.
type Chains struct {
	Listener []byte `json:"listener"`
	Dialer   []byte `json:"dialer"`
}

func (m *material) chains() Chains {
	return Chains{slices.Concat(m.server.Certificate...), slices.Concat(m.dialer().Certificate...)}
}

// verify returns why a node that trusts cas would reject one of the chains.
func (c Chains) verify(cas []*x509.Certificate) error {
	if len(cas) == 0 {
		return nil
	}
	if max(len(c.Listener), len(c.Dialer)) > maxChainBytes {
		return fmt.Errorf("a certificate chain has more than %d bytes", maxChainBytes)
	}
	roots := poolOf(cas)
	listener, listenerErr := x509.ParseCertificates(c.Listener)
	dialer, dialerErr := x509.ParseCertificates(c.Dialer)
	return cmp.Or(listenerErr, dialerErr, verifyListener(listener, roots), verifyDialer(dialer, roots))
}

// Proposal asks another node which certificates of a rotation it accepts.
type Proposal struct {
	Old Chains `json:"old"`
	New Chains `json:"new"`
}

// Reply answers a Proposal. A node whose bus has no TLS sends the zero value, which needs nothing.
type Reply struct {
	AcceptsOld bool   `json:"accepts_old"`
	AcceptsNew bool   `json:"accepts_new"`
	Presents   Chains `json:"presents"`
}

// Needs says what the links to another node depend on. Links that fail either way need nothing.
type Needs struct{ OldCert, NewCert, OldCA bool }

// Proposal describes b's rotation. b must not be Settled.
func (b *Bus) Proposal() Proposal { return Proposal{b.previous.chains(), b.files.chains()} }

// Answer replies to another node's Proposal.
func (b *Bus) Answer(p Proposal) Reply {
	return Reply{p.Old.verify(b.CAs) == nil, p.New.verify(b.CAs) == nil, b.presented().chains()}
}

// NeedsOf evaluates a reply to b's Proposal.
func (b *Bus) NeedsOf(r Reply) Needs {
	accepted := len(r.Presents.Listener) > 0 && r.Presents.verify(b.CAs) == nil
	return Needs{
		OldCert: r.AcceptsOld && !r.AcceptsNew, NewCert: r.AcceptsNew && !r.AcceptsOld,
		OldCA: accepted && r.Presents.verify(b.files.cas) != nil,
	}
}
