package engine

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/ringcache/ringcache/server/script/lua"
)

// packNumbers is the fast path of struct.pack, for a few numbers without alignment. It returns false for any other
// call, including every invalid one.
func packNumbers(c *lua.Call) (_ lua.Value, ok bool) {
	format, ok := c.Arg(1).Str()
	if !ok {
		return lua.Nil, false
	}
	var out [64]byte
	args, end, bigEndian := c.Args[1:], 0, false
	for i := 0; i < len(format); i++ {
		option := format[i]
		if option == '>' || option == '<' {
			bigEndian = option == '>'
			continue
		}
		size, hasNumber := int(numberSizes[option]), len(args) > 0 && args[0].IsNumber()
		if size == 0 || !hasNumber || end+8 > len(out) {
			return lua.Nil, false
		}
		var n uint64
		switch f := args[0].Float(); option {
		case 'd':
			n = math.Float64bits(f)
		case 'f':
			n = uint64(math.Float32bits(float32(f)))
		case 'i', 'I':
			if i+1 < len(format) && format[i+1]-'1' < 8 { // any other digit fails as the next option
				i++
				size = int(format[i] - '0')
			}
			fallthrough
		default:
			n = lua.ToUint64(f)
		}
		if bigEndian {
			n = bits.ReverseBytes64(n) >> (64 - 8*size)
		}
		binary.LittleEndian.PutUint64(out[end:], n)
		args, end = args[1:], end+size
	}
	return c.Bytes(out[:end]), true
}
