package command

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// DUMP and RESTORE use [rdb] payloads, which are compatible with Redis and Valkey.

// appendValue appends the item's RDB type code and contents.
func (t *Table) appendValue(dst []byte, it store.Item) []byte {
	if it.Type().IsOpaque() {
		return t.opaqueType(it).appendValue(dst, it.Value())
	}
	return t.coreType(it).Encode(dst, it)
}

// appendExact is appendValue for another ringcache node. It preserves the encoding.
func (t *Table) appendExact(dst []byte, it store.Item) []byte {
	if it.Type().IsOpaque() {
		return t.appendValue(dst, it)
	}
	return t.coreType(it).EncodeExact(dst, it)
}

// RestoredString is a decoded string, which may alias the payload. RESTORE replicates a short one as SET.
type RestoredString []byte

// Create implements [Restored].
func (s RestoredString) Create(c *Ctx, r store.Ref, it store.Item, at int64, _ bool) store.Item {
	return c.KS.Set(r, it, s, at, c.Now)
}

// BlockBytes implements [Restored].
func (s RestoredString) BlockBytes() int { return store.BlocksFor(len(s)) }

const (
	errPayload     = "ERR DUMP payload version or checksum are wrong"
	errDumpFormat  = "ERR Bad data format"
	errInvalidTTL  = "ERR Invalid TTL value, must be >= 0"
	errInvalidIdle = "ERR Invalid IDLETIME value, must be >= 0"
	errInvalidFreq = "ERR Invalid FREQ value, must be >= 0 and <= 255"
)

func keyDump(c *Ctx) {
	it := c.LookupRead(c.Ref(1))
	if !it.Exists() {
		c.Out.Null()
		return
	}
	if dumpIncrementally(c, it) {
		return
	}
	at := len(c.Out.B)
	if !GrowReply(c, it.PlainSize()) {
		return
	}
	c.Out.B = rdb.AppendFooter(c.Table.appendValue(c.Out.B, it), at)
	c.Out.InsertBulk(at)
}

// decodePayload returns the payload's value, or an error reply. Its strings may total at most limit bytes.
func (t *Table) decodePayload(payload []byte, limit int) (val Restored, errText string) {
	r, err := rdb.Open(payload, limit)
	if err != nil {
		return nil, errPayload
	}
	code, err := r.Type()
	if err != nil {
		return nil, errDumpFormat
	}
	if code == rdb.TypeModule {
		if val, err = t.decodeOpaque(&r); err != nil {
			return nil, errDumpFormat + ": " + OneLine(err.Error())
		}
		return val, ""
	}
	ct, known := t.core.byCode[code]
	if !known {
		return nil, errDumpFormat
	}
	switch val, err = ct.Decode(code, &r); {
	case r.OverLimit() && limit < t.Limits.Restore: // see restoreLimit
		return nil, resp.ErrOOM
	case err != nil || r.Remaining() != 0:
		return nil, errDumpFormat
	}
	return val, ""
}

type restoreOptions struct {
	replace, absTTL bool
	large, extend   bool  // internal options, which clients cannot send: see restoreEffect and ChunkEncoder
	idleSec         int64 // IDLETIME, or -1 if not given
	freq            int   // FREQ, or -1 if not given
}

