// Package rdbfile reads the RDB files of Redis and Valkey as a stream of entries, as far as it knows their types.
//
// It decodes no values but hashes with templates. It finds where each one ends, and wraps its bytes as a payload for
// RESTORE, which validates the contents. No payload has a version for which [rdb.IsNewer] holds. The input is
// untrusted: memory grows with the bytes that have arrived, never with a declared length. A file's checksum is at its
// end, so entries are yielded before it is verified.
package rdbfile

import (
	"errors"
	"fmt"
)

// Kind says what an [Entry] holds.
type Kind uint8

// The kinds of entries.
const (
	Key         Kind = iota // a key with its Payload
	Function                // a function library: Value is its source, for FUNCTION LOAD
	Aux                     // a property of the file, such as "redis-ver" or "lua": Key is its name
	Unsupported             // a key that cannot be restored, for the given Reason
	Empty                   // a key whose collection has no elements; Redis drops these when it loads a file
	ModuleAux               // module data that is not a value, such as an index definition: Type names its owner
	Orphaned                // a key in a slot that its server does not serve, if the caller knows the slots
)

// Entry is one record of a file. The entry and its slices are valid until the next call of [Reader.Next].
type Entry struct {
	Kind     Kind
	Offset   int64 // where the record starts, in bytes
	DB       int
	Key      []byte
	Value    []byte
	Type     string // as TYPE replies: "hash", "array", or the name of a module's type
	Reason   string
	ExpireAt int64 // in Unix milliseconds, or 0 for none; may be in the past
	Idle     int64 // LRU idle time in seconds, or -1
	Freq     int64 // LFU counter, or -1
	Payload  Payload
	SpoolErr error // why a large key has no Payload, which matters only if the key is wanted
	Elements int64 // of a collection; 0 if they are inside listpacks or the like
	Size     int64 // of the value's strings and listpacks after decompression, in bytes
	Untimed  bool  // Payload was built from commands, so a stream's times are inexact
}

// Causes of an [Error], other than errors of the underlying reader.
var (
	ErrNotRDB      = errors.New("not an RDB file")
	ErrVersion     = errors.New("unsupported RDB version")
	ErrTruncated   = errors.New("truncated RDB data")
	ErrCorrupt     = errors.New("corrupt RDB data")
	ErrChecksum    = errors.New("wrong RDB checksum")
	ErrUnsupported = errors.New("unsupported RDB data")
	ErrTrailing    = errors.New("data follows the end of the RDB")
)

// Error says where and why reading stopped.
type Error struct {
	Offset int64  // bytes read up to the failure
	Key    []byte // the key whose value was being read, or nil
	Err    error
}

// maxQuotedKey is how much of a key an error message shows, in bytes.
const maxQuotedKey = 200

// Error names the offset, the key if there is one, and the cause.
func (e *Error) Error() string {
	switch {
	case e.Key == nil:
		return fmt.Sprintf("offset %d: %v", e.Offset, e.Err)
	case len(e.Key) > maxQuotedKey:
		return fmt.Sprintf("offset %d, key %q...: %v", e.Offset, e.Key[:maxQuotedKey], e.Err)
	default:
		return fmt.Sprintf("offset %d, key %q: %v", e.Offset, e.Key, e.Err)
	}
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }
