package store

import (
	"encoding/binary"
	"math"
	"strconv"
	"unsafe"
)

// An entry is a key with its value, in one block of its shard's pool. Sizes are in bytes:
//
//	| flags 1 | access 3 | key len 1/4 | value len 0/1/2 | kind 0/1 | expiry 0/8 | large 0/16 | key | value |
//
// The flags say which fields are present, and the form of the value:
//
//	short, medium   inline bytes, with a length of one or two bytes
//	large           in a large block: the 16 bytes hold its address, the value's length and the block's class
//	int8 .. int64   a string that is a canonical decimal integer, or an Object's handle (see object.go)
//
// Non-strings have a kind (type and encoding), as does an integer under a very long key, which is stored as digits, and
// a compressed string (see compress.go). A key that does not fit in the entry precedes the value in the large block.
// Numbers are little-endian. For the access field, see access.go.
//
// A 17-byte key with a 32-byte value takes 4+1+1+17+32 = 55 bytes, in a block of 56.
type entry struct{ p unsafe.Pointer }

// Value forms and flags, which share one byte. Form 0 is invalid, so zeroed or poisoned memory is never a valid entry.
const (
	formShort  = 1
	formMedium = 2
	formLarge  = 3
	formInt8   = 4 // forms 5, 6 and 7 are int16, int32 and int64
	formInt64  = 7
	formMask   = 7

	flagExpiry      = 1 << 3
	flagLongKey     = 1 << 4 // the key's length has 4 bytes
	flagExternalKey = 1 << 5 // the key is in the large block
	flagKind        = 1 << 6
	flagRaw         = 1 << 7 // the string has Redis's raw encoding, whatever its length
)

const (
	maxShort  = math.MaxUint8  // maximum value length in formShort
	maxMedium = math.MaxUint16 // maximum value length in formMedium; maxBlock is the tighter limit

	expirySize = 8
	descSize   = 16 // bytes of a large block's descriptor
)

// keyStart maps an entry's flags to the offset of its key.
var keyStart = func() (t [256]uint8) {
	for f := range t {
		n := 4 + 1
		if f&flagLongKey != 0 {
			n += 3
		}
		switch f & formMask {
		case formShort:
			n++
		case formMedium:
			n += 2
		case formLarge:
			n += descSize
		}
		if f&flagKind != 0 {
			n++
		}
		if f&flagExpiry != 0 {
			n += expirySize
		}
		t[f] = uint8(n)
	}
	return t
}()

func (e entry) flags() uint8 { return *(*uint8)(e.p) }

func (e entry) u8(at uintptr) uint8 { return *(*uint8)(unsafe.Add(e.p, at)) }

func (e entry) u32(at uintptr) uint32 {
	return binary.LittleEndian.Uint32((*[4]byte)(unsafe.Add(e.p, at))[:])
}

func (e entry) u64(at uintptr) uint64 {
	return binary.LittleEndian.Uint64((*[8]byte)(unsafe.Add(e.p, at))[:])
}

func (e entry) putU32(at uintptr, v uint32) {
	binary.LittleEndian.PutUint32((*[4]byte)(unsafe.Add(e.p, at))[:], v)
}

func (e entry) putU64(at uintptr, v uint64) {
	binary.LittleEndian.PutUint64((*[8]byte)(unsafe.Add(e.p, at))[:], v)
}

func (e entry) access() uint32 { return e.u32(0) >> 8 }

func (e entry) setAccess(a uint32) { e.putU32(0, uint32(e.flags())|a<<8) }

func (e entry) keyLen() int {
	if e.flags()&flagLongKey != 0 {
		return int(e.u32(4))
	}
	return int(e.u8(4))
}

func (e entry) key() []byte {
	f := e.flags()
	if f&formMask == 0 {
		panicFreed()
	}
	n := e.keyLen()
	if f&flagExternalKey != 0 {
		p, _, _ := e.large()
		return bytesAt(p, n)
	}
	return bytesAt(unsafe.Add(e.p, keyStart[f]), n)
}

func panicFreed() { panic("store: an entry is used after it was freed") }

