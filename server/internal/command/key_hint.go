package command

import "unsafe"

// KeyHint carries a key's slot and hash from prefetching to execution, so that they are computed once. It identifies
// the key by its address, and is therefore valid only while the request that contains the key is being dispatched.
type KeyHint struct {
	addr   uintptr
	size   int
	Hash   uint64
	Slot   uint16
	Hashed bool // Hash is set
}

// Set makes h describe key, without a hash.
func (h *KeyHint) Set(key []byte, slot uint16) {
	h.addr, h.size, h.Slot, h.Hashed = uintptr(unsafe.Pointer(unsafe.SliceData(key))), len(key), slot, false
}

// Describes reports whether h was set to this very slice. h may be nil.
func (h *KeyHint) Describes(key []byte) bool {
	return h != nil && h.addr == uintptr(unsafe.Pointer(unsafe.SliceData(key))) && h.size == len(key)
}
