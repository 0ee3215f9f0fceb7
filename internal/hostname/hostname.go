// Package hostname validates the names that nodes announce to clients.
package hostname

import (
	"errors"
	"strings"
)

// MaxLen is the maximum length of a hostname, in bytes.
const MaxLen = 255

const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-."

//nolint:staticcheck // Redis's error texts
var (
	errLength    = errors.New("Hostnames must be less than 256 characters")
	errCharacter = errors.New("Hostnames may only contain alphanumeric characters, hyphens or dots")
)

// Check applies Redis's rules, which make a name safe to embed in CLUSTER NODES. The empty name is valid.
func Check(name string) error {
	switch {
	case len(name) > MaxLen:
		return errLength
	case strings.TrimLeft(name, alphabet) != "":
		return errCharacter
	}
	return nil
}