// lengthAt returns the offset of the value's length, which the kind follows.
func lengthAt(f uint8) uintptr {
	if f&flagLongKey != 0 {
		return 8
	}
	return 5
}

// valueLen returns the stored length of the value, excluding an external key. For an integer it is the width.
func (e entry) valueLen() int {
	f := e.flags()
	switch form := f & formMask; form {
	case formShort:
		return int(e.u8(lengthAt(f)))
	case formMedium:
		at := lengthAt(f)
		return int(e.u8(at)) | int(e.u8(at+1))<<8
	case formLarge:
		_, n, _ := e.large()
		return n
	case 0:
		panicFreed()
		return 0
	default:
		return 1 << (form - formInt8)
	}
}

// stored returns the value's raw bytes, without converting an integer to decimal.
func (e entry) stored() []byte {
	f := e.flags()
	n := e.valueLen()
	if f&formMask != formLarge {
		at := uintptr(keyStart[f]) + uintptr(e.keyLen())
		return bytesAt(unsafe.Add(e.p, at), n)
	}
	p, _, _ := e.large()
	if f&flagExternalKey != 0 {
		p = unsafe.Add(p, e.keyLen())
	}
	return bytesAt(p, n)
}

// isInt reports whether the value is an integer or a handle.
func (e entry) isInt() bool { return e.flags()&formMask >= formInt8 }

func (e entry) int() int64 {
	f := e.flags()
	at := uintptr(keyStart[f]) + uintptr(e.keyLen())
	switch f & formMask {
	case formInt8:
		return int64(int8(e.u8(at)))
	case formInt8 + 1:
		return int64(int16(uint16(e.u8(at)) | uint16(e.u8(at+1))<<8))
	case formInt8 + 2:
		return int64(int32(e.u32(at)))
	default:
		return int64(e.u64(at))
	}
}

func (e entry) putInt(n int64) {
	f := e.flags()
	at := uintptr(keyStart[f]) + uintptr(e.keyLen())
	switch f & formMask {
	case formInt8:
		*(*uint8)(unsafe.Add(e.p, at)) = uint8(n)
	case formInt8 + 1:
		*(*uint8)(unsafe.Add(e.p, at)) = uint8(n)
		*(*uint8)(unsafe.Add(e.p, at+1)) = uint8(n >> 8)
	case formInt8 + 2:
		e.putU32(at, uint32(n))
	default:
		e.putU64(at, uint64(n))
	}
}

// intForm returns the narrowest form that holds n.
func intForm(n int64) uint8 {
	switch {
	case int64(int8(n)) == n:
		return formInt8
	case int64(int16(n)) == n:
		return formInt8 + 1
	case int64(int32(n)) == n:
		return formInt8 + 2
	default:
		return formInt64
	}
}

func decimalLen(n int64) int {
	var b [20]byte
	return len(strconv.AppendInt(b[:0], n, 10))
}

func (e entry) kind() (Type, Encoding) {
	f := e.flags()
	if f&flagKind == 0 {
		return TypeString, e.stringEncoding()
	}
	k := e.u8(kindAt(f))
	return Type(k >> 4), Encoding(k & 15)
}

// setKind replaces the kind. The entry must have one.
func (e entry) setKind(k uint8) { *(*uint8)(unsafe.Add(e.p, kindAt(e.flags()))) = k }

func kindAt(f uint8) uintptr {
	at := lengthAt(f)
	switch f & formMask {
	case formShort:
		at++
	case formMedium:
		at += 2
	}
	return at
}

func (e entry) stringEncoding() Encoding {
	switch f := e.flags(); {
	case f&formMask >= formInt8:
		return EncInt
	case f&flagRaw != 0 || e.valueLen() > EmbstrMax:
		return EncRaw
	default:
		return EncEmbstr
	}
}

// expiry returns the expiry in unix ms, or 0 for none.
func (e entry) expiry() int64 {
	f := e.flags()
	if f&flagExpiry == 0 {
		return 0
	}
	return int64(e.u64(expiryAt(f)))
}

