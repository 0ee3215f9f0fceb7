package bitmap

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/simd"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// bitOperator is an operation of BITOP.
type bitOperator uint8

const (
	bitAnd bitOperator = iota
	bitOr
	bitXor
	bitNot
	bitDiff  // set in the first source, and in no other
	bitDiff1 // not set in the first source, but in another
	bitAndOr // set in the first source, and in another
	bitOne   // set in exactly one source
)

var bitOperatorNames = []string{"and", "or", "xor", "not", "diff", "diff1", "andor", "one"}

// bitOperatorArg parses the operation and checks its number of sources, or replies with an error.
func bitOperatorArg(c *command.Ctx) (op bitOperator, ok bool) {
	i, sources := command.IndexOfWord(bitOperatorNames, c.Args[1]), len(c.Args)-3
	switch op = bitOperator(i); {
	case i < 0:
		c.Out.Error(resp.ErrSyntax)
	case op == bitNot && sources != 1:
		c.Out.Error(errBitopNot)
	case (op == bitDiff || op == bitDiff1 || op == bitAndOr) && sources < 2:
		c.Out.Error("ERR BITOP " + strings.ToUpper(bitOperatorNames[op]) + " must be called with at least two source keys.")
	default:
		return op, true
	}
	return 0, false
}

func bitop(c *command.Ctx) {
	op, ok := bitOperatorArg(c)
	if !ok {
		return
	}
	if command.RejectRepeatedStrings(c, 3, len(c.Args)) {
		return
	}
	longest := 0
	var few [4]store.Item
	sources := few[:0]
	for i := 3; i < len(c.Args); i++ {
		it := c.LookupRead(c.Ref(i))
		if command.RejectWrongType(c, it, store.TypeString) {
			return
		}
		if it.Exists() {
			longest = max(longest, it.Len())
		}
		sources = append(sources, it)
	}
	r := c.Ref(2)
	if longest == 0 {
		if it := c.LookupWrite(r); it.Exists() {
			c.Del(r, it)
			command.NotifyDel(c, r)
		}
		c.Out.Int(0)
		return
	}
	out, ok := command.PreparedValue(c).([]byte)
	if !ok && c.TryOffloadWrite(longest*len(sources)/bitopBytesPerElement, 3, len(c.Args)) {
		offloadBitop(c, op, longest)
		return
	}
	if !ok {
		n := (longest + 7) &^ 7
		if out = c.Scratch; cap(out) < n {
			out = make([]byte, n)
			c.KeepScratch(out)
		}
		applyOperator(out[:n], sources, 0, op)
	}
	it := c.LookupWrite(r)
	c.SetAs(r, it, out[:longest], store.EncRaw, 0)
	command.NotifyStore(c, c.Row, r, it, false)
	c.Out.Int(int64(longest))
}

// bytesFrom returns a source from an offset on, which is valid until the next call. Sources are read one at a time,
// because compressed ones could take hundreds of times their memory together.
func bytesFrom(it store.Item, from int) []byte {
	if !it.Exists() || from >= it.Len() {
		return nil
	}
	return it.Value()[from:]
}

// applyOperator combines the sources, from an offset on, into dst. Sources may be missing, or shorter than dst.
func applyOperator(dst []byte, sources []store.Item, from int, op bitOperator) {
	switch op {
	case bitAnd:
		foldBits(dst, sources, from, func(a, b uint64) uint64 { return a & b })
	case bitOr:
		unionBits(dst, sources, from)
	case bitXor:
		foldBits(dst, sources, from, func(a, b uint64) uint64 { return a ^ b })
	case bitNot:
		combine(dst, bytesFrom(sources[0], from), func(_, first uint64) uint64 { return ^first })
	case bitDiff:
		unionBits(dst, sources[1:], from)
		combine(dst, bytesFrom(sources[0], from), func(others, first uint64) uint64 { return first &^ others })
	case bitDiff1:
		unionBits(dst, sources[1:], from)
		combine(dst, bytesFrom(sources[0], from), func(others, first uint64) uint64 { return others &^ first })
	case bitAndOr:
		unionBits(dst, sources[1:], from)
		combine(dst, bytesFrom(sources[0], from), func(others, first uint64) uint64 { return first & others })
	case bitOne:
		uniqueBits(dst, sources, from)
	}
}

func unionBits(dst []byte, sources []store.Item, from int) {
	foldBits(dst, sources, from, func(a, b uint64) uint64 { return a | b })
}

func foldBits(dst []byte, sources []store.Item, from int, op func(a, b uint64) uint64) {
	clear(dst[copy(dst, bytesFrom(sources[0], from)):])
	for _, it := range sources[1:] {
		combine(dst, bytesFrom(it, from), op)
	}
}

// uniqueBits sets the bits that exactly one source has. The length of dst must be a multiple of 8.
func uniqueBits(dst []byte, sources []store.Item, from int) {
	const block = 64 << 10 // bytes; a compressed source is shorter, and so is decompressed once
	le, again := binary.LittleEndian, make([]byte, min(len(dst), block))
	for seen := range slices.Chunk(dst, block) {
		clear(seen)
		clear(again)
		for _, it := range sources {
			val := bytesFrom(it, from)
			for i := 0; i < min(len(seen), len(val)); i += 8 {
				was, w := le.Uint64(seen[i:]), paddedWord(val, i)
				le.PutUint64(again[i:], le.Uint64(again[i:])|was&w)
				le.PutUint64(seen[i:], was|w)
			}
		}
		combine(seen, again, func(seen, again uint64) uint64 { return seen &^ again })
		from += block
	}
}

// bitopBytesPerElement is how many string bytes cost as much CPU time as one collection element.
const bitopBytesPerElement = 256

// offloadBitop computes the result on a worker, which takes the latches for one chunk at a time.
func offloadBitop(c *command.Ctx, op bitOperator, longest int) {
	const chunk = 256 << 10 // bytes per latch acquisition, which takes tens of microseconds
	row, args := c.Row, command.CopyArgs(c)
	command.OffloadWrite(c, func(c *command.Ctx) any {
		set := command.SetUpWorker(c, row, args)
		out := make([]byte, (longest+7)&^7)
		sources := make([]store.Item, len(args)-3)
		for from := 0; from < len(out); from += chunk {
			ok := command.IfUnchanged(c, set, func() {
				for i := range sources {
					sources[i] = c.KS.Lookup(c.Ref(3+i), c.Now, store.Expired)
				}
				applyOperator(out[from:min(from+chunk, len(out))], sources, from, op)
			})
			if !ok {
				return nil
			}
		}
		return out
	})
}

// combine sets dst to op(dst, src), padding src with zeros.
func combine(dst, src []byte, op func(a, b uint64) uint64) { simd.OpOf(op).Apply(dst, src) }

// paddedWord returns the 8 bytes of src at offset i, with zeros for those beyond its end.
func paddedWord(src []byte, i int) uint64 {
	if i+8 <= len(src) {
		return binary.LittleEndian.Uint64(src[i:])
	}
	var last [8]byte
	if i < len(src) {
		copy(last[:], src[i:])
	}
	return binary.LittleEndian.Uint64(last[:])
}

func hasNewBitOperator(args [][]byte) bool {
	return command.IndexOfWord(bitOperatorNames, args[1]) >= int(bitDiff)
}
