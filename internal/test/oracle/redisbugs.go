package oracle

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/decimal"
)

// This file lists the bugs of Redis 7.2.4 that ringcache does not reproduce: those fixed in later releases, and integer
// overflows with undefined behavior. It is not used when comparing with 7.0.

// redisBugs are the bugs that can be recognized from a reply alone.
var redisBugs = []difference{
	{"ZRANGESTORE with BYSCORE or BYLEX makes a small sorted set as if it were a large one", func(args [][]byte, want, got []byte) bool {
		const zset2 = 5
		return isCommand(args, "dump") && payloadType(want) == zset2 && payloadType(got) == packedZset ||
			isCommand(args, "object") && bytes.HasSuffix(want, []byte("skiplist\r\n")) && bytes.HasSuffix(got, []byte("listpack\r\n"))
	}},
	{"SADD counts a member as often as it is named when it chooses how to keep the set", func(args [][]byte, want, got []byte) bool {
		const table, intset = 2, 11
		return isCommand(args, "dump") && payloadType(want) == table && payloadType(got) == intset ||
			isCommand(args, "object") && bytes.HasSuffix(want, []byte("hashtable\r\n")) &&
				(bytes.HasSuffix(got, []byte("intset\r\n")) || bytes.HasSuffix(got, []byte("listpack\r\n")))
	}},
	{"about one of a thousand scores has a digit more than it needs", func(args [][]byte, want, got []byte) bool {
		return len(args) > 0 && bytes.HasPrefix(bytes.ToLower(args[0]), []byte("z")) && bytes.Equal(shortest(want), shortest(got))
	}},
}

// shortest rewrites the long floats of a reply in their shortest round-trip form.
func shortest(reply []byte) []byte {
	const long = 17 // shortest text that is rewritten, in characters
	return longFloat.ReplaceAllFunc(reply, func(token []byte) []byte {
		text := longFloat.FindSubmatch(token)[2]
		if f, err := strconv.ParseFloat(string(text), 64); err == nil && len(text) >= long {
			return decimal.Append(nil, f)
		}
		return token
	})
}

// TriggersRedisBug reports whether Redis 7.2.4 mishandles a command so that the two servers' data would diverge.
func TriggersRedisBug(args [][]byte) bool {
	if Older() {
		return false
	}
	switch strings.ToLower(string(args[0])) {
	case "lset": // Redis truncates the index to 32 bits and changes the wrong element
		if len(args) == 4 {
			n, err := strconv.ParseInt(string(args[2]), 10, 64)
			return err == nil && int64(int32(n)) != n
		}
	case "restore": // the expiry time overflows
		if len(args) > 3 && !isCommand(args[len(args)-1:], "absttl") {
			n, err := strconv.ParseInt(string(args[2]), 10, 64)
			return err == nil && n > math.MaxInt64/2
		}
	case "append", "set": // Redis accepts a HyperLogLog with too many registers
		return len(args) > 2 && (slices.Contains(moreRegisters, string(args[2])) || string(args[2]) == longSketch)
	}
	return false
}
