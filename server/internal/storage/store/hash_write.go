package store

import "github.com/ringcache/ringcache/internal/listpack"

// Expect prepares for setting alternating fields and values. As in Redis, one that is too long changes the encoding
// before any is set.
func (h *Hash) Expect(pairs [][]byte) {
	for _, text := range pairs {
		h.longest = max(h.longest, len(text))
	}
	if h.it.r == 0 {
		h.batch = batchOf(pairs, 2)
	}
	h.convertIfTooLong(h.longest)
}

// convertIfTooLong gives an existing hash the large encoding if a field or value of n bytes requires that.
func (h *Hash) convertIfTooLong(n int) {
	switch th := h.ks.Thresholds(); {
	case n <= th.HashValue || h.it.r == 0:
	case h.t != nil:
		h.t.small = false
	case staysPacked(h.Stored(), th.HashEntries, len(h.packed())):
		h.it.markOversized()
	default:
		h.enlarge(false)
	}
}

// Set sets a field's value and expiry (unix ms, 0 = never, or KeepExpiry), and reports whether the field is new. It
// creates the key if needed, without an expiry. field and val must not alias the hash's memory.
func (h *Hash) Set(field, val []byte, at int64) (created bool) {
	h.convertIfTooLong(max(len(field), len(val)))
	if h.it.r == 0 {
		h.create(field, val)
		created = true
	} else if h.t == nil {
		created = h.setPacked(field, val)
	}
	if h.t == nil {
		if at <= 0 {
			return created
		}
		h.enlarge(true)
	}
	hash := h.ks.hash(field)
	it := h.t.Find(hash, field)
	created = created || it.r == 0 || h.isExpired(it)
	if at == KeepExpiry {
		if at = 0; it.r != 0 {
			at = it.e.expiry()
		}
	}
	h.t.set(hash, it, field, val, at)
	h.afterChange()
	return created
}

// KeepExpiry makes Set leave a field's expiry unchanged.
const KeepExpiry = -1

// afterChange updates the encoding, memory accounting and expiry schedule of the large form.
func (h *Hash) afterChange() {
	if h.t.small && h.t.Len() > h.ks.Thresholds().HashEntries {
		h.t.small = false
	}
	h.t.syncUsage(h.r)
	h.t.schedule()
}

// ExpireField removes the field if it has expired, and emits an effect. Call it before a change that depends on whether
// the field exists, or that keeps its expiry.
func (h *Hash) ExpireField(field []byte) {
	if h.t == nil || h.t.soonest() >= h.asOf {
		return
	}
	hash := h.ks.hash(field)
	if it := h.t.Find(hash, field); it.r != 0 && h.isExpired(it) {
		h.ks.raiseHorizon(h.r.Slot, it.ExpireAt())
		h.ks.emitFieldsExpired(h.r.Slot, h.r.DB, h.it, it)
		h.t.unset(hash, it)
		h.afterChange()
	}
}

func (h *Hash) create(field, val []byte) {
	th, f, v := h.ks.Thresholds(), listpack.Encode(field), listpack.Encode(val)
	size, enc := listpack.FrameSize+f.Size()+v.Size(), EncListpack
	if max(len(field), len(val), h.longest) > th.HashValue || th.HashEntries < 1 {
		enc = EncHashtable
	}
	if enc == EncHashtable && !h.batch.staysPacked(th.HashEntries, size) {
		t := h.ks.newHashTable(h.r.Slot, false)
		t.set(h.ks.hash(field), Item{}, field, val, 0)
		h.setTable(t, 0)
		return
	}
	h.it = h.ks.createPacked(h.r, TypeHash, enc, size, h.batch, h.now)
	appendPair(h.packed()[:listpack.FrameSize], f, v)
}

// appendPair appends a field and its value in place. p must have the capacity.
func appendPair(p Packed, f, v listpack.Encoded) {
	p = p.Splice(p.End(), 0, f)
	p.Splice(p.End(), 0, v)
}

// mayGrow reports whether the small form can take that many more fields and bytes.
func (h *Hash) mayGrow(p Packed, fields, bytes int) bool {
	if h.it.isOversized() {
		return staysPacked(p.Len()/2+fields, h.ks.Thresholds().HashEntries, len(p)+bytes)
	}
	return p.Fits(bytes)
}

