package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/durable"
)

// Generations.
//
// The newest backup has the name that the user gave. Before it is replaced, it gets a second name that ends in its
// time, and only afterwards are the oldest generations deleted. So a kill at any point leaves a complete backup under
// the given name, and at worst one generation too many. Numbered names would need a rename of every file.

const (
	maxKeep          = 10_000
	generationLayout = "20060102T150405Z"

	// The largest generation is kept while it is over retainFactor times the newest. A cluster that refills after a
	// loss soon passes checkShrink, long before its backups are worth as much.
	retainFactor = 2
)

// generation is an older backup.
type generation struct {
	fs.FileInfo
	path string
	time time.Time // from its name
}

// listGenerations returns the generations of path, oldest first.
func listGenerations(path string) (all []generation, err error) {
	entries, err := os.ReadDir(filepath.Dir(path))
	for _, entry := range entries {
		suffix, related := strings.CutPrefix(entry.Name(), filepath.Base(path)+".")
		at, err := time.Parse(generationLayout, suffix)
		if !related || err != nil || !entry.Type().IsRegular() {
			continue
		}
		info, err := entry.Info()
		if err != nil {
			return nil, err
		}
		all = append(all, generation{info, path + "." + suffix, at})
	}
	return all, err
}

// addGeneration gives the file at path, if there is one, the name base.TIME too, and returns that name. If link fails,
// as on file systems without hard links, it makes a copy.
func addGeneration(path, base string, link func(from, to string) error) (string, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	older, listErr := listGenerations(base)
	if err = cmp.Or(err, listErr); err != nil {
		return "", err
	}
	at := info.ModTime()
	if len(older) > 0 {
		last := older[len(older)-1]
		if os.SameFile(last.FileInfo, info) { // a killed backup got this far
			return last.path, durable.SyncDir(filepath.Dir(path))
		}
		if next := last.time.Add(time.Second); at.Before(next) { // names stay in order, whatever the clock does
			at = next
		}
	}
	name := base + "." + at.UTC().Format(generationLayout)
	if link(path, name) == nil {
		return name, durable.SyncDir(filepath.Dir(path))
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return name, writeAtomically(name, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}

// pruneGenerations leaves keep backups, including the newest, which is at path and has newestBytes.
func pruneGenerations(path string, keep int, newestBytes int64, warn func(error)) error {
	older, err := listGenerations(path)
	if err != nil || len(older) < keep {
		return err
	}
	largest := slices.MaxFunc(older, func(a, b generation) int { return cmp.Or(cmp.Compare(a.Size(), b.Size()), a.time.Compare(b.time)) })
	for _, g := range older[:len(older)-keep+1] {
		if g.path == largest.path && g.Size() > retainFactor*newestBytes {
			warn(fmt.Errorf("keeping %s beyond --keep, because it has %s and the new backup only %s; delete it if no data was lost",
				g.path, bytesText(g.Size()), bytesText(newestBytes)))
		} else if err := os.Remove(g.path); err != nil {
			return err
		}
	}
	return nil
}
