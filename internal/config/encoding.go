package config

import (
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf16"
)

var errNoText = errors.New("not a text file: save it as UTF-8")

const byteOrderMark = "\ufeff"

// decode converts UTF-8 or UTF-16, with or without a byte-order mark, to UTF-8 with LF line endings.
func decode(b []byte) (string, error) {
	text := string(b)
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(text, "\xff\xfe"), len(b) > 1 && b[0] != 0 && b[1] == 0:
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"), len(b) > 1 && b[0] == 0 && b[1] != 0:
		order = binary.BigEndian
	}
	if order != nil {
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = order.Uint16(b[2*i:])
		}
		text = string(utf16.Decode(units))
	}
	text = strings.TrimPrefix(text, byteOrderMark)
	if strings.Contains(text, "\x00") {
		return "", errNoText
	}
	return strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n"), nil
}