// setPacked implements Set for the small form, and converts the hash if it becomes too large.
func (h *Hash) setPacked(field, val []byte) (created bool) {
	p := h.packed()
	v := listpack.Encode(val)
	pos, ok := findField(p, field)
	if !ok {
		f := listpack.Encode(field)
		size := f.Size() + v.Size()
		if !h.mayGrow(p, 1, size) {
			h.enlarge(false)
			return false // the caller sets the field in the large form
		}
		h.it = h.ks.resizePacked(h.r, h.it, len(p)+size)
		appendPair(h.packed()[:len(p)], f, v)
		if h.packed().Len()/2 > h.ks.Thresholds().HashEntries {
			h.enlarge(false)
		}
		return true
	}
	pos = p.After(pos)
	old, size := int(p.After(pos)-pos), v.Size()
	switch {
	case size == old:
		v.Put(p[pos:])
	case size < old:
		p = p.Splice(pos, old, v)
		h.it = h.ks.resizePacked(h.r, h.it, len(p))
	case !h.mayGrow(p, 0, size-old):
		h.enlarge(false)
	default:
		n := len(p)
		h.it = h.ks.resizePacked(h.r, h.it, n+size-old)
		h.packed()[:n].Splice(pos, old, v)
	}
	return false
}

// enlarge converts the hash to a hashTable. With small, a listpack's encoding becomes listpackex.
func (h *Hash) enlarge(small bool) {
	t := h.ks.newHashTable(h.r.Slot, small && !h.it.isOversized())
	var f, v [maxIntLen]byte
	h.Each(func(field, val Element) {
		name, text := field.Str, val.Str
		if field.IsInt {
			name = field.Append(f[:0])
		}
		if val.IsInt {
			text = val.Append(v[:0])
		}
		t.set(h.ks.hash(name), Item{}, name, text, 0)
	})
	h.setTable(t, h.it.ExpireAt())
}

// setTable stores t under the key, with key expiry at.
func (h *Hash) setTable(t *hashTable, at int64) {
	h.setItem(h.ks.SetObject(h.r, h.it, t, at, h.now))
	t.markAccounted()
}

// Delete removes a field, and reports whether there was one. The caller deletes the key of a hash that has none left.
func (h *Hash) Delete(field []byte) bool {
	switch {
	case h.it.r == 0:
		return false
	case h.t != nil:
		h.ExpireField(field)
		hash := h.ks.hash(field)
		it := h.t.Find(hash, field)
		if it.r == 0 {
			return false
		}
		h.t.unset(hash, it)
		h.afterChange()
		return true
	}
	p := h.packed()
	pos, ok := findField(p, field)
	if ok {
		p = p.Delete(pos, 2)
		h.it = h.ks.resizePacked(h.r, h.it, len(p))
	}
	return ok
}

// SetExpiry sets the expiry of an existing field (unix ms, 0 = never).
func (h *Hash) SetExpiry(field []byte, at int64) {
	if h.t == nil {
		if at == 0 {
			return
		}
		h.enlarge(true)
	}
	hash := h.ks.hash(field)
	if it := h.t.Find(hash, field); it.r != 0 {
		h.t.expire(hash, it, at)
		h.afterChange()
	}
}

// HashForm selects the encoding of a restored hash.
type HashForm uint8

// Values of HashForm.
const (
	HashBySize  HashForm = iota // chosen by the thresholds
	HashSmallEx                 // a hashTable that is reported as listpackex
	HashLarge
)

// HashField is one field of a hash that is built in bulk.
type HashField struct {
	Name, Value []byte
	At          int64 // its expiry in unix ms; 0 = none
}

// CreateHash creates key r, which must not exist, with expiry at. There must be at least one field, and no duplicates.
func (ks *Keyspace) CreateHash(r Ref, it Item, fields []HashField, form HashForm, at, now int64) Item {
	h := ks.Hash(r, it, now, true)
	th := ks.Thresholds()
	bytes, longest, volatile := measureFields(fields)
	enc := EncHashtable
	switch small := form == HashBySize && len(fields) <= th.HashEntries && longest <= th.HashValue && bytes < listpack.MaxSize; {
	case form == HashSmallEx, small && volatile:
		enc = EncListpackEx
	case small:
		enc = EncListpack
	}
	if enc == EncListpack || enc == EncHashtable && !volatile && staysPacked(len(fields), th.HashEntries, bytes) {
		p := listpack.New(make([]byte, 0, bytes))
		for i := range fields {
			p = p.Append(fields[i].Name).Append(fields[i].Value)
		}
		return ks.SetPacked(r, it, TypeHash, enc, p, at, now)
	}
	t := ks.newHashTable(r.Slot, enc == EncListpackEx)
	t.reserve(len(fields))
	for i := range fields {
		f := &fields[i]
		t.set(ks.hash(f.Name), Item{}, f.Name, f.Value, f.At)
	}
	h.setTable(t, at)
	return h.it
}

// measureFields returns the fields' size as a listpack, the longest name or value, and whether any has an expiry.
func measureFields(fields []HashField) (bytes, longest int, volatile bool) {
	bytes = listpack.FrameSize
	for i := range fields {
		f := &fields[i]
		bytes += packedSize(f.Name) + packedSize(f.Value)
		longest, volatile = max(longest, len(f.Name), len(f.Value)), volatile || f.At != 0
	}
	return bytes, longest, volatile
}
