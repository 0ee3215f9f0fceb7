package stream

import (
	"bytes"
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	errStreamID      = "ERR Invalid stream ID specified as stream command argument"
	errIntervalStart = "ERR invalid start ID for the interval"
	errIntervalEnd   = "ERR invalid end ID for the interval"
)

// scratch holds the reusable buffers of stream commands.
type scratch struct {
	buf  []byte
	ids  []store.StreamID
	args [][]byte
}

func scratchOf(c *command.Ctx) *scratch { return command.ScratchOf[scratch](c, store.TypeStream) }

// maxScratch is the largest capacity of a buffer that is kept for reuse.
const maxScratch = 64 << 10

func (s *scratch) recycle(buf []byte) {
	if cap(buf) <= maxScratch {
		s.buf = buf[:0]
	}
}

// maxIDText is how long an id's text may be in bytes.
const maxIDText = 127

// parseID parses "ms-seq", or "ms" with defaultSeq. Unless strict is set, it also accepts "-" and "+".
func parseID(arg []byte, defaultSeq uint64, strict bool) (id store.StreamID, ok bool) {
	if len(arg) > maxIDText {
		return id, false
	}
	arg = command.TruncateAtNUL(arg)
	if len(arg) == 1 && (arg[0] == '-' || arg[0] == '+') {
		if arg[0] == '+' {
			id = store.MaxStreamID
		}
		return id, !strict
	}
	ms, seq, hasSeq := bytes.Cut(arg, dash)
	if id.Ms, ok = parseNumber(ms); !ok {
		return id, false
	}
	if !hasSeq {
		id.Seq = defaultSeq
		return id, true
	}
	id.Seq, ok = parseNumber(seq)
	return id, ok
}

var dash = []byte("-")

// parseNumber parses a uint64. Non-canonical input is read like C's strtoull, which allows leading spaces, a sign and
// leading zeros, and wraps negative numbers.
func parseNumber(b []byte) (n uint64, ok bool) {
	if len(b) == 0 {
		return 0, false
	}
	if v, ok := store.ParseInt(b); ok {
		return uint64(v), v >= 0
	}
	b = bytes.TrimLeft(b, " \t\n\v\f\r")
	negative := len(b) > 0 && b[0] == '-'
	if negative || len(b) > 0 && b[0] == '+' {
		b = b[1:]
	}
	if len(b) == 0 {
		return 0, false
	}
	for _, c := range b {
		d := uint64(c - '0')
		if d > 9 || n > (math.MaxUint64-d)/10 {
			return 0, false
		}
		n = n*10 + d
	}
	if negative {
		n = -n
	}
	return n, true
}

// idArg parses argument i as a stream ID, or replies with an error.
func idArg(c *command.Ctx, i int) (id store.StreamID, ok bool) {
	if id, ok = parseID(c.Args[i], 0, true); !ok {
		c.Out.Error(errStreamID)
	}
	return id, ok
}

// countedIDs returns the arguments that the number in argument i announces, or replies with an error and returns nil.
func countedIDs(c *command.Ctx, i int, errNumber, errTooFew string) [][]byte {
	switch n, ok := store.ParseInt(c.Args[i]); {
	case !ok || n < 1:
		c.Out.Error(errNumber)
	case n > int64(len(c.Args)-i-1):
		c.Out.Error(errTooFew)
	default:
		return c.Args[i+1:][:n]
	}
	return nil
}

// parseIDs parses stream IDs into a scratch slice, or replies with an error.
func parseIDs(c *command.Ctx, args [][]byte) (ids []store.StreamID, ok bool) {
	ids = slices.Grow(scratchOf(c).ids[:0], len(args))
	for _, arg := range args {
		id, ok := parseID(arg, 0, true)
		if !ok {
			c.Out.Error(errStreamID)
			return nil, false
		}
		ids = append(ids, id)
	}
	recycleIDs(c, ids)
	return ids, true
}

func recycleIDs(c *command.Ctx, ids []store.StreamID) {
	if cap(ids) <= maxScratch {
		scratchOf(c).ids = ids[:0]
	}
}

