//go:build !linux

package stats

// memory is not known on this system.
func memory() (resident, machine int64) { return 0, 0 }
