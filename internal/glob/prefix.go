package glob

import "bytes"

// Prefix returns the bytes with which every match of pattern starts, and whether every text that starts so matches.
func Prefix(pattern []byte) (prefix []byte, suffices bool) {
	n := bytes.IndexAny(pattern, `*?[\`)
	if n < 0 {
		return pattern, false
	}
	return pattern[:n], n > 0 && string(pattern[n:]) == "*"
}
