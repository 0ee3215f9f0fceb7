package rdbconv

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

// OldestVersion is the oldest RDB version that [Downgrade] writes: that of Redis 5.0 to 6.2.
const OldestVersion = 9

// ErrTooNew is wrapped by the error for a value that a version cannot hold.
var ErrTooNew = errors.New("no encoding in that RDB version")

// tooNewError names the feature that a version lacks.
type tooNewError string

func (e tooNewError) Error() string { return string(e) }

func (tooNewError) Unwrap() error { return ErrTooNew }

// Downgrade returns a type and value, as ringcache's DUMP encodes them, in an encoding that the servers of an RDB
// version read. The result is value itself if that needs no change. Only a stream loses something: in OldestVersion,
// the counters from which Redis 7.0 computes a group's lag.
func Downgrade(value []byte, version uint16) ([]byte, error) {
	if len(value) == 0 {
		return nil, rdb.ErrFormat
	}
	t, valkey := rdb.Type(value[0]), rdb.IsValkey(version)
	c := converter{value: value, in: rdb.NewReader(value[1:], math.MaxInt32)}
	hasFieldTTLs := t == rdb.TypeHashMetadata || t == rdb.TypeHashListpackEx
	switch lacksType := t > rdb.TypeStreamListpacks3 && (valkey || t.FooterVersion() > version); {
	case hasFieldTTLs && valkey:
		c.valkeyHash(t)
	case hasFieldTTLs && lacksType:
		return nil, tooNewError("a hash with field TTLs")
	case t == rdb.TypeStreamListpacks4 && lacksType:
		return nil, tooNewError("a stream with IDMP state")
	case t == rdb.TypeStreamListpacks5 && lacksType:
		return nil, tooNewError("a stream with entries that XNACK released")
	case lacksType:
		return nil, tooNewError(fmt.Sprint("a value of type ", t))
	case t == rdb.TypeListQuicklist2 && (version == OldestVersion || hasLargeListpack(c)):
		c.list()
	case version > OldestVersion:
		return value, nil
	case t == rdb.TypeHashListpack:
		c.hash()
	case t == rdb.TypeZsetListpack:
		c.zset()
	case t == rdb.TypeStreamListpacks2:
		c.stream()
	default:
		return value, nil
	}
	if c.err == nil && c.in.Remaining() > 0 {
		c.err = fmt.Errorf("%w: bytes follow the value", rdb.ErrFormat)
	}
	return c.out, c.err
}

// converter reads one value, and writes it in another encoding. Its error is sticky.
type converter struct {
	value []byte
	in    rdb.Reader
	out   []byte
	err   error
}

func (c *converter) length() (n uint64) {
	if c.err == nil {
		n, c.err = c.in.Length()
	}
	return n
}

func (c *converter) text() (s []byte) {
	if c.err == nil {
		s, c.err = c.in.String(nil)
	}
	return s
}

func (c *converter) millis() (at int64) {
	if c.err == nil {
		at, c.err = c.in.Millis()
	}
	return at
}

// times calls read n times, or until an error.
func (c *converter) times(n uint64, read func()) {
	for ; n > 0 && c.err == nil; n-- {
		read()
	}
}

// elements reads a listpack of groups of the given size, and passes each element with its index in its group.
func (c *converter) elements(groupSize uint64, visit func(i uint64, element []byte)) (groups uint64) {
	var p packedTexts
	if c.err == nil {
		c.err = p.open(&c.in)
	}
	for ; c.err == nil && p.More(); groups++ {
		for i := uint64(0); i < groupSize && c.err == nil; i++ {
			var element []byte
			if element, c.err = p.next(); c.err == nil {
				visit(i, element)
			}
		}
	}
	return groups
}

func (c *converter) addText(s []byte) { c.out = rdb.AppendString(c.out, s) }

// prepend puts the type and the number of items before the output.
func (c *converter) prepend(t rdb.Type, items uint64) {
	c.out = append(rdb.AppendLength(rdb.AppendType(nil, t), items), c.out...)
}

func (c *converter) hash() {
	c.prepend(rdb.TypeHash, c.elements(2, func(_ uint64, s []byte) { c.addText(s) }))
}

func (c *converter) zset() {
	c.prepend(rdb.TypeZset2, c.elements(2, func(i uint64, s []byte) {
		if i == 0 {
			c.addText(s)
		} else if score, err := strconv.ParseFloat(string(s), 64); err == nil {
			c.out = rdb.AppendFloat64(c.out, score)
		} else {
			c.err = errListpack
		}
	}))
}

// plainNode is the kind of a quicklist's node that is one element, and no listpack.
const plainNode = 1

func (c *converter) list() {
	var count uint64
	c.times(c.length(), func() {
		if c.length() == plainNode {
			c.addText(c.text())
			count++
		} else {
			count += c.elements(1, func(_ uint64, s []byte) { c.addText(s) })
		}
	})
	c.prepend(rdb.TypeList, count)
}

// hasLargeListpack reports whether a quicklist may have an element whose size servers encode differently.
func hasLargeListpack(c converter) (found bool) {
	const firstAmbiguousSize = 1<<14 - 1
	c.times(c.length(), func() {
		kind, node := c.length(), c.text()
		found = found || kind != plainNode && len(node) > firstAmbiguousSize
	})
	return found
}

// valkeyHash converts one of Redis's two encodings of field TTLs, in which 0 means none.
func (c *converter) valkeyHash(t rdb.Type) {
	addExpiry := func(at int64) { c.out = rdb.AppendMillis(c.out, cmp.Or(at, -1)) }
	earliest := c.millis()
	if t == rdb.TypeHashListpackEx {
		c.prepend(rdb.TypeValkeyHash, c.elements(3, func(i uint64, s []byte) {
			if i < 2 {
				c.addText(s)
			} else if at, err := strconv.ParseInt(string(s), 10, 64); err == nil {
				addExpiry(at)
			} else {
				c.err = errListpack
			}
		}))
		return
	}
	fields := c.length()
	c.times(fields, func() {
		at := int64(c.length())
		if at != 0 {
			at += earliest - 1
		}
		c.addText(c.text())
		c.addText(c.text())
		addExpiry(at)
	})
	c.prepend(rdb.TypeValkeyHash, fields)
}

// stream copies all but the counters that Redis 7.0 has added.
func (c *converter) stream() {
	const idBytes, timeBytes = 16, 8
	copied := 1
	position := func() int { return len(c.value) - c.in.Remaining() }
	skipLengths := func(n uint64) { c.times(n, func() { c.length() }) }
	dropLengths := func(n uint64) {
		c.out = append(c.out, c.value[copied:position()]...)
		skipLengths(n)
		copied = position()
	}
	skipBytes := func(n int) {
		if c.err == nil {
			_, c.err = c.in.Raw(n)
		}
	}
	c.out = rdb.AppendType(make([]byte, 0, len(c.value)), rdb.TypeStreamListpacks)
	c.times(c.length(), func() { c.text(); c.text() }) // nodes
	skipLengths(3)                                     // the length and the last ID
	dropLengths(5)                                     // the first ID, the highest deleted ID, and the entries added
	c.times(c.length(), func() {                       // groups
		c.text()
		skipLengths(2)                                                             // the last delivered ID
		dropLengths(1)                                                             // the entries read
		c.times(c.length(), func() { skipBytes(idBytes + timeBytes); c.length() }) // pending entries
		c.times(c.length(), func() {                                               // consumers
			c.text()
			skipBytes(timeBytes)
			c.times(c.length(), func() { skipBytes(idBytes) })
		})
	})
	c.out = append(c.out, c.value[copied:position()]...)
}
