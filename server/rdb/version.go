package rdb

import "fmt"

// This file is the one rule for which data is read. A new version adds codes, that is types and opcodes, and never
// changes existing ones. So data of any version is read as far as its codes are known. The version only says what a
// code means: Redis and Valkey assign the codes from 22 to 243 independently, and so do other servers in old versions.

// lastVersion is the highest that a Valkey file can state. A footer with a higher one is not a footer.
const lastVersion = 999

// Opcodes that depend on the version.
const (
	OpcodeNoEvict      Type = 241 // BLESS protects the next key from eviction; Redis 8.12
	OpcodeHashTemplate Type = 242 // an ID, a count, then field names; Redis 8.10
)

// IsValkey reports whether a version has Valkey's codes. Redis has the versions below [ValkeyVersion].
func IsValkey(version uint16) bool { return version >= ValkeyVersion }

// IsNewer reports whether a version is above [MaxVersion] or [ValkeyVersion]. Older nodes refuse such payloads.
func IsNewer(version uint16) bool { return version > MaxVersion && version != ValkeyVersion }

// CheckCode returns an [*UnknownError] unless the meaning of a type or opcode in that version is known.
func CheckCode(version uint16, code Type) error {
	if since, known := firstVersion(code, IsValkey(version)); known && version >= since {
		return nil
	}
	return &UnknownError{Version: version, Code: code}
}

// firstVersion returns the version from which a code has its known meaning, or 0 if it is read in all.
func firstVersion(code Type, valkey bool) (since uint16, known bool) {
	const unassigned, flashLRU, vendorOpcode = 8, 107, 243
	switch {
	case code <= TypeValkeyHash:
		return 0, code != unassigned
	case code >= vendorOpcode:
		return 0, true
	case valkey:
		return 81, code == TypeValkeyPathHash
	case code <= TypeArray, code == flashLRU:
		return 0, true
	case code <= TypeHashTemplateArrayRef, code == OpcodeHashTemplate:
		return 15, true
	case code == TypeBitmap, code == OpcodeNoEvict: // in version 15, some builds give type 33 to a rate limiter
		return 16, true
	}
	return 17, code == TypeSetListpackEx || code == TypeSetMetadata
}

// UnknownError is a type or opcode that cannot be read, nor skipped. It wraps [ErrFormat].
type UnknownError struct {
	Version uint16
	Code    Type
}

// Error names the code and the version.
func (e *UnknownError) Error() string {
	return fmt.Sprintf("unknown value type or opcode %d in RDB version %d", e.Code, e.Version)
}

// Unwrap returns [ErrFormat].
func (e *UnknownError) Unwrap() error { return ErrFormat }
