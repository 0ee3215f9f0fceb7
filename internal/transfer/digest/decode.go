package digest

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/replay"
)

// maxTextBytes is the longest text that is held as a whole. It exceeds every number and HyperLogLog.
const maxTextBytes = 64 << 10

// decoder reads a payload into a digest. After its first error, all reads return zero values.
type decoder struct {
	Digest
	in  rdb.Reader
	err error
}

// Of returns the digest of a DUMP payload. It fails if the payload is malformed, or of a type that ringcache lacks.
func Of(payload []byte) (Digest, error) {
	in, err := rdb.Open(payload, math.MaxInt)
	if err != nil {
		return Digest{}, err
	}
	d := &decoder{in: in}
	d.value(read(d, d.in.Type))
	d.require(d.in.Remaining() == 0)
	return d.Digest, d.err
}

func read[T any](d *decoder, next func() (T, error)) (v T) {
	if d.err == nil {
		v, d.err = next()
	}
	return v
}

// require fails the decoder unless a condition holds, and reports whether decoding can go on.
func (d *decoder) require(condition bool) bool {
	if d.err == nil && !condition {
		d.err = rdb.ErrFormat
	}
	return d.err == nil
}

func (d *decoder) number() uint64 { return read(d, d.in.Length) }
func (d *decoder) time() int64    { return read(d, d.in.Int64) }
func (d *decoder) hash() uint64   { return hash(d.bytes()) }

func (d *decoder) bytes() []byte {
	s := read(d, d.in.OpenString)
	return d.text(&s, uint64(s.Len()))
}

func (d *decoder) take(s *rdb.StringReader, n uint64) []byte {
	return read(d, func() ([]byte, error) { return s.Take(n) })
}

// text reads n bytes of s. Beyond maxTextBytes, it returns their hash, which stands for them in every encoding.
func (d *decoder) text(s *rdb.StringReader, n uint64) []byte {
	if n <= maxTextBytes {
		return d.take(s, n)
	}
	var sum uint64
	for ; n > 0 && d.err == nil; n -= min(n, maxTextBytes) {
		sum = mix(sum, hash(d.take(s, min(n, maxTextBytes))))
	}
	return binary.LittleEndian.AppendUint64(nil, sum)
}

// each reads a count, and iterates that often.
func (d *decoder) each(yield func() bool) {
	for n := d.number(); n > 0 && d.err == nil && yield(); {
		n--
	}
}

func (d *decoder) value(t rdb.Type) {
	switch t {
	case rdb.TypeString:
		s := read(d, d.in.OpenString)
		d.Type, d.Length = "string", int64(s.Len())
		d.sums[Content] = hashString(d.text(&s, uint64(d.Length)))
	case rdb.TypeList, rdb.TypeListZiplist, rdb.TypeListQuicklist, rdb.TypeListQuicklist2:
		d.Type = "list"
		d.list(t)
	case rdb.TypeSet, rdb.TypeSetIntset, rdb.TypeSetListpack:
		d.Type = "set"
		d.set(t)
	case rdb.TypeZset, rdb.TypeZset2, rdb.TypeZsetZiplist, rdb.TypeZsetListpack:
		d.Type = "zset"
		d.zset(t)
	case rdb.TypeHash, rdb.TypeHashMetadata, rdb.TypeHashMetadataPreGA:
		d.Type = "hash"
		d.hashTable(t)
	case rdb.TypeHashZipmap, rdb.TypeHashZiplist, rdb.TypeHashListpack, rdb.TypeHashListpackEx, rdb.TypeHashListpackExPreGA:
		d.Type = "hash"
		d.packedHash(t)
	case rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3, rdb.TypeStreamListpacks4, rdb.TypeStreamListpacks5:
		d.Type = "stream"
		d.stream(t)
	case rdb.TypeModule:
		d.module()
	default:
		d.err = fmt.Errorf("%w: unsupported type %d", rdb.ErrFormat, t)
	}
}

func (d *decoder) module() {
	ahead := d.in
	d.Type = rdbmodule.NewReader(&ahead).ID.Name()
	value := read(d, func() ([]byte, error) { return replay.CanonicalModuleValue(&d.in) })
	d.Length, d.sums[Content] = int64(len(value)), hash(value)
}

func (d *decoder) list(t rdb.Type) {
	const plainNode = 1
	node := func() {
		for p := d.unpack(t); p.more(); {
			d.addOrdered(p.hash())
		}
	}
	if t == rdb.TypeListZiplist {
		node()
		return
	}
	for range d.each {
		if t == rdb.TypeList || t == rdb.TypeListQuicklist2 && d.number() == plainNode {
			d.addOrdered(d.hash())
		} else {
			node()
		}
	}
}

func (d *decoder) set(t rdb.Type) {
	if t == rdb.TypeSet {
		for range d.each {
			d.addUnordered(d.hash())
		}
		return
	}
	for p := d.unpack(t); p.more(); {
		d.addUnordered(p.hash())
	}
}

func (d *decoder) zset(t rdb.Type) {
	switch t {
	case rdb.TypeZset:
		for range d.each {
			d.addScored(d.hash(), read(d, d.in.TextFloat64))
		}
	case rdb.TypeZset2:
		for range d.each {
			d.addScored(d.hash(), read(d, d.in.Float64))
		}
	default:
		for p := d.unpack(t); p.more(); {
			d.addScored(p.hash(), p.float())
		}
	}
}

func (d *decoder) hashTable(t rdb.Type) {
	var base int64
	if t == rdb.TypeHashMetadata {
		base = d.time() - 1
	}
	for range d.each {
		switch {
		case t == rdb.TypeHash:
			d.addField(d.hash(), d.hash(), 0)
		case d.in.Valkey():
			d.addField(d.hash(), d.hash(), d.time())
		default:
			at := int64(d.number())
			if at != 0 {
				at += base
			}
			d.addField(d.hash(), d.hash(), at)
		}
	}
}

func (d *decoder) packedHash(t rdb.Type) {
	if t == rdb.TypeHashListpackEx {
		d.time() // the earliest expiry
	}
	for p := d.unpack(t); p.more(); {
		if t == rdb.TypeHashListpackEx || t == rdb.TypeHashListpackExPreGA {
			d.addField(p.hash(), p.hash(), p.int())
		} else {
			d.addField(p.hash(), p.hash(), 0)
		}
	}
}