// parseRestoreOptions replies with an error on failure. Options may repeat, but IDLETIME and FREQ exclude each other.
func parseRestoreOptions(c *Ctx) (o restoreOptions, ok bool) {
	o.idleSec, o.freq = -1, -1
	for i := 4; i < len(c.Args); i++ {
		arg, last := c.Args[i], i == len(c.Args)-1
		switch {
		case IsWord(arg, "replace"):
			o.replace = true
		case IsWord(arg, "absttl"):
			o.absTTL = true
		case (c.Applying() || c.eff.generated) && IsWord(arg, "large"):
			o.large = true
		case c.Applying() && IsWord(arg, "extend"):
			o.extend = true
		case IsWord(arg, "idletime") && !last && o.freq < 0:
			i++
			if o.idleSec, ok = IntWithin(c, i, math.MaxInt64, errInvalidIdle); !ok {
				return o, false
			}
		case IsWord(arg, "freq") && !last && o.idleSec < 0:
			i++
			n, ok := IntWithin(c, i, math.MaxUint8, errInvalidFreq)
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

// keyRestore implements RESTORE. It decodes the payload first, so that a corrupt one leaves the key unchanged.
func keyRestore(c *Ctx) {
	o, ok := parseRestoreOptions(c)
	if !ok {
		return
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if it.Exists() && !o.replace && !o.extend {
		c.Out.Error(resp.ErrBusyKey)
		return
	}
	at, ok := IntWithin(c, 2, math.MaxInt64, errInvalidTTL)
	if !ok {
		return
	}
	limit := restoreLimit(c, c.Args[3])
	if c.Applying() || c.eff.generated {
		limit = math.MaxInt
	}
	d := restoredValue(c, c.Args[3], limit)
	if d.val == nil || !checkRestoreCapacity(c, d.val) {
		return
	}
	if o.extend {
		if more, ok := d.val.(Extender); ok {
			more.Extend(c, r, it)
		} else {
			c.Out.Error(resp.ErrWrongType)
		}
		return
	}
	if at != 0 && !o.absTTL {
		at += c.Now // as in Redis, an overflow counts as already expired
	}
	restoreKey(c, r, it, d, at, o)
	c.Out.OK()
}

// restoreKey replaces the key with d's value, and discards its old LRU/LFU data.
func restoreKey(c *Ctx, r store.Ref, it store.Item, d decodedPayload, at int64, o restoreOptions) {
	expired := at != 0 && AlreadyExpired(c, at)
	if it.Exists() {
		if expired {
			c.ReplicateByValue()
			c.Del(r, it)
			NotifyDel(c, r)
			return
		}
		c.KS.Delete(r, it)
		it = c.LookupWrite(r)
	}
	if expired {
		return
	}
	it = d.val.Create(c, r, it, at, o.large)
	c.KS.SetAccess(it, o.idleSec, o.freq, c.Now)
	// LRU/LFU data is local to each node, so IDLETIME and FREQ are not replicated.
	NotifyNew(c, r)
	Notify(c, store.EventGeneric, "restore", r)
	expiry := strconv.AppendInt(c.eff.num[:0], at, 10)
	switch s, ok := d.val.(RestoredString); {
	case !ok || len(s) > maxRestoredAsSet:
		emitRestore(c, r, expiry, d.payload, o.large)
	case at == 0:
		c.ReplicateAs(r.Slot, r.DB, setName, r.Key(), s)
	default:
		c.ReplicateAs(r.Slot, r.DB, setName, r.Key(), s, pxatName, expiry)
	}
}

// maxRestoredAsSet is the longest restored string, in bytes, that is replicated as SET, which spares replicas the
// checksum and the decoding. A longer string may be much smaller as a compressed payload.
const maxRestoredAsSet = 1024

func dumpRows() []*Row {
	return []*Row{
		{
			Name: "dump", Arity: 2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.6.0",
			Complexity: "O(N*M) for N elements of average size M",
			Summary:    "Serializes a value for `RESTORE`.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Note: "Uses the format of Redis 7.0, or the oldest later one that holds the value's field TTLs, `IDMP` or `XNACK` " +
				"state. Compressed strings may differ from Redis's byte for byte, but restore to the same value.",
			Fn: keyDump,
		},
		{
			Name: "restore", Arity: -4, Flags: Write | DenyOOM | ImageEffect | Amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"keyspace", "dangerous"},
			Group: "generic", Since: "2.6.0",
			Complexity: "O(N*M) for N elements of average size M, or O(N*M*log(N)) for sorted sets",
			Summary:    "Creates a key from a `DUMP` payload.",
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
				{"3.0.0", "Accepts `REPLACE`."},
				{"5.0.0", "Accepts `ABSTTL`."},
				{"5.0.0", "Accepts `IDLETIME` and `FREQ`."},
			},
			Note: "Accepts payloads of any Redis or Valkey version whose type it knows, but no arrays, vector sets or types of missing modules. " +
				"Rejects trailing bytes after the value.",
			Fn: keyRestore, // for Needs, see setRestoreLevels
		},
	}
}

// SerializedLength returns the size of the value in an RDB file, in bytes. Strings count as uncompressed.
func (t *Table) SerializedLength(it store.Item) int {
	if it.Type() != store.TypeString {
		return len(t.appendValue(nil, it)) - 1 // excludes the RDB type byte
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
