//go:build !linux

package clustertest

func awaitStopped(int) {}
