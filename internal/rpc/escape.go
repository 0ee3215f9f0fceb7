package rpc

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape makes user-supplied text safe to display, by writing bytes that are not printable UTF-8 as \xNN.
func Escape(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if unicode.IsPrint(r) && (r != utf8.RuneError || size > 1) {
			b.WriteString(text[:size])
		} else {
			for i := range size {
				fmt.Fprintf(&b, `\x%02x`, text[i])
			}
		}
		text = text[size:]
	}
	return b.String()
}
