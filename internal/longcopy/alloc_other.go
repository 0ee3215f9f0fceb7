//go:build !linux

package longcopy

// hugePages does nothing where a process cannot ask for huge pages.
func hugePages([]byte) {}

// dropPages leaves b to the garbage collector.
func dropPages([]byte) {}
