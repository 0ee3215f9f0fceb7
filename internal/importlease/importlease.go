// Package importlease is the table of the leases that imports hold, as pure functions. The cluster map stores the
// table, and the leader times the leases. See docs/internals/catalog.md.
package importlease

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// With these limits, a full table fits into one setting of the cluster map, if it leaves out scopes.
const (
	maxBytes     = 1 << 10 // of an encoded table
	MaxIDBytes   = 16
	maxLeases    = 16
	maxMillis    = 600_000
	maxWatermark = 1<<48 - 1 // unix ms
)

// KeepAll is the watermark that keeps all overdue keys.
const KeepAll = 1

// KeyPrefix begins the names of an import's own keys, such as checkpoints. Every lease protects them.
const KeyPrefix = "ringcache:import:"

// Lease is one import's lease, or a request for it.
type Lease struct {
	ID string `json:"id"` // chosen by the import, so that a repeated request gets the same lease
	// Token tells a lease from a later one with the same ID, which a delayed request can create. A request with 0
	// acquires the lease.
	Token  int64 `json:"token"`
	Millis int64 `json:"ms"` // how long it lasts without a renewal; a request with 0 releases it
	// Watermark is the earliest expiry, in unix ms, of the overdue keys that the import needs; 0 if it needs none.
	Watermark int64 `json:"watermark"`
	// Scope is the encoded keyfilter.Filter of the keys that must not be evicted; "" means all. Only the acquisition
	// sets it. Losing it is safe, and happens if the table has no space for it, or a leader of 0.4.0 changes the table.
	Scope string `json:"scope,omitempty"`
}

// Validate checks the limits of a request.
func (l Lease) Validate() error {
	const idChars = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	switch {
	case l.ID == "" || len(l.ID) > MaxIDBytes || strings.Trim(l.ID, idChars) != "":
		return fmt.Errorf("the ID must have 1 to %d letters or digits", MaxIDBytes)
	case l.Millis < 0 || l.Millis > maxMillis:
		return fmt.Errorf("the duration must be from 0 to %d ms", maxMillis)
	case l.Token < 0 || l.Watermark < 0 || l.Watermark > maxWatermark:
		return errors.New("the token or the watermark is out of range")
	case len(l.Scope) > maxBytes || strings.Contains(l.Scope, "\n"):
		return fmt.Errorf("the filter must be one line of at most %d bytes", maxBytes)
	}
	return nil
}

// Table holds the current leases.
type Table []Lease

// A lease takes one line. Its scope follows on a line of its own, which version 0.4.0 skips as malformed.
const lineFormat, scopePrefix = "%s %d %d %d\n", "+ "

// Parse decodes the result of [Table.String]. It skips malformed lines.
func Parse(text string) (t Table) {
	for line := range strings.Lines(text) {
		var l Lease
		if scope, ok := strings.CutPrefix(line, scopePrefix); ok && len(t) > 0 {
			t[len(t)-1].Scope = strings.TrimSuffix(scope, "\n")
		} else if _, err := fmt.Sscanf(line, lineFormat, &l.ID, &l.Token, &l.Millis, &l.Watermark); err == nil && l.Validate() == nil {
			t = append(t, l)
		}
	}
	return t
}

// String encodes the table, without scopes if those do not fit. An empty table is "".
func (t Table) String() string {
	if text := t.encode(true); len(text) <= maxBytes {
		return text
	}
	return t.encode(false)
}

func (t Table) encode(scopes bool) string {
	var text []byte
	for _, l := range t {
		if text = fmt.Appendf(text, lineFormat, l.ID, l.Token, l.Millis, l.Watermark); scopes && l.Scope != "" {
			text = fmt.Appendln(text, scopePrefix+l.Scope)
		}
	}
	return string(text)
}

// Watermark returns the lowest watermark, or 0 if no lease has one.
func (t Table) Watermark() (lowest int64) {
	for _, l := range t {
		if l.Watermark != 0 && (lowest == 0 || l.Watermark < lowest) {
			lowest = l.Watermark
		}
	}
	return lowest
}

// Apply returns the table after a valid request, and the lease's token. That is 0 if the lease has ended, or the table
// is full. A new lease gets newToken. Apply may modify t.
func (t Table) Apply(req Lease, newToken int64) (_ Table, token int64) {
	i := slices.IndexFunc(t, func(l Lease) bool { return l.ID == req.ID })
	acquires := req.Token == 0 && req.Millis > 0
	switch {
	case i < 0 && acquires && len(t) < maxLeases:
		req.Token = newToken
		return append(t, req), newToken
	case i < 0:
		return t, 0
	case req.Millis == 0:
		return slices.Delete(t, i, i+1), 0
	case !acquires && req.Token != t[i].Token:
		return t, 0
	}
	t[i].Millis, t[i].Watermark = req.Millis, max(t[i].Watermark, req.Watermark) // requests can overtake each other
	return t, t[i].Token
}
