//go:build !linux

package store

// smallPages does nothing: other systems do not use huge pages unasked.
func (*system) smallPages([]byte) {}

func (*system) hugePages([]byte, int) {}

// populate is of use on Linux.
func (*system) populate([]byte) {}
