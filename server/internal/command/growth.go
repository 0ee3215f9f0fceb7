package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Growth of values.
//
// A write is admitted by the length of its request, and eviction catches up afterwards. But SETBIT or COPY can allocate
// hundreds of megabytes for a few bytes of request, and the process would be killed before any eviction. So such a
// command is checked before it changes anything, and gets OOM if the memory does not fit.
//
// If the growth follows from the arguments and the keys' sizes, the row has a function Grows, and checkCapacity does
// the rest. Outside scripts, such a call can also wait for eviction: see [Ctx.BytesToEvict]. A handler
// that knows the size only once it has its result calls [Ctx.ExceedsMaxMemory] or [RejectResult].
// TestGrowthIsChecked has a case for every command that must do one or the other.

// Growth is the memory that a call needs besides that of its arguments, in bytes.
type Growth struct {
	Allocated int // how much the call allocates; it may be too high only if it fits
	Value     int // how many bytes it adds to the keys; 0 if that is only estimated
	Buffered  int // what replication may copy meanwhile; it is evicted too, but is no reason for a refusal
}

// Growth below these sizes is left to eviction. The commands of a transaction or script run without any in between.
const minCheckedGrowth, minCheckedNestedGrowth = LongArgument, 1 << 10

// mayRefuseGrowth is false for a write that has been decided elsewhere: by a replica's primary, or by a coordinator.
func (c *Ctx) mayRefuseGrowth() bool {
	decided := c.Applying() || c.eff.generated && !c.eff.temporary
	return c.Node != nil && !decided
}

// freeFootprint returns the bytes that the keyspace can still take before the kernel may kill the process.
func (c *Ctx) freeFootprint() int64 {
	return c.Node.MaxFootprint() - c.KS.Footprint() - c.KS.Overhead().Total()
}

// lacksCapacity reports whether n more bytes do not fit in addition to all present values.
func (c *Ctx) lacksCapacity(n int) bool {
	checked := n >= minCheckedGrowth || n >= minCheckedNestedGrowth && c.nested()
	return checked && int64(n) > c.freeFootprint()
}

func (c *Ctx) neverFits(value int) bool {
	limit := c.Node.MaxMemory()
	return limit > 0 && int64(value) > limit
}

// ExceedsMaxMemory reports whether a value of n bytes could never fit, so that a short command must not create it.
// A large one must also fit in addition to all present values, since eviction comes later, and growth may copy the old
// value. A replica cannot refuse what its primary has accepted, and always gets false.
func (c *Ctx) ExceedsMaxMemory(n int) bool {
	if c.Node == nil || c.Applying() {
		return false
	}
	return c.neverFits(n) || c.lacksCapacity(n) && !c.mayUseReserve(n)
}

// failsPartly reports whether a refusal of the call would leave its transaction or script partly applied.
func (c *Ctx) failsPartly() bool {
	return c.mode == modeTransaction || c.mode == modeScript && c.script.admitted
}

// mayUseReserve reports whether n bytes that do not fit may take a part of the process's reserve until eviction has
// caught up. That is the lesser evil for a call that fails partly, because it cannot wait for eviction either.
func (c *Ctx) mayUseReserve(n int) bool {
	const most, divisor = 24 << 20, 8 // half of the smallest sizing.Reserve of a container of 256 MB or more
	return c.failsPartly() && int64(n)-min(most, c.Node.MaxFootprint()/divisor) <= c.freeFootprint()
}

// growthLimit returns how many bytes one call may add to the keys even if the process has more memory, or 0 for any
// number. That is maxmemory, unless the call fails partly.
func (c *Ctx) growthLimit() int64 {
	if c.failsPartly() {
		return 0
	}
	return c.Node.MaxMemory()
}

// Exceeds reports whether a call must be refused for its growth.
func (c *Ctx) Exceeds(g Growth) bool {
	if g.Allocated <= 0 || !c.mayRefuseGrowth() {
		return false
	}
	if g.Value >= minCheckedGrowth {
		if limit := c.growthLimit(); limit > 0 && int64(g.Value) > limit {
			return true
		}
	}
	copied := g.Buffered
	if c.eff.byValue { // replication copies the result
		copied = max(copied, g.Allocated)
	}
	return c.lacksCapacity(g.Allocated) && !c.mayUseReserve(g.Allocated+copied)
}

func rejectGrowth(c *Ctx, g Growth) bool {
	if !c.Exceeds(g) {
		return false
	}
	c.Out.Error(resp.ErrOOM)
	return true
}

