//go:build !linux

package store

// smallPages does nothing: other systems do not use huge pages unasked.
func smallPages([]byte) {}

func hugePages([]byte, int) {}

// populate is of use on Linux.
func populate([]byte) {}
