//go:build !linux && !darwin

package node

// openFileLimit returns 0 (unlimited), because the limit is unknown on this platform.
func openFileLimit() int64 { return 0 }
