//go:build !linux

package takeover

func hasWriter(string) bool { return false }
