package config

import "unsafe"

// overwrite replaces text, which must point into os.Args, with asterisks. On Linux, ps reads that same memory.
func overwrite(text string) {
	b := unsafe.Slice(unsafe.StringData(text), len(text))
	for i := range b {
		b[i] = '*'
	}
}