func expiryAt(f uint8) uintptr {
	at := uintptr(keyStart[f]) - expirySize
	if f&formMask == formLarge {
		at -= descSize
	}
	return at
}

// putExpiry sets the expiry. The entry must have an expiry field.
func (e entry) putExpiry(at int64) { e.putU64(expiryAt(e.flags()), uint64(at)) }

// large returns the address of the entry's large block, the length of the value in it, and the block's class.
func (e entry) large() (p unsafe.Pointer, n, class int) {
	at := uintptr(keyStart[e.flags()]) - descSize
	addr, w := e.u64(at), e.u64(at+8)
	// The address is outside the Go heap, so the garbage collector need not see it.
	return *(*unsafe.Pointer)(unsafe.Pointer(&addr)), int(w >> 8), int(w & 0xFF)
}

func (e entry) putLarge(p unsafe.Pointer, n, class int) {
	at := uintptr(keyStart[e.flags()]) - descSize
	e.putU64(at, uint64(uintptr(p)))
	e.putU64(at+8, uint64(n)<<8|uint64(class))
}

// layout describes an entry's form and size.
type layout struct {
	flags    uint8
	klen     int
	vlen     int // stored length of the value; for an integer, its width
	size     int // bytes of the entry itself
	external int // bytes in a large block: the value, and an external key
}

// layoutOf computes a layout. form is an integer form, or 0 for vlen bytes. flags may be flagExpiry, flagKind, flagRaw.
func layoutOf(klen, vlen int, form, flags uint8) layout {
	l := layout{klen: klen, vlen: vlen}
	if klen > math.MaxUint8 {
		flags |= flagLongKey
	}
	switch {
	case form != 0:
		l.vlen = 1 << (form - formInt8)
	case vlen <= maxShort:
		form = formShort
	default:
		form = formMedium
	}
	l.flags = flags | form
	l.size = int(keyStart[l.flags]) + klen + l.vlen
	if l.size <= maxBlock {
		return l
	}
	if form >= formInt8 { // with such a long key, callers must pass an integer or handle as bytes
		panic("store: a number with a key beyond a block")
	}
	l.flags = flags | formLarge
	l.size, l.external = int(keyStart[l.flags])+klen, vlen
	if l.size > maxBlock {
		l.flags |= flagExternalKey
		l.size, l.external = int(keyStart[l.flags]), klen+vlen
	}
	return l
}

// write fills a new entry, except for the access field and for a large or integer value.
func (l *layout) write(e entry, key, val []byte, kind uint8, at int64) {
	*(*uint8)(e.p) = l.flags
	next := uintptr(5)
	if l.flags&flagLongKey != 0 {
		e.putU32(4, uint32(l.klen))
		next = 8
	} else {
		*(*uint8)(unsafe.Add(e.p, 4)) = uint8(l.klen)
	}
	l.putLen(e, next)
	if l.flags&flagKind != 0 {
		*(*uint8)(unsafe.Add(e.p, next+l.lenSize())) = kind
	}
	if l.flags&flagExpiry != 0 {
		e.putExpiry(at)
	}
	if l.flags&flagExternalKey == 0 {
		copy(bytesAt(unsafe.Add(e.p, keyStart[l.flags]), l.klen), key)
	}
	if form := l.flags & formMask; form == formShort || form == formMedium {
		copy(bytesAt(unsafe.Add(e.p, int(keyStart[l.flags])+l.klen), l.vlen), val)
	}
}

func (l *layout) lenSize() uintptr {
	switch l.flags & formMask {
	case formShort:
		return 1
	case formMedium:
		return 2
	default:
		return 0
	}
}

func (l *layout) putLen(e entry, at uintptr) {
	switch l.flags & formMask {
	case formShort:
		*(*uint8)(unsafe.Add(e.p, at)) = uint8(l.vlen)
	case formMedium:
		*(*uint8)(unsafe.Add(e.p, at)) = uint8(l.vlen)
		*(*uint8)(unsafe.Add(e.p, at+1)) = uint8(l.vlen >> 8)
	}
}
