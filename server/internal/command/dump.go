package command

import (
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// DUMP and RESTORE carry a value from one cache to another, Redis and Valkey included, as a payload of [rdb]. A type of values
// takes part by one row of dumpTypes.

// dumpType is how the values of one type become payloads, and how payloads become values.
type dumpType struct {
	typ   store.Type
	codes []rdb.Type // the encodings that decode reads
	// encode appends the code of an encoding, and the value in it.
	encode func(dst []byte, it store.Item) []byte
	// exact is encode for this node's like: what it writes keeps the encoding. nil = so does encode.
	exact func(dst []byte, it store.Item) []byte
	// decode reads a value, after its code, without touching the keyspace. The reader's bounds hold for what it makes.
	decode func(code rdb.Type, r *rdb.Reader) (restored, error)
}

// restored is the value of a payload, whole and checked, before it is in the keyspace.
type restored interface {
	// create gives the value and an expiry (unix ms, 0 = none) to a key that is not there: it is what a lookup found. It emits no
	// effect. With c.eff.large a collection takes its large form, however small it is.
	create(c *Ctx, r store.Ref, it store.Item, at int64) store.Item
}

// dumpTypes has a row for each type. No code stands in two.
var dumpTypes = slices.Concat([]dumpType{
	{typ: store.TypeString, codes: []rdb.Type{rdb.TypeString}, encode: encodeString, decode: decodeString},
}, hashDumps, listDumps, setDumps, zsetDumps, streamDumps)

// appendValue appends a value as a payload has it: code and contents.
func appendValue(dst []byte, it store.Item) []byte {
	i := slices.IndexFunc(dumpTypes, func(t dumpType) bool { return t.typ == it.Type() })
	return dumpTypes[i].encode(dst, it)
}

// appendExact is appendValue for a reader that is another ringcache: the encoding stays.
func appendExact(dst []byte, it store.Item) []byte {
	i := slices.IndexFunc(dumpTypes, func(t dumpType) bool { return t.typ == it.Type() })
	if exact := dumpTypes[i].exact; exact != nil {
		return exact(dst, it)
	}
	return dumpTypes[i].encode(dst, it)
}

func encodeString(dst []byte, it store.Item) []byte {
	return rdb.AppendString(rdb.AppendType(dst, rdb.TypeString), it.Value())
}

func decodeString(_ rdb.Type, r *rdb.Reader) (restored, error) {
	s, err := r.String(nil)
	return restoredString(s), err
}

// restoredString may be a part of the payload.
type restoredString []byte

func (s restoredString) create(c *Ctx, r store.Ref, it store.Item, at int64) store.Item {
	return c.KS.Set(r, it, s, at, c.Now)
}

// Errors of RESTORE.
const (
	errPayload     = "ERR DUMP payload version or checksum are wrong"
	errDumpFormat  = "ERR Bad data format"
	errInvalidTTL  = "ERR Invalid TTL value, must be >= 0"
	errInvalidIdle = "ERR Invalid IDLETIME value, must be >= 0"
	errInvalidFreq = "ERR Invalid FREQ value, must be >= 0 and <= 255"
)

// keyDump is DUMP: https://redis.io/docs/latest/commands/dump/
func keyDump(c *Ctx) {
	it := c.read(c.ref(1))
	if !it.Exists() {
		c.Out.Null()
		return
	}
	if dumpInSteps(c, it) {
		return
	}
	at := len(c.Out.B)
	growReply(c, it.Size())
	c.Out.B = rdb.AppendFooter(appendValue(c.Out.B, it), at)
	c.Out.InsertBulk(at)
}

// undump is the value of a payload whose strings have at most so many bytes, or the error to reply.
func undump(payload []byte, most int) (val restored, refusal string) {
	r, err := rdb.Open(payload, most)
	if err != nil {
		return nil, errPayload
	}
	code, err := r.Type()
	if err != nil {
		return nil, errDumpFormat
	}
	for i := range dumpTypes {
		if t := &dumpTypes[i]; slices.Contains(t.codes, code) {
			if val, err = t.decode(code, &r); err != nil || r.Remaining() != 0 {
				return nil, errDumpFormat
			}
			return val, ""
		}
	}
	return nil, errDumpFormat
}

// restoreOptions are the options of RESTORE.
type restoreOptions struct {
	replace, absTTL bool
	large, extend   bool  // of effects only: see emitValue, and Pieces
	idleSec         int64 // -1: not given
	freq            int   // -1: not given
}

// parseRestoreOptions reads the arguments from position 4 on, or replies the error. IDLETIME and FREQ exclude each other; any option
// may be given twice.
func parseRestoreOptions(c *Ctx) (o restoreOptions, ok bool) {
	o.idleSec, o.freq = -1, -1
	for i := 4; i < len(c.Args); i++ {
		arg, last := c.Args[i], i == len(c.Args)-1
		switch {
		case is(arg, "replace"):
			o.replace = true
		case is(arg, "absttl"):
			o.absTTL = true
		case (c.Applying() || c.eff.made) && is(arg, "large"): // see emitValue
			o.large = true
		case c.Applying() && is(arg, "extend"):
			o.extend = true
		case is(arg, "idletime") && !last && o.freq < 0:
			i++
			if o.idleSec, ok = intWithin(c, i, math.MaxInt64, errInvalidIdle); !ok {
				return o, false
			}
		case is(arg, "freq") && !last && o.idleSec < 0:
			i++
			n, ok := intWithin(c, i, math.MaxUint8, errInvalidFreq)
			if !ok {
				return o, false
			}
			o.freq = int(n)
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	return o, true
}

// intWithin reads argument i as an integer from 0 to most, or replies an error: refusal where it is another integer.
func intWithin(c *Ctx, i int, most int64, refusal string) (int64, bool) {
	n, ok := IntArg(c, i)
	if ok && (n < 0 || n > most) {
		c.Out.Error(refusal)
		return 0, false
	}
	return n, ok
}

// keyRestore is RESTORE: https://redis.io/docs/latest/commands/restore/
//
// The payload is made a value before anything changes, so that a bad one leaves the key as it was.
func keyRestore(c *Ctx) {
	o, ok := parseRestoreOptions(c)
	if !ok {
		return
	}
	r := c.ref(1)
	it := c.find(r)
	if it.Exists() && !o.replace && !o.extend {
		c.Out.Error(resp.ErrBusyKey)
		return
	}
	at, ok := intWithin(c, 2, math.MaxInt64, errInvalidTTL)
	if !ok {
		return
	}
	most := c.Table.Limits.Restore
	if c.Applying() || c.eff.made {
		most = math.MaxInt
	}
	val := restoredValue(c, c.Args[3], most)
	if val == nil || !hasRoomFor(c, val) {
		return
	}
	if o.extend {
		extendValue(c, r, it, val)
		return
	}
	if at != 0 && !o.absTTL {
		at += c.Now // beyond the end of time it becomes negative, and counts as passed: so it does in Redis
	}
	restoreKey(c, r, it, val, at, o)
	c.Out.OK()
}

// restoreKey puts a value in the place of what is there, if anything. Nothing of the old key stays, not even how it was used.
func restoreKey(c *Ctx, r store.Ref, it store.Item, val restored, at int64, o restoreOptions) {
	passed := at != 0 && hasPassed(c, at)
	if it.Exists() {
		if passed {
			c.byValue()
			c.del(r, it)
			notifyDel(c, r)
			return
		}
		c.KS.Delete(r, it)
		it = c.find(r)
	}
	if passed {
		return
	}
	c.eff.large = o.large
	it = val.create(c, r, it, at)
	c.eff.large = false
	c.KS.SetAccess(it, o.idleSec, o.freq, c.Now)
	// How a key is used is known to each node for itself, so IDLETIME and FREQ stay here.
	notifyNew(c, r)
	notify(c, store.EventGeneric, "restore", r)
	emitLong(c, r, strconv.AppendInt(c.eff.num[:0], at, 10), c.Args[3], o.large)
}

// dumpRows are DUMP and RESTORE, of group "generic".
func dumpRows() []*Row {
	return []*Row{
		{
			Name: "dump", Arity: 2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.6.0",
			Complexity: "O(N*M), N being the elements and M their average size",
			Summary:    "Gets a value in a form that `RESTORE` reads.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Note: "Writes the format of Redis 7.0. Compressed strings may have other bytes than in Redis, but give the same value.",
			Fn:   keyDump,
		},
		{
			Name: "restore", Arity: -4, Flags: Write | DenyOOM | imageEffect | amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"keyspace", "dangerous"},
			Group: "generic", Since: "2.6.0",
			Complexity: "O(N*M), N being the elements and M their average size; O(N*M*log(N)) for sorted sets",
			Summary:    "Makes a key from what `DUMP` returned.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("ttl"),
				StrParam("serialized-value"),
				TokenParam("replace", "REPLACE").AddedIn("3.0.0").Opt(),
				TokenParam("absttl", "ABSTTL").AddedIn("5.0.0").Opt(),
				IntParam("seconds").WithToken("IDLETIME").AddedIn("5.0.0").Opt(),
				IntParam("frequency").WithToken("FREQ").AddedIn("5.0.0").Opt(),
			},
			History: [][2]string{
				{"3.0.0", "Takes `REPLACE`."},
				{"5.0.0", "Takes `ABSTTL`."},
				{"5.0.0", "Takes `IDLETIME` and `FREQ`."},
			},
			Note: "Reads values of Redis up to 8.0 and of Valkey up to 9. Refuses a value with more bytes behind it.",
			Fn:   keyRestore,
		},
	}
}

// SerializedLength is how many bytes Redis's file format would spend on the value, uncompressed: small integers take 2, 3 or
// 5, strings their length and a prefix of 1, 2 or 5.
func SerializedLength(it store.Item) int {
	if it.Type() != store.TypeString {
		return len(appendValue(nil, it)) - 1 // without the code
	}
	n := it.Len()
	if v, ok := it.Int(); ok && n <= 11 {
		switch {
		case v == int64(int8(v)):
			return 2
		case v == int64(int16(v)):
			return 3
		case v == int64(int32(v)):
			return 5
		}
	}
	switch {
	case n < 1<<6:
		return n + 1
	case n < 1<<14:
		return n + 2
	default:
		return n + 5
	}
}
