package command

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
	"sync"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Batches.
//
// Commands of one pipeline that must run in order would take a round trip each. So the client's node sends them as the
// members of one request, with one write ID and one Caller:
//
//	name | epoch | number of slots | a key for each slot | the RESP request of each member
//
// The keys are stand-ins that only declare the slots, so that routing and deduplication work as for any command. The
// primary of the first slot runs any prefix of the members, and returns an array of their replies.

const batchName = "exec-batch"

// Limits of a batch. They bound how long it occupies an event loop, and how many slots it locks.
const (
	MaxBatchMembers = 256
	MaxBatchBytes   = 64 << 10 // of the members' requests together
	MaxBatchSlots   = 2048
)

// batchFirstKey is the position of the key that declares the coordinator's slot.
const batchFirstKey = 3

// EmptyBatchReply is the reply to a batch of which no member ran.
var EmptyBatchReply = []byte("*0\r\n")

var errBatch = errors.New("ERR malformed batch request")

// batchRow returns the row of a batch. Statistics do not report it, because they count its members.
func (t *Table) batchRow() *Row {
	return &Row{
		Name: batchName, entry: entry{fullName: batchName, keyed: keyMany, number: t.Len()}, Group: "generic",
		Arity: -5, Flags: Write | FreesMemory | MovableKeys | batch, Keys: batchKeys, Fn: runBatch,
	}
}

// IsBatch reports whether the row is the internal request that carries a batch.
func (r *Row) IsBatch() bool { return r.Has(batch) }

// cutBatch splits the arguments of a batch, which have passed the arity check.
func cutBatch(args [][]byte) (keys, members [][]byte, err error) {
	rest := args[batchFirstKey:]
	n, ok := store.ParseInt(args[2])
	if !ok || n < 1 || n > int64(min(MaxBatchSlots, len(rest)-1)) {
		return nil, nil, errBatch
	}
	if len(rest[n:]) > MaxBatchMembers {
		return nil, nil, errBatch
	}
	return rest[:n], rest[n:], nil
}

// BatchEpoch returns the epoch of the cluster map under which a batch was first sent, or 0 if it is malformed.
func BatchEpoch(args [][]byte) uint64 {
	if epoch, ok := store.ParseInt(args[1]); ok && epoch > 0 {
		return uint64(epoch)
	}
	return 0
}

func batchKeys(args [][]byte, dst []int) ([]int, error) {
	keys, _, err := cutBatch(args)
	for i := range keys {
		dst = append(dst, batchFirstKey+i)
	}
	return dst, err
}

// standInKeys returns a key for each slot. CRC16 maps two bytes one to one, so these reach every slot.
var standInKeys = sync.OnceValue(func() *[ring.Slots][2]byte {
	keys := new([ring.Slots][2]byte)
	for n := range 1 << 16 {
		var key [2]byte
		binary.BigEndian.PutUint16(key[:], uint16(n))
		keys[ring.SlotOf(key[:])] = key
	}
	return keys
})

// dependsOnlyOnKeys reports whether the row is a plain command that uses nothing but keys.
func (r *Row) dependsOnlyOnKeys() bool {
	const excluded = NoMulti | Protected | PubSub | Blocking | scripted
	return r.Queueable() && r.Flags&excluded == 0
}

// movesValues reports whether a call on several nodes may have to send whole values between them.
func (r *Row) movesValues() bool { return r.Flags&(StoresResult|readsPatterns) != 0 }

// CanJoinBatch reports whether a request may be a member of a batch: it has keys, and is a command that depends only on
// them, a transaction of such commands without WATCH, a script or a function. row may be nil.
func (t *Table) CanJoinBatch(row *Row, args [][]byte) bool {
	switch {
	case row == nil || !row.ArityOK(len(args)) || row.Has(allSlots):
		return false
	case row.IsTransaction():
		return t.isPlainTransaction(args)
	case row.RunsScript():
		n, ok := store.ParseInt(args[2])
		return ok && n > 0 && n <= int64(len(args)-3)
	case !row.dependsOnlyOnKeys() || row.IsSlow(args) || t.NeedsUndeclaredKeys(row, args, ring.SlotOf):
		return false
	case t.index.find(args[0]) == nil: // a request between nodes
		return false
	}
	// Outside a batch, a command such as MSET needs no slot locks, and one such as RENAME may use a worker.
	needsOneSlot := row.Split != NoSplit || row.MayBeAtomic || row.movesValues()
	if row.OneKey() || row.Keys == nil && !needsOneSlot {
		return row.FirstKey < len(args)
	}
	pos, err := row.KeyPositions(args, nil)
	if err != nil || len(pos) == 0 {
		return false
	}
	first := ring.SlotOf(args[pos[0]])
	return !needsOneSlot || !slices.ContainsFunc(pos[1:], func(i int) bool { return ring.SlotOf(args[i]) != first })
}

