//go:build amd64 || arm64

// Package prefetch exposes the CPU's prefetch instruction, so that the latencies of several cache misses can overlap.
package prefetch

import "unsafe"

// Line prefetches the cache line at p without waiting for it. An invalid address is ignored.
//
//go:noescape
func Line(p unsafe.Pointer)
