package main

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// listedKey holds the fields that the rows of the hotkeys and bigkeys views share.
type listedKey struct {
	Key    string `json:"key"`        // unprintable bytes are escaped as \xNN
	Raw    []byte `json:"key_base64"` // set if Key is ambiguous, except by nodes older than 0.3.0
	Cut    bool   `json:"cut"`
	Length int64  `json:"length"`
	Slot   int    `json:"slot"`
	DB     int    `json:"db"`
	Node   string `json:"node"`
}

// name returns the key's own bytes.
func (k *listedKey) name() string {
	if k.Raw != nil {
		return string(k.Raw)
	}
	return unescapeKey(k.Key)
}

var hexEscape = regexp.MustCompile(`\\x[0-9a-f]{2}`)

// escapeKey encodes a key for the query of a view.
func escapeKey(key string) string { return escapeHex(strings.ReplaceAll(key, `\`, `\x5c`)) }

func unescapeKey(text string) string {
	return hexEscape.ReplaceAllStringFunc(text, func(escape string) string {
		b, _ := strconv.Unquote(`"` + escape + `"`) // the pattern admits only valid escapes
		return b
	})
}

// keyText shows a key as one word that is safe for a terminal. Keys with other characters are quoted as in Go.
func keyText(key string) string {
	needsQuote := func(r rune) bool { return r == utf8.RuneError || r == '"' || unicode.IsSpace(r) || !unicode.IsPrint(r) }
	if key == "" || strings.ContainsFunc(key, needsQuote) {
		return strings.ReplaceAll(strconv.Quote(key), " ", `\x20`)
	}
	return key
}

// ellipsis marks a text that a node has truncated.
func ellipsis(text string, cut bool) string {
	if cut {
		return text + "..."
	}
	return text
}
