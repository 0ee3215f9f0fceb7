//go:build !linux

package stats

// residentBytes returns 0: it is implemented only for Linux.
func residentBytes() int64 { return 0 }
