package bitmap

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errFieldType     = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	errFieldOverflow = "ERR Invalid OVERFLOW type specified"
	errFieldReadOnly = "ERR BITFIELD_RO only supports the GET subcommand"
)

// overflow is the OVERFLOW policy of BITFIELD.
type overflow uint8

const (
	wrap     overflow = iota // keep the low bits
	saturate                 // clamp to the field's range
	fail                     // leave the field unchanged
)

// fieldOp is one operation of BITFIELD.
type fieldOp struct {
	kind     byte // 'g' for GET, 's' for SET, 'i' for INCRBY
	signed   bool
	width    int   // bits
	offset   int64 // in bits
	value    int64
	overflow overflow
}

// inlineOps is how many operations a BITFIELD may have without allocating.
const inlineOps = 8

// fieldOps parses the operations and appends them to buf, or replies with an error. need is the string length that the
// writes require, or 0 if there are none.
func fieldOps(c *command.Ctx, buf []fieldOp) (ops []fieldOp, need int, ok bool) {
	ops = buf
	mode := wrap
	for i := 2; i < len(c.Args); {
		left := len(c.Args) - i - 1
		op := fieldOp{overflow: mode}
		switch word := c.Args[i]; {
		case command.IsWord(word, "get") && left >= 2:
			op.kind = 'g'
		case command.IsWord(word, "set") && left >= 3:
			op.kind = 's'
		case command.IsWord(word, "incrby") && left >= 3:
			op.kind = 'i'
		case command.IsWord(word, "overflow") && left >= 1:
			switch policy := c.Args[i+1]; {
			case command.IsWord(policy, "wrap"):
				mode = wrap
			case command.IsWord(policy, "sat"):
				mode = saturate
			case command.IsWord(policy, "fail"):
				mode = fail
			default:
				c.Out.Error(errFieldOverflow)
				return nil, 0, false
			}
			i += 2
			continue
		default:
			c.Out.Error(resp.ErrSyntax)
			return nil, 0, false
		}
		if op.signed, op.width, ok = fieldType(c.Args[i+1]); !ok {
			c.Out.Error(errFieldType)
			return nil, 0, false
		}
		if op.offset, ok = bitOffset(c, i+2, op.width); !ok {
			return nil, 0, false
		}
		i += 3
		if op.kind != 'g' {
			if op.value, ok = command.IntArg(c, i); !ok {
				return nil, 0, false
			}
			i++
			need = max(need, int((op.offset+int64(op.width)-1)>>3)+1)
		}
		if len(ops) == cap(ops) { // grow once: each operation has at least three arguments
			ops = slices.Grow(ops, 1+left/3)
		}
		ops = append(ops, op)
	}
	return ops, need, true
}

// fieldType parses u1 to u63, or i1 to i64.
func fieldType(arg []byte) (signed bool, width int, ok bool) {
	if len(arg) < 2 || arg[0] != 'i' && arg[0] != 'u' {
		return false, 0, false
	}
	signed = arg[0] == 'i'
	n, ok := store.ParseInt(arg[1:])
	if !ok || n < 1 || n > 64 || n == 64 && !signed {
		return false, 0, false
	}
	return signed, int(n), true
}

func bitfield(c *command.Ctx) { runBitfield(c, false) }

func bitfieldRO(c *command.Ctx) { runBitfield(c, true) }

func runBitfield(c *command.Ctx, readOnly bool) {
	var buf [inlineOps]fieldOp
	ops, need, ok := fieldOps(c, buf[:0])
	if !ok {
		return
	}
	r := c.Ref(1)
	var it store.Item
	switch {
	case need == 0:
		it = c.LookupRead(r)
	case readOnly:
		c.Out.Error(errFieldReadOnly)
		return
	default:
		it = c.LookupWrite(r)
	}
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	var val []byte
	grows := need > 0 && (!it.Exists() || it.Len() < need)
	// Creating, growing or re-encoding the string is a change even if no field changes.
	changes := !it.Exists() || it.Encoding() != store.EncRaw || it.Len() < need
	switch {
	case need > 0:
		if int64(need) > command.MaxString {
			c.Out.Error(resp.ErrStringTooLong)
			return
		}
		val = mutableBits(c, r, it, firstWritten(ops), need)
	case it.Exists():
		val = it.Value()
	}
	c.Out.Array(len(ops))
	emit := false
	for i := range ops {
		written, changed := applyFieldOp(c, val, &ops[i])
		changes, emit = changes || changed, emit || changed || written && grows
	}
	if emit {
		command.Notify(c, store.EventString, "setbit", r)
	}
	if need == 0 || !changes {
		command.MarkUnchanged(c)
	}
}

