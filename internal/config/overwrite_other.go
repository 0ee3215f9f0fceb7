//go:build !linux

package config

// overwrite does nothing, because the process list may not reflect changes to os.Args on this system.
func overwrite(string) {}
