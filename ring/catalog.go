package ring

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
)

// Kind names a section of the [Catalog].
type Kind uint8

// The kinds of catalogue entries. The values are part of the encoding.
const (
	KindUser Kind = iota
	KindFunction
	kinds
)

// Limits of the catalogue. Sizes count the bytes of names and values.
const (
	MaxUsers     = 1024
	MaxUserBytes = 1 << 20

	// These two allow 2 MB of sources, even as the shortest possible libraries with names of 13 bytes.
	maxLibraries    = 1 << 16
	maxLibraryBytes = 2<<20 + 640<<10

	// recentUpdates is how many update IDs a section remembers.
	recentUpdates = 64
)

var sectionLimits = [kinds]struct {
	what           string
	entries, bytes int
}{
	KindUser:     {"users", MaxUsers, MaxUserBytes},
	KindFunction: {"function libraries", maxLibraries, maxLibraryBytes},
}

// ErrCatalogFull is wrapped by the error for a section that would exceed its limits.
var ErrCatalogFull = errors.New("limit exceeded")

// Catalog holds the cluster's users and function libraries, indexed by [Kind]. Successive maps share the sections that
// have not changed. Nodes below protocol level 13 can decode a map only while its Catalog is zero, which is why
// settings are stored in [Map].Settings.
type Catalog [kinds]*Section

// CatalogVersions has the version of each section of a [Catalog].
type CatalogVersions [kinds]uint64

// Versions returns the versions of the sections.
func (c Catalog) Versions() (v CatalogVersions) {
	for kind, s := range c {
		v[kind] = s.Version()
	}
	return v
}

// Used reports whether any section has ever been written.
func (c Catalog) Used() bool { return c != Catalog{} }

// Section is an immutable set of named, opaque values. A nil Section is empty, and has never been written.
type Section struct {
	version uint64
	updates []uint64 // IDs of the latest updates, oldest first
	entries map[string]string
}

// Version returns the map epoch of the section's last change, or 0 if it has never been written.
func (s *Section) Version() uint64 {
	if s == nil {
		return 0
	}
	return s.version
}

// Entries returns a copy of the entries. It is never nil.
func (s *Section) Entries() map[string]string {
	if s == nil {
		return map[string]string{}
	}
	return maps.Clone(s.entries)
}

// Applied reports whether one of the latest updates had the given ID.
func (s *Section) Applied(id uint64) bool { return s != nil && slices.Contains(s.updates, id) }

func checkEntries(kind Kind, entries map[string]string) error {
	if kind >= kinds {
		return fmt.Errorf("%w: catalogue section %d", ErrChange, kind)
	}
	limit := sectionLimits[kind]
	if len(entries) > limit.entries {
		return fmt.Errorf("%w: a cluster can have at most %d %s", ErrCatalogFull, limit.entries, limit.what)
	}
	if entryBytes(entries) > limit.bytes {
		return fmt.Errorf("%w: all %s together can take at most %d bytes", ErrCatalogFull, limit.what, limit.bytes)
	}
	return nil
}

func entryBytes(entries map[string]string) (n int) {
	for name, value := range entries {
		n += len(name) + len(value)
	}
	return n
}

// UpdateSection is a compare-and-set of one section of the catalogue. Create it with [Catalog.Diff].
type UpdateSection struct {
	ID uint64 // lets a proposer that got no reply find out whether the update was applied

	kind    Kind
	from    uint64 // the expected version; with any other the batch fails with ErrStale
	replace bool   // put has all entries
	remove  []string
	put     map[string]string
}

// Diff returns the update that gives a section the wanted entries, and whether they differ from its current ones.
func (c Catalog) Diff(kind Kind, want map[string]string) (u UpdateSection, differs bool, err error) {
	if err := checkEntries(kind, want); err != nil {
		return u, false, err
	}
	u = UpdateSection{kind: kind, from: c[kind].Version(), put: maps.Clone(want)}
	removedBytes := 0
	for name, was := range c[kind].Entries() {
		if now, kept := want[name]; !kept {
			u.remove, removedBytes = append(u.remove, name), removedBytes+len(name)
		} else if now == was {
			delete(u.put, name)
		}
	}
	slices.Sort(u.remove)
	edits := len(u.remove) + len(u.put)
	if edits > len(want) || removedBytes+entryBytes(u.put) > entryBytes(want) { // no update is larger than a section
		u.replace, u.remove, u.put = true, nil, maps.Clone(want)
	}
	return u, edits > 0, nil
}

func (c UpdateSection) apply(m *Map) error {
	old := m.Catalog[c.kind]
	if old.Version() != c.from {
		return fmt.Errorf("%w: the %s have version %d, not %d", ErrStale, sectionLimits[c.kind].what, old.Version(), c.from)
	}
	next := &Section{version: m.Epoch, entries: map[string]string{}}
	if old != nil {
		next.updates = slices.Clone(old.updates[max(0, len(old.updates)-recentUpdates+1):])
	}
	next.updates = append(next.updates, c.ID)
	if !c.replace {
		next.entries = old.Entries()
	}
	for _, name := range c.remove {
		delete(next.entries, name)
	}
	maps.Copy(next.entries, c.put)
	m.Catalog[c.kind] = next
	return checkEntries(c.kind, next.entries)
}

// ReplayCatalog returns m with the updates from a Raft log that continue its sections. It skips all other changes, so
// the resulting versions differ from those of the log.
func (m *Map) ReplayCatalog(log iter.Seq[Change]) *Map {
	from, begun := m.Catalog.Versions(), [kinds]bool{}
	for change := range log {
		// Of several updates of one version, only the first has succeeded.
		u, ok := change.(UpdateSection)
		if !ok || !begun[u.kind] && u.from != from[u.kind] || begun[u.kind] && u.from <= from[u.kind] {
			continue
		}
		logged := u.from
		u.from = m.Catalog[u.kind].Version()
		if next, err := m.Apply(u); err == nil {
			m, from[u.kind], begun[u.kind] = next, logged, true
		}
	}
	return m
}

func (c Catalog) validate(epoch uint64) error {
	for kind, s := range c {
		if s.Version() > epoch {
			return fmt.Errorf("the %s have version %d at epoch %d", sectionLimits[kind].what, s.version, epoch)
		}
	}
	return nil
}
