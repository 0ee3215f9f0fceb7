package journal

import (
	"errors"
	"io/fs"
	"slices"
)

// Exists reports whether dir has a journal, even a damaged one. Garbage and journals that were set aside do not count.
func Exists(dir FS) (bool, error) {
	names, err := dir.List()
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	hasSegments := slices.ContainsFunc(names, isSegment) && !slices.Contains(names, garbageMarker)
	return hasSegments || slices.Contains(names, manifestName), err
}

// Displace sets the journal in dir aside, and leaves none there. It must precede [Open].
func Displace(dir FS) (path string, err error) {
	f := files{dir: dir, preserve: Displaced, onSetAside: func(to string, _ Reason) { path = to }}
	if err := f.setAside(); err != nil {
		return "", err
	}
	return path, f.remove()
}