// isPlainTransaction reports whether a transaction has keys, watches none, and depends on nothing else.
func (t *Table) isPlainTransaction(args [][]byte) bool {
	p, keyed := readPlan(args), false
	for p.next() {
		row := t.Lookup(p.args)
		if p.watched() || p.generated() || row == nil {
			return false
		}
		if !row.dependsOnlyOnKeys() || row.movesValues() || !row.ArityOK(len(p.args)) {
			return false
		}
		keyed = keyed || row.OneKey() || hasKeys(row, p.args)
	}
	return keyed && !p.malformed
}

// BatchBuilder encodes a batch. The zero value is empty.
type BatchBuilder struct {
	Epoch uint64 // see BatchEpoch

	members  [][]byte
	bytes    int
	slots    []uint16
	declared ring.SlotSet
}

// Add appends a request that [Table.CanJoinBatch] accepts, and whose keys are in slots. It returns false, and adds
// nothing, if the batch would exceed a limit. The builder retains raw until Reset.
func (b *BatchBuilder) Add(raw []byte, slots []uint16) bool {
	if len(b.members) == MaxBatchMembers || b.bytes+len(raw) > MaxBatchBytes {
		return false
	}
	before := len(b.slots)
	for _, slot := range slots {
		if !b.declared.Has(slot) {
			b.declared.Add(slot)
			b.slots = append(b.slots, slot)
		}
	}
	if len(b.slots) > MaxBatchSlots {
		b.truncateSlots(before)
		return false
	}
	b.members, b.bytes = append(b.members, raw), b.bytes+len(raw)
	return true
}

func (b *BatchBuilder) truncateSlots(n int) {
	for _, slot := range b.slots[n:] {
		b.declared.Remove(slot)
	}
	b.slots = b.slots[:n]
}

// Len returns the number of members.
func (b *BatchBuilder) Len() int { return len(b.members) }

// Slots returns the members' distinct slots in the order of their first use. It is valid until the builder changes.
func (b *BatchBuilder) Slots() []uint16 { return b.slots }

// Append appends the request as RESP. coordinator must be one of the batch's slots.
func (b *BatchBuilder) Append(dst []byte, coordinator uint16) []byte {
	const framing = 12 // at most, in bytes per argument
	args, keys := batchFirstKey+len(b.slots)+len(b.members), standInKeys()
	w := resp.Writer{B: slices.Grow(dst, len(batchName)+b.bytes+framing*(1+args))}
	w.Array(args)
	w.BulkString(batchName)
	w.BulkString(strconv.FormatUint(b.Epoch, 10))
	w.BulkString(strconv.Itoa(len(b.slots)))
	w.Bulk(keys[coordinator][:])
	for _, slot := range b.slots {
		if slot != coordinator {
			w.Bulk(keys[slot][:])
		}
	}
	for _, raw := range b.members {
		w.Bulk(raw)
	}
	return w.B
}

// Reset empties the builder.
func (b *BatchBuilder) Reset() {
	b.truncateSlots(0)
	clear(b.members)
	b.members, b.bytes = b.members[:0], 0
}

// BatchMember is a request in a batch.
type BatchMember struct {
	Row   *Row
	Args  [][]byte
	Raw   []byte
	Slots []uint16 // the slot of each key; never empty
}

// BatchParser decodes batches, and reuses its memory. The zero value is ready to use.
type BatchParser struct {
	members []BatchMember
	args    [][]byte
	slots   []uint16
	pos     []int
}

