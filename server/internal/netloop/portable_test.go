//go:build !linux || front_portable

package netloop

const portable = true

func childMain() bool { return false }
