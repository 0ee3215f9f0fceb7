package journal_test

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

func TestUnsupersededJournalIsSetAside(t *testing.T) {
	whole, _ := sample(t)
	for name, test := range map[string]struct {
		why       journal.Reason
		missing   string
		node      string
		newMember bool
	}{
		"no manifest":     {why: journal.Damaged, missing: manifest, node: "node"},
		"missing segment": {why: journal.Damaged, missing: segmentName(2), node: "node"},
		"another node":    {why: journal.Foreign, node: "another"},
		"another cluster": {why: journal.Foreign, node: "node", newMember: true},
		"bypassed":        {why: journal.Bypassed, node: "node"},
	} {
		t.Run(name, func(t *testing.T) {
			files := maps.Clone(whole)
			delete(files, test.missing)
			for _, replace := range []func(*counter) error{
				func(c *counter) error { return c.snapshot(func() {}) },
				func(c *counter) error { return c.TurnOff(t.Context()) },
			} {
				disk := diskWith(files)
				opt := options(disk)
				opt.Node, opt.NewMember = test.node, test.newMember
				c := open(t, opt, journal.Always)
				if _, _ = c.load(); (c.Stored() == nil) != (test.why == journal.Foreign) {
					t.Errorf("found %+v", c.Stored())
				}
				if test.why == journal.Bypassed {
					c.Preserve(test.why)
				}
				before := disk.Files()
				disk.SetFull(true)
				_ = replace(c)
				disk.SetFull(false)
				if err := errors.Join(replace(c), c.close()); err != nil || disk.Files()[segmentName(1)] != nil {
					t.Errorf("the journal is not replaced: %v", err)
				}
				if aside := disk.Aside(test.why); !maps.EqualFunc(aside, before, bytes.Equal) {
					t.Errorf("%d of %d files are set aside", len(aside), len(before))
				}
			}
		})
	}
}

// salvaged returns the number of records that Salvage finds.
func salvaged(t *testing.T, dir journal.FS) (records uint64, damage error) {
	t.Helper()
	damage, err := journal.Salvage(dir, func(p []byte) error { records += uint64(len(p) / recordBytes); return nil })
	if err != nil {
		t.Fatal(err)
	}
	return records, damage
}

// In a real directory, repeated starts set a journal aside once, and it outlasts the journal that replaces it.
func TestSetAsideInDirectory(t *testing.T) {
	files, increments := sample(t)
	dir := journal.Dir(t.TempDir())
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(string(dir), name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	opt := options(diskWith(nil))
	opt.FS, opt.Node = dir, "another"
	_ = open(t, opt, journal.Always).close()
	c := open(t, opt, journal.Always)
	if err := errors.Join(c.snapshot(func() {}), c.TurnOff(t.Context()), c.close()); err != nil {
		t.Fatal(err)
	}
	paths, size := dir.ListAside()
	if names, _ := dir.List(); len(names) != 1 || len(paths) != 1 || size == 0 {
		t.Fatalf("of %q, %q are set aside, with %d bytes", names, paths, size)
	}
	if n, damage := salvaged(t, journal.Dir(paths[0])); n != 1+increments || damage != nil {
		t.Errorf("found %d records: %v", n, damage)
	}
}

func TestSalvageSkipsDamage(t *testing.T) {
	files, increments := sample(t)
	for at := 0; at < len(files[segmentName(2)]); at += 7 {
		disk := diskWith(files)
		disk.FlipBit(segmentName(2), at)
		if n, damage := salvaged(t, disk.Mount()); n != increments || !errors.Is(damage, journal.ErrDamaged) {
			t.Fatalf("with a flipped bit at %d, found %d of %d records: %v", at, n, 1+increments, damage)
		}
	}
	delete(files, manifest)
	if n, damage := salvaged(t, diskWith(files).Mount()); n != 1+increments || !errors.Is(damage, journal.ErrDamaged) {
		t.Errorf("without a manifest, found %d of %d records: %v", n, 1+increments, damage)
	}
}
