package store

// packedSpareDivisor gives a growing packed collection 1/64 of extra capacity, on top of what its size class adds.
const packedSpareDivisor = 64

var emptyPacked = [...]byte{packedFrame, 0, 0, 0, 0, 0, packedEnd}

// createPacked creates the missing key r with n bytes for in-place editing. They begin with an empty listpack, and the
// rest is uninitialized.
func (ks *Keyspace) createPacked(r Ref, t Type, enc Encoding, n int, now int64) Item {
	v := value{layout: layoutOf(len(r.Key()), n, 0, flagKind), bytes: emptyPacked[:], kind: packedKind(t, enc)}
	return ks.create(r, &v, now)
}

// resizePacked resizes a packed collection to n bytes for in-place editing. Added bytes are uninitialized.
func (ks *Keyspace) resizePacked(r Ref, it Item, n int) Item {
	f := it.e.flags()
	l := layoutOf(len(r.Key()), n, 0, f&(flagExpiry|flagKind))
	switch {
	case f != l.flags:
		return ks.movePacked(r, it, l)
	case l.flags&formMask == formLarge:
		_, _, class := it.e.large()
		if l.external > 1<<class || ks.maps.largeClass(l.external) < class-1 {
			return ks.movePacked(r, it, l)
		}
		ks.setLen(r, it, &l)
	default:
		if blockSize := classSize(it.sh.mu.pool.classAt(it.r)); l.size > blockSize || blockSize > 2*l.size+wasteMin {
			return ks.movePacked(r, it, l)
		}
		l.putLen(it.e, lengthAt(f))
	}
	return it
}

// movePacked gives a packed collection a new block.
func (ks *Keyspace) movePacked(r Ref, old Item, l layout) Item {
	val := old.e.stored()
	v := value{layout: l, bytes: val[:min(len(val), l.vlen)], kind: kindOf(old.e.kind()), at: old.e.expiry()}
	if l.vlen > len(val) && l.flags&formMask != formLarge {
		v.size = min(l.size+l.vlen/packedSpareDivisor, maxBlock)
	}
	it := ks.newEntry(old.sh, r.Key(), &v)
	ks.supersede(r, old, it)
	return it
}
