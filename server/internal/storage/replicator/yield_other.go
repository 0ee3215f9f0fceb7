//go:build !linux

package replicator

func yieldCPU() {}
