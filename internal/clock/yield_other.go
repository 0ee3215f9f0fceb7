//go:build !linux

package clock

func yieldCPU() {}