// ExceedsResult reports whether [RejectResult] would refuse a result of n bytes.
func (c *Ctx) ExceedsResult(n int) bool { return c.Exceeds(Growth{Allocated: n, Value: n}) }

// RejectResult replies with an error and returns true if a computed result of n bytes does not fit.
func RejectResult(c *Ctx, n int) bool { return rejectGrowth(c, Growth{Allocated: n, Value: n}) }

// WaitsForMemory reports whether a call that needs n bytes waits for eviction. RENAME does only for a large copy. A
// script does, because it may write thousands of keys, and evicts only before the first.
func (r *Row) WaitsForMemory(n int) bool {
	allocates := r.Has(DenyOOM) || r.Has(Write) && r.RunsScript()
	return allocates || r.Grows != nil && n >= minCheckedGrowth
}

// evictedDivisor limits the growth for which a call waits to a quarter of maxmemory. Its replicas must allocate as
// much at once, without waiting for eviction.
const evictedDivisor = 4

// BytesToEvict returns the memory for the growth of a call or transaction if that fits only after eviction, and
// otherwise 0. The caller must hold no latch. It does not disturb the call that c has loaded.
func (c *Ctx) BytesToEvict(row *Row, args [][]byte, db int) int {
	if row.Grows == nil && !row.IsTransaction() {
		return 0
	}
	return c.bytesToEvict(row, args, db)
}

func (c *Ctx) bytesToEvict(row *Row, args [][]byte, db int) (n int) {
	if c.Node == nil || !row.ArityOK(len(args)) {
		return 0
	}
	most := c.Node.MaxMemory() / evictedDivisor
	switch {
	case most == 0 || 2*most <= c.freeFootprint():
		return 0
	case row.Grows != nil:
		return c.growthToEvict(row, args, db, most)
	}
	for p := readPlan(args); p.next(); {
		if called := c.Table.Lookup(p.args); !p.watched() && called != nil && called.Grows != nil && called.ArityOK(len(p.args)) {
			n += c.growthToEvict(called, p.args, int(p.info&planDB), most)
		}
	}
	return n
}

// growthToEvict is BytesToEvict for a row with Grows. It returns 0 if the call allocates more than most.
func (c *Ctx) growthToEvict(row *Row, args [][]byte, db int, most int64) int {
	set, ok := c.latchesOf(row, args)
	if !ok {
		return 0
	}
	c.KS.Lock(set)
	g := row.Grows(GrowthCall{c: c, Args: args, db: db})
	c.KS.Unlock(set)
	if int64(g.Allocated) > most || c.neverFits(g.Value) || !c.lacksCapacity(g.Allocated+g.Buffered) {
		return 0
	}
	return g.Allocated + g.Buffered
}

// latchesOf returns the latches of a call's keys, or false if the call is invalid.
func (c *Ctx) latchesOf(row *Row, args [][]byte) (set store.LockSet, ok bool) {
	if row.keyed == keyOne {
		return c.KS.SetOf(c.SlotOf(args[row.FirstKey])), true
	}
	pos, err := row.KeyPositions(args, nil)
	for _, i := range pos {
		set |= c.KS.SetOf(c.SlotOf(args[i]))
	}
	return set, err == nil && len(pos) > 0
}

// checkGrowth reports whether the growth of a row with Grows fits, and replies with an error if not.
func checkGrowth(c *Ctx, row *Row) bool {
	if !c.mayRefuseGrowth() {
		return true
	}
	if _, built := PreparedValue(c).(*BuiltValue); built { // a worker has allocated the result already
		return true
	}
	return !rejectGrowth(c, row.Grows(c.GrowthCall()))
}

// GrowthCall is the argument of Row.Grows. The call has the row's arity, but may be invalid otherwise.
type GrowthCall struct {
	c    *Ctx
	Args [][]byte
	db   int
}

// GrowthCall returns the running call, for a handler that estimates its memory as Row.Grows would.
func (c *Ctx) GrowthCall() GrowthCall { return GrowthCall{c: c, Args: c.Args, db: c.DB} }

// Fits reports whether n more bytes fit in addition to all present values.
func (g GrowthCall) Fits(n int) bool { return g.c.Node == nil || !g.c.lacksCapacity(n) }

// Hash hashes a member with the keyspace's seed, so that clients cannot bias a sample.
func (g GrowthCall) Hash(member []byte) uint64 { return g.c.KS.Ref(0, 0, member).Hash }