// firstWritten returns the lowest byte offset that ops write. At least one of them must write.
func firstWritten(ops []fieldOp) int {
	first := int64(command.MaxString)
	for i := range ops {
		if ops[i].kind != 'g' {
			first = min(first, ops[i].offset>>3)
		}
	}
	return int(first)
}

// applyFieldOp executes one operation and replies with its result.
func applyFieldOp(c *command.Ctx, val []byte, op *fieldOp) (written, changed bool) {
	raw := readField(val, op.offset, op.width)
	was := int64(raw)
	if op.signed && op.width < 64 {
		was = int64(raw<<(64-op.width)) >> (64 - op.width)
	}
	if op.kind == 'g' {
		c.Out.Int(was)
		return false, false
	}
	base, delta := was, op.value
	if op.kind == 's' {
		base, delta = op.value, 0
	}
	var (
		now int64
		fit bool
	)
	if op.signed {
		now, fit = addSigned(base, delta, op.width, op.overflow)
	} else {
		var n uint64
		n, fit = addUnsigned(uint64(base), delta, op.width, op.overflow)
		now = int64(n)
	}
	if !fit && op.overflow == fail {
		c.Out.Null()
		return false, false
	}
	if op.kind == 's' {
		c.Out.Int(was)
	} else {
		c.Out.Int(now)
	}
	writeField(val, op.offset, op.width, uint64(now))
	return true, now != was
}

// addUnsigned returns value+delta in width bits, which must be below 64. fit is false on overflow.
func addUnsigned(value uint64, delta int64, width int, policy overflow) (n uint64, fit bool) {
	most := uint64(1)<<width - 1
	low := (value + uint64(delta)) & most
	switch {
	case value > most || delta > 0 && uint64(delta) > most-value:
		if policy == saturate {
			return most, false
		}
		return low, false
	case delta < 0 && delta < -int64(value):
		if policy == saturate {
			return 0, false
		}
		return low, false
	}
	return value + uint64(delta), true
}

// addSigned is addUnsigned for signed fields. The distance to the bounds can itself overflow, so, as in Redis, SET of a
// hugely negative number saturates a narrow field to its maximum.
func addSigned(value, delta int64, width int, policy overflow) (n int64, fit bool) {
	most := int64(math.MaxInt64) >> (64 - width)
	least := -most - 1
	up, down := most-value, least-value
	low := int64(uint64(value)+uint64(delta)) << (64 - width) >> (64 - width)
	switch {
	case value > most || width < 64 && delta > up || value >= 0 && delta > 0 && delta > up:
		if policy == saturate {
			return most, false
		}
		return low, false
	case value < least || width < 64 && delta < down || value < 0 && delta < 0 && delta < down:
		if policy == saturate {
			return least, false
		}
		return low, false
	}
	return value + delta, true
}

// readField returns width bits starting at bit offset. Bits past the end of val are zero.
func readField(val []byte, offset int64, width int) (n uint64) {
	for width > 0 {
		at, skip := offset>>3, int(offset&7)
		take := min(8-skip, width)
		var b byte
		if at < int64(len(val)) {
			b = val[at]
		}
		n = n<<take | uint64(b<<skip>>(8-take))
		offset += int64(take)
		width -= take
	}
	return n
}

// writeField stores the low width bits of n at bit offset.
func writeField(val []byte, offset int64, width int, n uint64) {
	for width > 0 {
		at, skip := offset>>3, int(offset&7)
		take := min(8-skip, width)
		shift := 8 - skip - take
		mask := byte(0xFF) >> (8 - take) << shift
		val[at] = val[at]&^mask | byte(n>>(width-take))<<shift&mask
		offset += int64(take)
		width -= take
	}
}

// bitfieldKeyFlags returns the key flags of a BITFIELD call. A malformed call counts as a write.
func bitfieldKeyFlags(args [][]byte) command.KeyFlag {
	for i := 2; i < len(args); {
		left := len(args) - i - 1
		switch word := args[i]; {
		case command.IsWord(word, "get") && left >= 2:
			i += 3
		case command.IsWord(word, "overflow") && left >= 1:
			i += 2
		default:
			return command.KeyRW | command.KeyAccess | command.KeyUpdate
		}
	}
	return command.KeyRO | command.KeyAccess
}
