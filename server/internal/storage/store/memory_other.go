//go:build !linux

package store

// smallPages does nothing: other systems do not use huge pages by default.
func (*system) smallPages([]byte) {}

func (*system) hugePages([]byte, int) {}

func (*system) populate([]byte) {}
