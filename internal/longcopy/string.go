package longcopy

import "unsafe"

// String is a preemptible version of string(p).
func Text(p []byte) string {
	if len(p) <= pieceSize {
		return string(p)
	}
	return Given(Append(nil, p))
}

// UnsafeString converts p to a string without copying. The caller must not modify p afterwards.
func Given(p []byte) string { return unsafe.String(unsafe.SliceData(p), len(p)) }

// UnsafeBytes returns the bytes of s without copying. The caller must not modify them.
func View(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// Repeat is a preemptible version of strings.Repeat. n must be at least 1.
func Repeat(s string, n int) string {
	size := len(s) * n
	all := Append(Room(size), View(s))
	for len(all) < size {
		all = Append(all, all[:min(len(all), size-len(all))])
	}
	return Given(all)
}
