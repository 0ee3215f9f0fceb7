package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// schedule saves made-up backups under one name.
type schedule struct {
	t    *testing.T
	path string
	replacePolicy
}

func newSchedule(t *testing.T, keep int) *schedule {
	return &schedule{t, filepath.Join(t.TempDir(), "dump.rdb"), replacePolicy{keep: keep}}
}

func (s *schedule) run(keys int) error {
	out, err := findBackupFile(s.path, nil)
	if err != nil {
		return err
	}
	var r backupReport
	r.Keys = int64(keys)
	content := "REDIS0009" + strings.Repeat(rdbString("k", strings.Repeat("v", 60)), keys) + rdbEnd
	return s.save(&env{ctx: s.t.Context(), stderr: io.Discard}, out, strings.NewReader(content), &r)
}

func (s *schedule) accepts(keys ...int) {
	s.t.Helper()
	for _, n := range keys {
		if err := s.run(n); err != nil {
			s.t.Fatalf("%d keys: %v", n, err)
		}
	}
}

func (s *schedule) refuses(keys ...int) {
	s.t.Helper()
	for _, n := range keys {
		if err := s.run(n); err == nil || !strings.Contains(err.Error(), "--allow-shrink") {
			s.t.Fatalf("%d keys: %v", n, err)
		}
	}
}

// has checks the number of keys of each file in the directory, in the order of their names.
func (s *schedule) has(want ...int64) {
	s.t.Helper()
	var got []int64
	names, _ := filepath.Glob(filepath.Join(filepath.Dir(s.path), "*"))
	for _, name := range names {
		counts, _ := countFile(s.t.Context(), name)
		got = append(got, counts.Keys)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("%v have %v keys, want %v", names, got, want)
	}
}

func TestSmallBackupReplacesNothing(t *testing.T) {
	s := newSchedule(t, 0)
	s.Strict = true
	s.accepts(0, 0, 1)
	s.refuses(0)
	s.accepts(100)
	s.refuses(0, 9)
	s.has(100)
	s.AllowShrink = true
	s.accepts(0)
	s.has(0)

	s.AllowShrink, s.path = false, rdbPath(t, strings.Repeat(rdbExpired+rdbString("k", "v"), 100), rdbEnd)
	s.accepts(0)
}

func TestDisplacedBackupsStay(t *testing.T) {
	s := newSchedule(t, 0)
	s.accepts(1000, 0, 0, 1)
	s.has(1, 1000)
	s.accepts(0, 1, 0, 1, 0, 1, 0) // a few keys never displace the good backup
	s.has(0, 1000, 1, 1)
	s.accepts(600, 0, 20, 0, 20, 0) // nor do half as many
	s.has(0, 1000, 600, 20)
	s.accepts(900, 0, 1, 0, 1, 0) // a newer good backup supersedes it
	s.has(0, 900, 1, 1)
	s.accepts(100, 0, 10, 0, 1, 0)
	s.has(0, 900, 100, 1)
	s.AllowShrink = true
	s.accepts(5000, 0)
	s.has(0, 900, 100, 1)
}

func TestGenerationsOutliveALoss(t *testing.T) {
	s := newSchedule(t, 3)
	s.accepts(100, 101, 102, 103)
	s.has(103, 101, 102)
	s.refuses(0, 1, 2, 0)
	s.has(103, 101, 102, 2)
	s.accepts(20, 21, 22, 23)
	s.has(23, 103, 21, 22)
	s.accepts(90)
	s.has(90, 22, 23)
	s.keep = 1
	s.accepts(91)
	s.has(91)
}

func TestGenerationsAfterAKill(t *testing.T) {
	s := newSchedule(t, 3)
	s.accepts(10, 11)
	partial, err := writePartial(s.path, func(io.Writer) error { return nil })
	old := time.Now().Add(-2 * abandonedAfter)
	_, addErr := addGeneration(s.path, s.path, os.Link)
	err = errors.Join(err, addErr, os.Chtimes(partial, old, old), os.Link(s.path, s.path+".mine"))
	if err != nil {
		t.Fatal(err)
	}
	s.has(0, 11, 10, 11, 11)
	s.accepts(12)
	s.has(12, 10, 11, 11)
}

func TestGenerationWithoutHardLinks(t *testing.T) {
	s := newSchedule(t, 2)
	s.accepts(10)
	if _, err := addGeneration(s.path, s.path, func(_, _ string) error { return errors.ErrUnsupported }); err != nil {
		t.Fatal(err)
	}
	s.has(10, 10)
}

func TestKeepUsage(t *testing.T) {
	n := startNode(t, nil)
	for _, args := range []string{"f --keep 0", "f --keep 10001", "- --keep 2"} {
		expect(t, n, "backup "+args, "--keep", "exit 2")
	}
}
