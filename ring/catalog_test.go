package ring

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// withEntries updates a section through the encodings of the change and of the map.
func withEntries(tb testing.TB, m *Map, kind Kind, want map[string]string) (next *Map, batch []byte) {
	tb.Helper()
	u, _, err := m.Catalog.Diff(kind, want)
	if err != nil {
		tb.Fatal(err)
	}
	batch = must(EncodeChanges([]Change{u}))(tb)
	next = must(m.Apply(must(DecodeChanges(batch))(tb)...))(tb)
	next = must(UnmarshalMap(must(next.MarshalBinary())(tb)))(tb)
	if !maps.Equal(next.Catalog[kind].Entries(), want) || next.Catalog[kind].Version() != next.Epoch {
		tb.Fatal("the section differs from what was written")
	}
	if _, err := next.Apply(u); !errors.Is(err, ErrStale) {
		tb.Fatalf("a repeated update: %v", err)
	}
	return next, batch
}

func numbered(from, count, size int) map[string]string {
	entries := map[string]string{}
	for i := range count {
		entries[fmt.Sprintf("%013d", from+i)] = strings.Repeat("\xff", size)
	}
	return entries
}

func TestCatalogLimits(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	t.Parallel()
	m, _ := withEntries(t, NewMap(), KindUser, numbered(0, MaxUsers, 1000))
	if _, batch := withEntries(t, m, KindUser, numbered(1, MaxUsers, 1000)); len(batch) > 1100 {
		t.Errorf("replacing one user takes %d bytes", len(batch))
	}
	for _, users := range []map[string]string{numbered(0, MaxUsers+1, 1), numbered(0, 1, MaxUserBytes)} {
		if _, _, err := m.Catalog.Diff(KindUser, users); !errors.Is(err, ErrCatalogFull) {
			t.Errorf("%d users: %v", len(users), err)
		}
	}
	const shortest = len("#!lua name=a\nredis.register_function('a',type)")
	for _, from := range []int{0, 1e6} {
		m, _ = withEntries(t, m, KindFunction, numbered(from, 2<<20/shortest, shortest))
	}
	withEntries(t, m, KindFunction, nil)
}

// FuzzCatalog decodes its input as a section, a batch and a map. Whatever is accepted must survive an encoding.
func FuzzCatalog(f *testing.F) {
	base, _ := withEntries(f, NewMap(), KindUser, numbered(0, 3, 2))
	next, batch := withEntries(f, base, KindUser, numbered(1, 3, 2))
	f.Add(batch)
	f.Add(must(next.MarshalBinary())(f))
	f.Add(must(next.Catalog[KindUser].MarshalBinary())(f))
	f.Fuzz(func(t *testing.T, p []byte) {
		if s, err := UnmarshalSection(KindUser, p); err == nil {
			if !reflect.DeepEqual(s, must(UnmarshalSection(KindUser, must(s.MarshalBinary())(t)))(t)) {
				t.Error("the section has changed")
			}
		}
		m, _ := UnmarshalMap(p)
		if changes, err := DecodeChanges(p); err == nil {
			m, _ = base.Apply(changes...)
		}
		if m != nil && !reflect.DeepEqual(m.Catalog, must(UnmarshalMap(must(m.MarshalBinary())(t)))(t).Catalog) {
			t.Error("the catalogue has changed")
		}
	})
}

func TestReplayCatalog(t *testing.T) {
	put := func(from uint64, name string) Change {
		return UpdateSection{kind: KindUser, from: from, put: map[string]string{name: ""}}
	}
	m := NewMap()
	m.Epoch, m.Catalog[KindUser] = 100, &Section{version: 5, entries: map[string]string{}}
	got := m.ReplayCatalog(slices.Values([]Change{put(2, "old"), put(5, "a"), put(5, "conflict"), RemoveNode{}, put(9, "b")}))
	if entries := got.Catalog[KindUser].Entries(); !maps.Equal(entries, map[string]string{"a": "", "b": ""}) {
		t.Errorf("got %q", entries)
	}
	if m.ReplayCatalog(slices.Values([]Change{put(2, "old"), put(9, "after a gap")})) != m {
		t.Error("an update of another version was applied")
	}
}
