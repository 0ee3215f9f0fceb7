package longcopy

import "unsafe"

// String is a preemptible version of string(p).
func String(p []byte) string {
	if len(p) <= chunkSize {
		return string(p)
	}
	return UnsafeString(Append(nil, p))
}

// UnsafeString converts p to a string without copying. The caller must not modify p afterwards.
func UnsafeString(p []byte) string { return unsafe.String(unsafe.SliceData(p), len(p)) }

// UnsafeBytes returns the bytes of s without copying. The caller must not modify them.
func UnsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// Repeat is a preemptible version of strings.Repeat. n must be at least 1.
func Repeat(s string, n int) string {
	size := len(s) * n
	all := Append(Alloc(size), UnsafeBytes(s))
	for len(all) < size {
		all = Append(all, all[:min(len(all), size-len(all))])
	}
	return UnsafeString(all)
}
