package rdbfile

import (
	"encoding/binary"
	"fmt"

	"github.com/ringcache/ringcache/internal/rdbmodule"
)

const noModules = "this module type is not supported"

// Tags of the items in module data.
const (
	moduleEOF = iota
	moduleInt
	moduleUint
	moduleFloat
	moduleDouble
	moduleString
)

// skipModuleData reads tagged items up to their end mark.
func skipModuleData(in *input) {
	for {
		switch tag := in.length(); tag {
		case moduleEOF: // also after an error
			return
		case moduleInt, moduleUint:
			in.length()
		case moduleFloat:
			in.skip(4)
		case moduleDouble:
			in.skip(8)
		case moduleString:
			in.skipString()
		default:
			in.corrupt("unknown item type %d in module data", tag)
		}
	}
}

func skipModuleValue(in *input) (empty bool) {
	skipModuleData(in)
	return false
}

// refuseOpaqueValue fails at a module value without tags, whose end cannot be found.
func refuseOpaqueValue(in *input) (empty bool) {
	in.fail(fmt.Errorf("%w: module type %s, in a format that only its module can read", ErrUnsupported, moduleName(in)))
	return false
}

// moduleName reads the ID of a module's type.
func moduleName(in *input) string { return rdbmodule.ID(in.length()).Name() }

// skipKeyMetadata reads what modules have attached to a key, and returns the names of its classes. A class has a name
// of 4 characters, and 8 bits of version and flags.
func skipKeyMetadata(in *input) (names string) {
	const maxClasses = 64 // Redis 8.8 has 7
	count := in.length()
	if count > maxClasses {
		in.corrupt("%d classes of key metadata", count)
	}
	in.repeat(count, func() {
		names += " " + unpackName(uint64(binary.LittleEndian.Uint32(in.take(4))>>8), 4, alphanumeric+"_-")
		skipModuleData(in)
	})
	return "key metadata" + names
}

const alphanumeric = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

// unpackName decodes n characters of 6 bits each.
func unpackName(bits uint64, n int, alphabet string) string {
	name := make([]byte, n)
	for i := range name {
		name[i] = alphabet[bits>>(6*(n-1-i))&63]
	}
	return string(name)
}
