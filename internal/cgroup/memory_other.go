//go:build !linux && !darwin

package cgroup

// physicalMemory returns 0, for unknown.
func physicalMemory() int64 { return 0 }
