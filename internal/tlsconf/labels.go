package tlsconf

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"slices"
)

// labelBytes is how much of its SHA-256 fingerprint names a CA in the status.
const labelBytes = 4

func labelsOf(cas []*x509.Certificate) []string {
	labels := make([]string, len(cas))
	for i, ca := range cas {
		sum := sha256.Sum256(ca.Raw)
		labels[i] = hex.EncodeToString(sum[:labelBytes])
	}
	return labels
}

// Labels names the trusted CAs, and the one that has signed the presented certificate.
func (b *Bus) Labels() (trusted []string, issuer string) {
	if issuers := labelsOf(issuersOf(b.presented().server, b.CAs)); len(issuers) > 0 {
		issuer = issuers[len(issuers)-1]
	}
	return slices.Compact(slices.Sorted(slices.Values(labelsOf(b.CAs)))), issuer
}

// NeedsOfLabels is NeedsOf for a node of version 0.3.0, which answers no Proposal, but reports its Labels.
func (b *Bus) NeedsOfLabels(trusted []string, issuer string) Needs {
	accepts := func(m *material) bool {
		issuers := labelsOf(issuersOf(m.server, slices.Concat(b.CAs, b.files.cas)))
		return len(trusted) == 0 || slices.ContainsFunc(issuers, func(label string) bool { return slices.Contains(trusted, label) })
	}
	needs := b.NeedsOf(Reply{AcceptsOld: accepts(b.previous), AcceptsNew: accepts(b.files)})
	needs.OldCA = len(b.files.cas) > 0 && !slices.Contains(labelsOf(b.files.cas), issuer)
	return needs
}