// Parse returns the members of a batch that has passed the arity check. It fails if the batch exceeds a limit, or if a
// member is not allowed or uses an undeclared slot. The result aliases the bytes of args, and is valid until the
// parser's next use.
func (p *BatchParser) Parse(t *Table, args [][]byte) ([]BatchMember, error) {
	p.Release()
	keys, members, err := cutBatch(args)
	if err != nil {
		return nil, err
	}
	var declared ring.SlotSet
	for _, key := range keys {
		slot := ring.SlotOf(key)
		if declared.Has(slot) {
			return nil, errBatch
		}
		declared.Add(slot)
	}
	const usualKeys, maxUsualArgs = 2, 16 // of a member
	usualArgs, _, _ := resp.ParseArray(members[0])
	usualArgs = min(usualArgs, maxUsualArgs)
	p.members = slices.Grow(p.members, len(members))
	p.args, p.slots = slices.Grow(p.args, usualArgs*len(members)), slices.Grow(p.slots, usualKeys*len(members))
	size := 0
	for _, raw := range members {
		if size += len(raw); size > MaxBatchBytes || !p.addMember(t, raw, &declared) {
			return nil, errBatch
		}
	}
	return p.members, nil
}

// Release drops the parser's references to the last batch.
func (p *BatchParser) Release() {
	clear(p.members)
	clear(p.args)
	p.members, p.args, p.slots = p.members[:0], p.args[:0], p.slots[:0]
}

// addMember decodes a member, and reports whether it is valid.
func (p *BatchParser) addMember(t *Table, raw []byte, declared *ring.SlotSet) bool {
	args := p.splitArgs(raw)
	if len(args) == 0 {
		return false
	}
	row := t.LookupInternal(args)
	if !t.CanJoinBatch(row, args) {
		return false
	}
	p.pos, _ = row.KeyPositions(args, p.pos[:0]) // CanJoinBatch has validated the keys
	first := len(p.slots)
	for _, i := range p.pos {
		slot := ring.SlotOf(args[i])
		if !declared.Has(slot) {
			return false
		}
		p.slots = append(p.slots, slot)
	}
	p.members = append(p.members, BatchMember{Row: row, Args: args, Raw: raw, Slots: slices.Clip(p.slots[first:])})
	return true
}

// splitArgs returns the arguments of raw, or nil unless it is exactly one request.
func (p *BatchParser) splitArgs(raw []byte) [][]byte {
	n, rest, ok := resp.ParseArray(raw)
	if !ok || raw[0] != '*' {
		return nil
	}
	first := len(p.args)
	for range n {
		var arg []byte
		if arg, rest, ok = resp.CutArg(rest); !ok {
			return nil
		}
		p.args = append(p.args, arg)
	}
	if len(rest) > 0 {
		return nil
	}
	return slices.Clip(p.args[first:])
}

// BatchScripts calls fn with the first two arguments of each script or function call in a batch. It is cheaper than
// [BatchParser.Parse], and validates nothing else. fn must not retain the slice.
func (t *Table) BatchScripts(args [][]byte, fn func(row *Row, args [][]byte)) {
	_, members, _ := cutBatch(args) // a malformed batch has no members
	var call [][]byte
	var plain []byte // the last member that is no script, up to the end of its name
	for _, raw := range members {
		if plain != nil && bytes.HasPrefix(raw, plain) {
			continue
		}
		_, rest, _ := resp.ParseArray(raw)
		name, rest, _ := resp.CutArg(rest)
		if row := t.index.find(name); row != nil && row.RunsScript() {
			script, _, _ := resp.CutArg(rest)
			call = append(call[:0], name, script)
			fn(row, call)
		} else if name != nil {
			plain = raw[:len(raw)-len(rest)]
		}
	}
}

// SplitBatchReply appends the replies of the members that ran to dst. It returns false if the reply is not that of a
// prefix of so many members. It is then an error that applies to all of them.
func SplitBatchReply(dst [][]byte, reply []byte, members int) (replies [][]byte, ok bool) {
	n, rest, ok := resp.ParseArray(reply)
	if !ok || n > members {
		return dst, false
	}
	replies = dst
	for range n {
		if reply, rest = resp.CutReply(rest); reply == nil {
			return dst, false
		}
		replies = append(replies, reply)
	}
	return replies, true
}
