package hll

import (
	"bytes"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/hll"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errNotHLL     = "WRONGTYPE Key is not a valid HyperLogLog string value."
	errCorruptHLL = "INVALIDOBJ Corrupted HLL object detected"
)

var (
	appendName   = []byte("APPEND")
	setrangeName = []byte("SETRANGE")
)

// sparseMax returns the size at which a sparse HyperLogLog becomes dense. Replicas have no limit, because the
// primary replicates that conversion by value.
func sparseMax(c *command.Ctx) int {
	if c.Applying() {
		return math.MaxInt
	}
	return c.KS.Thresholds().HLLSparse
}

// loadSketch returns the HyperLogLog in an existing item, or replies with an error.
func loadSketch(c *command.Ctx, it store.Item) (hll.Sketch, bool) {
	if command.RejectWrongType(c, it, store.TypeString) {
		return nil, false
	}
	if b := it.Value(); hll.Valid(b) {
		return b, true
	}
	c.Out.Error(errNotHLL)
	return nil, false
}

// mutableSketch is loadSketch for editing in place. As in Redis, it converts the value to the raw encoding even if
// nothing else changes. The conversion is replicated separately.
func mutableSketch(c *command.Ctx, r store.Ref, it store.Item) (store.Item, hll.Sketch, bool) {
	s, ok := loadSketch(c, it)
	if !ok || it.Encoding() == store.EncRaw {
		return it, s, ok
	}
	it, s = c.KS.Resize(r, it, len(s), c.Now)
	c.Emit(r.Slot, r.DB, appendName, r.Key(), nil)
	return it, s, true
}

func pfadd(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	var s hll.Sketch
	if it.Exists() {
		var ok bool
		if it, s, ok = mutableSketch(c, r, it); !ok {
			return
		}
		if s.Dense() {
			addDense(c, r, it, s)
			return
		}
	}
	addSparse(c, r, it, s)
}

// addDense adds the elements of PFADD in place.
func addDense(c *command.Ctx, r store.Ref, it store.Item, s hll.Sketch) {
	changed := int64(0)
	for _, element := range c.Args[2:] {
		index, rank := hll.Position(element)
		if s.Register(index) >= rank {
			continue
		}
		if changed == 0 {
			_, s = c.Resize(r, it, len(s))
		}
		changed = 1
		s.SetRegister(index, rank)
	}
	if changed > 0 {
		s.Invalidate()
		command.Notify(c, store.EventString, "pfadd", r)
	}
	c.Out.Int(changed)
}

// addSparse adds PFADD's elements copy-on-write, so that a corrupt sketch stays unchanged. s is empty for a new key.
func addSparse(c *command.Ctx, r store.Ref, it store.Item, s hll.Sketch) {
	w := hll.NewWriter(s, c.Scratch, sparseMax(c))
	for _, element := range c.Args[2:] {
		index, rank := hll.Position(element)
		if !w.Raise(index, rank) {
			c.Out.Error(errCorruptHLL)
			return
		}
	}
	if !w.Changed() {
		c.Out.Int(0)
		return
	}
	c.Out.Int(1)
	s, c.Scratch = w.Finish()
	var at int64
	if it.Exists() {
		at = it.ExpireAt()
	}
	if s.Dense() {
		c.ReplicateByValue() // a replica's sparse limit may differ
	}
	c.SetAs(r, it, s, store.EncRaw, at)
	command.NotifyWrite(c, store.EventString, "pfadd", r, it)
}

func pfcount(c *command.Ctx) {
	if len(c.Args) == 2 {
		countOne(c)
		return
	}
	if command.RejectRepeatedStrings(c, 1, len(c.Args)) {
		return
	}
	var all hll.Registers
	for i := 1; i < len(c.Args); i++ {
		if it := c.LookupRead(c.Ref(i)); it.Exists() {
			s, ok := loadSketch(c, it)
			if !ok {
				return
			}
			if !all.Merge(s) {
				c.Out.Error(errCorruptHLL)
				return
			}
		}
	}
	c.Out.Int(int64(all.Estimate()))
}

// countOne implements PFCOUNT of one key. The sketch caches its cardinality, where GET can see it, so those eight bytes
// are replicated with SETRANGE.
func countOne(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupRead(r)
	if !it.Exists() {
		c.Out.Int(0)
		return
	}
	var s hll.Sketch
	var ok bool
	if c.ReadsReplica() {
		s, ok = loadSketch(c, it)
	} else {
		it, s, ok = mutableSketch(c, r, it)
	}
	if !ok {
		return
	}
	n, ok := s.Cached()
	if !ok {
		was := n
		if n, ok = s.Estimate(); !ok {
			c.Out.Error(errCorruptHLL)
			return
		}
		if n != was && !c.ReadsReplica() {
			_, s = c.KS.Resize(r, it, len(s), c.Now)
			offset, cached := s.SetCached(n)
			c.Emit(r.Slot, r.DB, setrangeName, r.Key(), c.FormatInt(offset), cached)
		}
	}
	c.Out.Int(int64(n))
}

// gatherPfcount implements PFCOUNT of keys on several primaries.
func gatherPfcount(c *command.Ctx, replies [][]byte) {
	var all hll.Registers
	for _, reply := range replies {
		v, ok := resp.ParseBulk(reply)
		switch {
		case resp.IsError(reply):
			c.Out.Raw(reply)
			return
		case !ok:
			c.Out.Error(resp.ErrInternal)
			return
		case v == nil:
			continue
		case !hll.Valid(v):
			c.Out.Error(errNotHLL)
			return
		case !all.Merge(v):
			c.Out.Error(errCorruptHLL)
			return
		}
	}
	c.Out.Int(int64(all.Estimate()))
}

func pfmerge(c *command.Ctx) {
	if command.RejectRepeatedStrings(c, 1, len(c.Args)) {
		return
	}
	var all hll.Registers
	dense := false
	for i := 1; i < len(c.Args); i++ {
		if it := c.LookupRead(c.Ref(i)); it.Exists() {
			s, ok := loadSketch(c, it)
			if !ok {
				return
			}
			if !all.Merge(s) {
				c.Out.Error(errCorruptHLL)
				return
			}
			dense = dense || s.Dense()
		}
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	var at int64
	var s hll.Sketch
	if it.Exists() {
		it, s, _ = mutableSketch(c, r, it) // cannot fail: the loop above validated this key
		at = it.ExpireAt()
	}
	w := hll.NewWriter(s, c.Scratch, sparseMax(c))
	w.Fill(&all, dense)
	s, c.Scratch = w.Finish()
	if !it.Exists() || !bytes.Equal(s, it.Value()) {
		c.SetAs(r, it, s, store.EncRaw, at)
	}
	command.NotifyStore(c, c.Row, r, it, false)
	c.Out.OK()
}
