//go:build !linux && !darwin

package node

// openFiles is unknown here: any number.
func openFiles() int64 { return 0 }
