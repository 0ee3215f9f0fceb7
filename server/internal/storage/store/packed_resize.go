package store

import "github.com/ringcache/ringcache/internal/listpack"

// packedSpareDivisor gives a growing packed collection 1/64 of extra capacity, on top of what its size class adds.
const packedSpareDivisor = 64

var emptyPacked = [...]byte{listpack.FrameSize, 0, 0, 0, 0, 0, listpack.Terminator}

// batch describes what a command is about to add to a missing key. The new collection then starts in its final form
// and block, instead of moving for each member. The zero value means unknown.
type batch struct {
	members int
	bytes   int // approximate size as a listpack
}

// batchOf returns the batch of a command whose members each have perMember of the arguments.
func batchOf(args [][]byte, perMember int) batch {
	b := batch{members: len(args) / perMember, bytes: listpack.FrameSize}
	for _, text := range args {
		b.bytes += packedSize(text)
	}
	return b
}

// staysPacked is the function of that name for a new collection whose first member alone takes that many bytes.
func (b batch) staysPacked(maxEntries, first int) bool {
	return staysPacked(max(b.members, 1), maxEntries, max(b.bytes, first))
}

// createPacked creates the missing key r with n bytes for in-place editing. They begin with an empty listpack, and the
// rest is uninitialized. The block has capacity for the batch, unless that is too large for a pool.
func (ks *Keyspace) createPacked(r Ref, t Type, enc Encoding, n int, b batch, now int64) Item {
	v := value{layout: layoutOf(len(r.Key()), n, 0, flagKind), bytes: emptyPacked[:], kind: packedKind(t, enc)}
	if b.bytes > n {
		if all := layoutOf(len(r.Key()), b.bytes, 0, flagKind); all.external == 0 {
			v.size = all.size
		}
	}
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
		blockSize := classSize(it.sh.mu.pool.classAt(it.r))
		if sparse := blockSize > 2*l.size+wasteMin && n < it.e.valueLen(); sparse || l.size > blockSize {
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
		if v.size = classSize(old.sh.mu.pool.classAt(old.r)); v.size < l.size { // otherwise only the header grows
			v.size = min(l.size+l.vlen/packedSpareDivisor, maxBlock)
		}
	}
	it := ks.newEntry(old.sh, r.Key(), &v)
	ks.supersede(r, old, it)
	return it
}
