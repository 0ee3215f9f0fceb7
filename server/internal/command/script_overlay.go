package command

import (
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// A script with many calls predicts their replies from copies of its keys (see package longscript). This file has the
// command that fetches the copies, and the keyspace that holds them.

// maxPeekBytes is the reply size from which a peek omits all further values.
const maxPeekBytes = 1 << 20

// PeekRequest returns the internal command that copies the keys appended to it, without any side effect. It omits the
// value of a key that takes more than limit bytes.
func PeekRequest(limit int) [][]byte {
	return [][]byte{[]byte(internalNames[execPeek]), strconv.AppendInt(nil, int64(limit), 10)}
}

// replyPeek replies with the time in milliseconds, and an array for each key: the size of an omitted value or else 0,
// followed by the key's image. An empty string stands for an omitted value.
func replyPeek(c *Ctx) {
	limit, _ := store.ParseInt(c.Args[1])
	start := len(c.Out.B)
	c.Out.Array(len(c.Args) - 1)
	c.Out.Int(c.Now)
	n := 0
	each := func(args ...[]byte) {
		n++
		writeStrings(c, args)
	}
	for i := 2; i < len(c.Args); i++ {
		r, at := c.Ref(i), len(c.Out.B)
		n = 1
		switch it := c.KS.Lookup(r, c.Now, store.Hide); {
		case !it.Exists():
			c.Out.Int(0)
		case int64(it.PlainSize()) <= limit && at-start < maxPeekBytes:
			c.Out.Int(0)
			emitImage(c, r, it, each)
		case it.ExpireAt() == 0:
			c.Out.Int(int64(it.PlainSize()))
			each(setName, r.Key(), nil)
		default:
			c.Out.Int(int64(it.PlainSize()))
			each(setName, r.Key(), nil, pxatName, strconv.AppendInt(nil, it.ExpireAt(), 10))
		}
		c.Out.InsertArray(at, n)
	}
}

// Dependency says what determines the reply and the effect of a call.
type Dependency uint8

// The dependencies.
const (
	OnMore     Dependency = iota // several keys, chance or other state; also any call that may be slow
	OnMetadata                   // the existence and expiry of the key in argument 1
	OnValue                      // also the value of that key
)

// DependsOn classifies a call that has passed the arity check.
func (r *Row) DependsOn(args [][]byte) Dependency {
	startsWithKey := r.FirstKey == 1 && r.Keys == nil
	hasOneKey := startsWithKey && (r.OneKey() || len(args) == 2)
	if !hasOneKey || r.HasUnboundedWork(args) {
		return OnMore
	}
	switch r.Name {
	case "del", "unlink", "exists", "touch", "ttl", "pttl", "expiretime", "pexpiretime", "persist", "expire", "pexpire", "expireat", "pexpireat":
		return OnMetadata
	case "type":
		return OnValue
	}
	switch r.Group {
	case "string", "hash", "list", "set", "sorted-set":
		if !slices.Contains(r.Tips, "nondeterministic_output") {
			return OnValue
		}
	}
	return OnMore
}

// Overlay is a private keyspace for copies of keys. It has a single slot and database, and is for one goroutine.
type Overlay struct {
	c  Ctx
	rd resp.Reader
}

// NewOverlay returns an empty overlay that encodes values as another keyspace does. The caller must close it.
func NewOverlay(t *Table, like *store.Keyspace) *Overlay {
	ks := store.New(store.Options{Hash: func(key []byte) uint64 { return like.Ref(0, 0, key).Hash }})
	ks.SetThresholds(*like.Thresholds())
	ks.SetImportMode(like.ImportMode())
	return &Overlay{c: NewCtx(Env{KS: ks, SlotOf: func([]byte) uint16 { return 0 }, Table: t, NoBlock: true})}
}

// Close frees the overlay's memory.
func (o *Overlay) Close() { o.c.KS.Close() }

// Load replaces a key with its image from the reply to a [PeekRequest], and reports whether it succeeded.
func (o *Overlay) Load(key, image []byte, now int64) bool {
	c := &o.c
	if c.KS.MapArenas(c.KS.SetOf(0)) != nil {
		return false
	}
	if c.Now, c.Out.B = now, c.Out.B[:0]; len(image) == 0 {
		return c.Apply(0, 0, [][]byte{delName, key})
	}
	for o.rd.Feed(image); o.rd.Buffered() > 0; {
		if effect, ok, err := o.rd.Next(); !ok || err != nil || !c.Apply(0, 0, effect.Args) {
			o.rd = resp.Reader{}
			return false
		}
	}
	return true
}

// Run executes a call on a loaded key. The reply is valid until the next use of the overlay. It is nil for a read whose
// order depends on the layout of a hash table, which a copy does not share.
func (o *Overlay) Run(row *Row, args [][]byte, proto int, now int64) []byte {
	c := &o.c
	c.Args, c.Now, c.Out = args, now, resp.Writer{B: c.Out.B[:0], Proto: proto}
	if slices.Contains(row.Tips, "nondeterministic_output_order") {
		c.KS.LockSlot(0)
		it := c.KS.Lookup(c.KS.Ref(0, 0, args[1]), now, store.Hide)
		unordered := it.Exists() && it.HasLargeEncoding()
		c.KS.UnlockSlot(0)
		if unordered {
			return nil
		}
	}
	c.Execute(row)
	return c.Out.B
}

// WithMinScanCount returns the arguments of a SCAN with a COUNT of at least n. It does not hide errors in them.
func WithMinScanCount(args [][]byte, n int) [][]byte {
	c := Ctx{Call: Call{Args: args}}
	if o, ok := parseScanOptions(&c); !ok || o.count >= int64(n) {
		return args
	}
	return append(slices.Clip(args), []byte("COUNT"), strconv.AppendInt(nil, int64(n), 10))
}
