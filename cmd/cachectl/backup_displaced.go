package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
)

// Displaced backups.
//
// Without --strict, an empty or far smaller backup takes the given name, and the older file stays as
// FILE.displaced.TIME. One such name would not do: a cluster that is emptied, gets a few keys and is emptied again
// would replace the good backup by the one with those few keys.

const (
	displacedSuffix = ".displaced"
	maxDisplaced    = 3
)

// displace gives the file at path the name of a displaced backup, and returns that name.
func displace(path string) (string, error) {
	return addGeneration(path, path+displacedSuffix, func(from, to string) error {
		if os.Link(from, to) == nil {
			return nil
		}
		return os.Rename(from, to) // a copy would need disk space, and the right to read the file
	})
}

// pruneDisplaced leaves maxDisplaced displaced backups of path, and warns of each that it deletes.
func pruneDisplaced(path string, warn func(error)) error {
	all, err := listGenerations(path + displacedSuffix)
	for err == nil && len(all) > maxDisplaced {
		i := leastValuable(all)
		if err = os.Remove(all[i].path); err == nil {
			warn(fmt.Errorf("deleted %s (%s), because only %d displaced backups are kept", all[i].path, bytesText(all[i].Size()), maxDisplaced))
		}
		all = slices.Delete(all, i, i+1)
	}
	return err
}

// leastValuable returns the index of the oldest backup that has a newer one of at least 4/5 its size, or else of the
// smallest. It spares the newest, which is last.
func leastValuable(all []generation) int {
	older := all[:len(all)-1]
	for i, g := range older {
		if slices.ContainsFunc(all[i+1:], func(newer generation) bool { return 4*g.Size() <= 5*newer.Size() }) {
			return i
		}
	}
	smallest := slices.MinFunc(older, func(a, b generation) int { return cmp.Compare(a.Size(), b.Size()) })
	return slices.IndexFunc(older, func(g generation) bool { return g.path == smallest.path })
}