// Item looks up the key in argument i. It counts no access, and ignores the key's expiry.
func (g GrowthCall) Item(i int) store.Item {
	key := g.Args[i]
	return g.c.KS.Lookup(g.c.KS.Ref(g.c.SlotOf(key), g.db, key), 0, store.Expired)
}

// Size returns the uncompressed size in bytes of the key in argument i, or 0 if there is none.
func (g GrowthCall) Size(i int) int {
	if it := g.Item(i); it.Exists() {
		return it.PlainSize()
	}
	return 0
}

// StringLen returns the length of the string in the key of argument i, or 0 if there is none.
func (g GrowthCall) StringLen(i int) int {
	if it := g.Item(i); it.Exists() && it.Type() == store.TypeString {
		return it.Len()
	}
	return 0
}

// Extend returns the growth of the string in the key of argument 1 to at least n bytes, of which the call carries some.
func (g GrowthCall) Extend(n int64, carried int) Growth {
	mayExpand := n > 0 && g.c.KS.Compression() != store.CompressNone
	if n < minCheckedNestedGrowth && !mayExpand || n > MaxString { // the handler reports an excessive length
		return Growth{}
	}
	return StringGrowth(g.Item(1), int(n), carried)
}

// StringGrowth returns the growth of a string to at least n bytes, of which the call carries some.
func StringGrowth(it store.Item, n, carried int) Growth {
	switch {
	case !it.Exists():
		return Growth{Allocated: n - carried, Value: n - carried}
	case it.IsCompressed(): // an edit makes it plain
		n = max(n, it.Len())
		return Growth{Allocated: n, Value: max(0, n-it.Size()-carried)}
	case it.Type() != store.TypeString || n <= it.Len():
		return Growth{}
	}
	return Growth{Allocated: max(1, it.ResizeCost(n)-carried), Value: max(0, n-it.Len()-carried)}
}

// sourceCopy returns the growth for a copy of the key in argument 1.
func (g GrowthCall) sourceCopy() Growth {
	size := g.Size(1)
	return Growth{Allocated: size, Buffered: size}
}

// destinationExists reports whether the key in argument 2 exists, and has not expired.
func (g GrowthCall) destinationExists() bool {
	it := g.Item(2)
	return it.Exists() && (it.ExpireAt() == 0 || it.ExpireAt() > g.c.Now)
}

func copyGrowth(g GrowthCall) Growth {
	to, replaces := g, false
	for i := 3; i < len(g.Args); i++ {
		replaces = replaces || IsWord(g.Args[i], "replace")
		if db, ok := store.ParseInt(g.Args[i]); ok && db >= 0 && db < store.Databases {
			to.db = int(db)
		}
	}
	if !replaces && to.destinationExists() {
		return Growth{}
	}
	return g.sourceCopy()
}

func renamenxGrowth(g GrowthCall) Growth {
	if g.destinationExists() {
		return Growth{}
	}
	return renameGrowth(g)
}

// renameGrowth counts the copy of a value that changes its slot. The source is freed only afterwards.
func renameGrowth(g GrowthCall) Growth {
	if g.c.SlotOf(g.Args[1]) == g.c.SlotOf(g.Args[2]) {
		return Growth{}
	}
	return g.sourceCopy()
}

// imageFits reports whether this node has the memory to send an item's image, which is copied several times on its way.
// The image of a collection is smaller than the collection.
func imageFits(c *Ctx, it store.Item) bool {
	const stringCopies, collectionCopies = 3, 2
	n := it.PlainSize()
	if n < minCheckedGrowth || c.Node == nil {
		return true
	}
	if it.Object() != nil {
		return int64(n*collectionCopies) <= c.freeFootprint()
	}
	return int64(n*stringCopies) <= c.freeFootprint()
}

// restoreLimit returns how many bytes of strings a payload from a client may decode to. Compressed strings are first
// expanded on the heap, and so take twice their size.
func restoreLimit(c *Ctx, payload []byte) int {
	limit := c.Table.Limits.Restore
	const mostCompression = 128 // LZF's is 88
	if len(payload) < minCheckedGrowth/mostCompression || !c.mayRefuseGrowth() {
		return limit
	}
	capacity := c.freeFootprint() / 2
	if most := c.growthLimit(); most > 0 {
		capacity = min(capacity, most)
	}
	return int(min(int64(limit), int64(len(payload))+max(capacity, minCheckedGrowth)))
}
