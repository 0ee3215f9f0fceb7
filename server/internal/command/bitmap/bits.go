package bitmap

import (
	"encoding/binary"
	"math/bits"

	"github.com/ringcache/ringcache/internal/simd"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Bit 0 of a string is the most significant bit of its first byte.

const (
	errBitOffset = "ERR bit offset is not an integer or out of range"
	errBit       = "ERR bit is not an integer or out of range"
	errBitPos    = "ERR The bit argument must be 1 or 0."
	errBitopNot  = "ERR BITOP NOT must be called with a single source key."
)

// bitOffset parses argument i as a bit offset, or replies with an error.
func bitOffset(c *command.Ctx, i, width int) (int64, bool) {
	offset, ok := parseBitOffset(c.Args[i], width)
	if !ok {
		c.Out.Error(errBitOffset)
	}
	return offset, ok
}

// parseBitOffset returns 0 and false for an invalid offset. If width > 0, "#n" means n*width.
func parseBitOffset(arg []byte, width int) (int64, bool) {
	factor := int64(1)
	if width > 0 && len(arg) > 0 && arg[0] == '#' {
		arg, factor = arg[1:], int64(width)
	}
	n, ok := store.ParseInt(arg)
	if !ok || n < 0 || n > (command.MaxString*8-1)/factor {
		return 0, false
	}
	return n * factor, true
}

// mutableBits returns the string, created or grown to at least size bytes, for editing the range [first, size) in
// place. The command replicates verbatim.
func mutableBits(c *command.Ctx, r store.Ref, it store.Item, first, size int) []byte {
	if !it.Exists() {
		command.NotifyNew(c, r)
		it = c.SetAs(r, it, nil, store.EncRaw, 0)
	}
	command.SaveRangeForUndo(c, it, first, size)
	_, val := c.Resize(r, it, max(size, it.Len()))
	return val
}

func setbit(c *command.Ctx) {
	offset, ok := bitOffset(c, 2, 0)
	if !ok {
		return
	}
	on, ok := store.ParseInt(c.Args[3])
	if !ok || on < 0 || on > 1 {
		c.Out.Error(errBit)
		return
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	at, mask := int(offset>>3), byte(0x80>>(offset&7))
	if it.Exists() && it.Encoding() == store.EncRaw && at < it.Len() && (it.Value()[at]&mask != 0) == (on == 1) {
		c.Out.Int(on) // the bit already has this value
		return
	}
	grows := !it.Exists() || it.Len() <= at
	val := mutableBits(c, r, it, at, at+1)
	was := int64(0)
	if val[at]&mask != 0 {
		was = 1
	}
	val[at] &^= mask
	if on == 1 {
		val[at] |= mask
	}
	if grows || was != on {
		command.Notify(c, store.EventString, "setbit", r)
	}
	c.Out.Int(was)
}

func getbit(c *command.Ctx) {
	offset, ok := bitOffset(c, 2, 0)
	if !ok {
		return
	}
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	bit := int64(0)
	if it.Exists() {
		if val := it.Value(); offset>>3 < int64(len(val)) {
			bit = int64(val[offset>>3] >> (7 - offset&7) & 1)
		}
	}
	c.Out.Int(bit)
}

// bitUnit parses argument i as BIT or BYTE, or replies with an error.
func bitUnit(c *command.Ctx, i int) (isBit, ok bool) {
	switch {
	case command.IsWord(c.Args[i], "bit"):
		return true, true
	case command.IsWord(c.Args[i], "byte"):
		return false, true
	}
	c.Out.Error(resp.ErrSyntax)
	return false, false
}

// bitRange converts bit or byte indexes, which may be negative, to an inclusive bit range in a string of size bytes. ok
// is false if the range is empty.
func bitRange(start, end int64, isBit bool, size int) (first, last int64, ok bool) {
	total := int64(size)
	if isBit {
		total *= 8
	}
	start, end = command.FromStart(start, total), min(command.FromStart(end, total), total-1)
	if start > end {
		return 0, 0, false
	}
	if !isBit {
		return start * 8, end*8 + 7, true
	}
	return start, end, true
}

func bitcount(c *command.Ctx) {
	start, end := int64(0), int64(-1)
	var ok bool
	if len(c.Args) == 3 { // Valkey's form, which is validated even if the key is missing
		if start, ok = command.IntArg(c, 2); !ok {
			return
		}
	}
	it := c.LookupRead(c.Ref(1))
	if !it.Exists() {
		c.Out.Int(0)
		return
	}
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	val := it.Value()
	isBit := false
	switch len(c.Args) {
	case 2, 3:
	case 4, 5:
		if start, end, ok = command.RangeArgs(c, 2); !ok {
			return
		}
		if start < 0 && end < 0 && start > end {
			c.Out.Int(0)
			return
		}
		if len(c.Args) == 5 {
			if isBit, ok = bitUnit(c, 4); !ok {
				return
			}
		}
	default:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	first, last, ok := bitRange(start, end, isBit, len(val))
	if !ok {
		c.Out.Int(0)
		return
	}
	c.Out.Int(countBits(val, first, last))
}

// countBits counts the bits that are set from first to last.
func countBits(val []byte, first, last int64) int64 {
	if first > last {
		return 0
	}
	part := val[first>>3 : last>>3+1]
	n := simd.OnesCount(part)
	n -= bits.OnesCount8(part[0] &^ (0xFF >> (first & 7)))
	n -= bits.OnesCount8(part[len(part)-1] << (last&7 + 1))
	return int64(n)
}

func bitpos(c *command.Ctx) {
	bit, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	if bit != 0 && bit != 1 {
		c.Out.Error(errBitPos)
		return
	}
	it := c.LookupRead(c.Ref(1))
	if !it.Exists() {
		c.Out.Int(-bit)
		return
	}
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	val := it.Value()
	first, last, bounded := int64(0), int64(len(val))*8-1, false
	if n := len(c.Args); n > 3 {
		if n > 6 {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		start, ok := command.IntArg(c, 3)
		if !ok {
			return
		}
		isBit, end := false, int64(-1)
		if n == 6 {
			if isBit, ok = bitUnit(c, 5); !ok {
				return
			}
		}
		if bounded = n >= 5; bounded {
			if end, ok = command.IntArg(c, 4); !ok {
				return
			}
		}
		if first, last, ok = bitRange(start, end, isBit, len(val)); !ok {
			c.Out.Int(-1)
			return
		}
	}
	if first > last { // an empty string
		c.Out.Int(-1)
		return
	}
	pos := findBit(val, bit == 1, first, last)
	if pos < 0 && bit == 0 && !bounded {
		pos = last + 1 // the string counts as padded with zeros
	}
	c.Out.Int(pos)
}

// findBit returns the first position in [first, last] whose bit equals on, or -1.
func findBit(val []byte, on bool, first, last int64) int64 {
	flip := uint64(0)
	if !on {
		flip = ^flip
	}
	for at := first >> 3; at <= last>>3; {
		if at&7 == 0 && at+8 <= int64(len(val)) && at*8 >= first {
			w := binary.BigEndian.Uint64(val[at:]) ^ flip
			if w == 0 {
				at += 8
				at += int64(uniformPrefixLen(val[at:], flip))
				continue
			}
			return posIfAtMost(at*8+int64(bits.LeadingZeros64(w)), last)
		}
		b := val[at] ^ byte(flip)
		if at == first>>3 {
			b &= 0xFF >> (first & 7)
		}
		if b != 0 {
			return posIfAtMost(at*8+int64(bits.LeadingZeros8(b)), last)
		}
		at++
	}
	return -1
}

// uniformPrefixLen returns how many leading bytes of val repeat word, in multiples of 32. It speeds up sparse bitmaps.
func uniformPrefixLen(val []byte, word uint64) int {
	rest := val
	for ; len(rest) >= 32; rest = rest[32:] {
		w := rest[:32]
		if (binary.LittleEndian.Uint64(w)^word)|(binary.LittleEndian.Uint64(w[8:])^word)|
			(binary.LittleEndian.Uint64(w[16:])^word)|(binary.LittleEndian.Uint64(w[24:])^word) != 0 {
			break
		}
	}
	return len(val) - len(rest)
}

func posIfAtMost(pos, last int64) int64 {
	if pos > last {
		return -1
	}
	return pos
}