// boundArg parses argument i as a range bound, or replies with an error. A leading "(" makes it exclusive.
func boundArg(c *command.Ctx, i int, defaultSeq uint64) (id store.StreamID, excluded, ok bool) {
	arg := c.Args[i]
	if excluded = len(arg) > 1 && arg[0] == '('; excluded {
		arg = arg[1:]
	}
	if id, ok = parseID(arg, defaultSeq, excluded); !ok {
		c.Out.Error(errStreamID)
	}
	return id, excluded, ok
}

// startArg returns argument i as an inclusive range start, or replies with an error.
func startArg(c *command.Ctx, i int) (id store.StreamID, ok bool) {
	id, excluded, ok := boundArg(c, i, 0)
	if ok && excluded {
		if id, ok = id.Next(); !ok {
			c.Out.Error(errIntervalStart)
		}
	}
	return id, ok
}

// endArg returns argument i as an inclusive range end, or replies with an error.
func endArg(c *command.Ctx, i int) (id store.StreamID, ok bool) {
	id, excluded, ok := boundArg(c, i, math.MaxUint64)
	if ok && excluded {
		if id, ok = id.Prev(); !ok {
			c.Out.Error(errIntervalEnd)
		}
	}
	return id, ok
}

// asStream returns the item's stream, or nil.
func asStream(it store.Item) *store.Stream {
	if !it.Exists() {
		return nil
	}
	s, _ := it.Object().(*store.Stream)
	return s
}

// intArgOr is IntArg with a custom error text.
func intArgOr(c *command.Ctx, i int, errText string) (int64, bool) {
	n, ok := store.ParseInt(c.Args[i])
	if !ok {
		c.Out.Error(errText)
	}
	return n, ok
}

// replyNoGroup replies that there is no such group, or no such key.
func replyNoGroup(c *command.Ctx, key, group []byte, rest string) {
	c.Out.Error("NOGROUP No such key '" + command.CString(key) + "' or consumer group '" + command.CString(group) + "'" + rest)
}

// replyNoGroupInStream replies that an existing stream has no such group.
func replyNoGroupInStream(c *command.Ctx, key, group []byte) {
	c.Out.Error("NOGROUP No such consumer group '" + command.CString(group) + "' for key name '" + command.CString(key) + "'")
}

func writeID(c *command.Ctx, id store.StreamID) {
	var buf [store.StreamIDText]byte
	c.Out.Bulk(id.Append(buf[:0]))
}

// replyEntry writes the iterator's current entry.
func replyEntry(c *command.Ctx, it *store.StreamIter) {
	c.Out.Array(2)
	writeIDAndFields(c, it)
}

func writeIDAndFields(c *command.Ctx, it *store.StreamIter) {
	writeID(c, it.ID())
	c.Out.Array(2 * it.Fields())
	for range it.Fields() {
		field, value := it.Pair()
		c.ReplyElement(field)
		c.ReplyElement(value)
	}
}

// replyEntries replies with up to count entries from lo to hi. A count of 0 means all.
func replyEntries(c *command.Ctx, s *store.Stream, lo, hi store.StreamID, count int64, rev bool) {
	at, n := len(c.Out.B), 0
	for it := s.Iter(lo, hi, rev); (count == 0 || int64(n) < count) && it.Next(); n++ {
		replyEntry(c, &it)
	}
	c.Out.InsertArray(at, n)
}

var (
	zero               = []byte("0")
	xaddName           = []byte("XADD")
	xtrimName          = []byte("XTRIM")
	xackName           = []byte("XACK")
	xclaimName         = []byte("XCLAIM")
	xgroupName         = []byte("XGROUP")
	maxlenName         = []byte("MAXLEN")
	minidName          = []byte("MINID")
	approxName         = []byte("~")
	setidName          = []byte("SETID")
	createconsumerName = []byte("CREATECONSUMER")
	entriesreadName    = []byte("ENTRIESREAD")
	timeName           = []byte("TIME")
	retriesName        = []byte("RETRYCOUNT")
	forceName          = []byte("FORCE")
	justidName         = []byte("JUSTID")
	lastidName         = []byte("LASTID")
)
