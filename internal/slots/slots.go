// Package slots provides sets, ranges and tables of hash slots. Hashing keys and placing slots belong to package ring.
package slots

import (
	"encoding/binary"
	"iter"
	"math/bits"
)

// Set is a set of slots, one bit each. The zero value is empty.
type Set [Count / 64]uint64

// Add puts slot into the set.
func (s *Set) Add(slot uint16) { s[slot/64] |= 1 << (slot % 64) }

// Remove takes slot out of the set.
func (s *Set) Remove(slot uint16) { s[slot/64] &^= 1 << (slot % 64) }

// Set adds slot if in is true, and removes it otherwise.
func (s *Set) Set(slot uint16, in bool) {
	if in {
		s.Add(slot)
	} else {
		s.Remove(slot)
	}
}

// Empty reports whether no slot is in the set.
func (s *Set) Empty() bool { return *s == Set{} }

// Has reports whether slot is in the set. A nil set is empty.
func (s *Set) Has(slot uint16) bool { return s != nil && s[slot/64]>>(slot%64)&1 == 1 }

// Len returns the number of slots in the set.
func (s *Set) Len() int {
	n := 0
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// AddAll puts the slots of other into the set.
func (s *Set) AddAll(other *Set) {
	for i := range s {
		s[i] |= other[i]
	}
}

// All iterates over the slots in ascending order.
func (s *Set) All() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(uint16(i*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// Bytes is the encoded size of a Set.
const Bytes = Count / 8

// Append appends the encoded set to b: slot n is bit n%8 of byte n/8.
func (s *Set) Append(b []byte) []byte {
	for _, word := range s {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return b
}

// Parse decodes a set from the start of b and returns the rest. ok is false if b is too short.
func (s *Set) Parse(b []byte) (rest []byte, ok bool) {
	if len(b) < Bytes {
		return b, false
	}
	for i := range s {
		s[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return b[Bytes:], true
}
