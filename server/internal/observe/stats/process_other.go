//go:build !linux

package stats

// memory returns zeros: it is implemented only for Linux.
func memory() (resident, machine int64) { return 0, 0 }
