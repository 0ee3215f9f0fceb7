package store

import (
	"encoding/binary"
	"slices"
	"unsafe"
)

// Cursor copies a large collection in steps while it changes, like the pre-copy of a live migration. It yields a
// sequence of edits that build the copy. The copy is a prefix of the collection: by index in a list, by score in a
// sorted set, by hash in a set or hash, and by node in a stream. Advance extends the prefix. The collection's own
// methods report each change within the prefix, so a cursor knows no commands, and no command can bypass it. For opaque
// values, see cursor_opaque.go.
//
// A rollback removes the edits of its changes. So the caller must not use a cursor while the collection has changes
// that may be rolled back. It must hold the shard's latch.
type Cursor struct {
	of     *Identity // nil once the cursor is closed
	object Object    // nil for an opaque value
	next   *Cursor
	opt    CursorOptions

	edits      []Edit
	bytes      int // memory of edits
	overflowed bool
	spare      []byte // buffer for the next edit

	sent  int    // length of the prefix, in elements of a list or nodes of a stream
	hash  uint64 // first hash after the prefix of a set or hash
	bound bound  // first member after the prefix of a sorted set
	pel   pelPosition

	saved struct{ edits, bytes, sent int } // what a rollback returns to
}

// Identity stands for a large value, whichever key or block holds it. Callers compare pointers to it.
type Identity struct {
	cursors *Cursor // list of the running copies of the value
}

// CursorOptions configure a [Cursor].
type CursorOptions struct {
	// MaxBytes limits the memory of queued edits, not counting the last. Beyond it, the cursor closes.
	MaxBytes int
	// Wanted is called under the latch, and closes the cursor by returning false. So a copy can be abandoned without
	// that latch.
	Wanted func() bool
}

// EditKind is the operation of an [Edit].
type EditKind uint8

// The kinds of edits, with the fields that they use.
const (
	EditAdd          EditKind = iota // items: elements for the tail, members, scores and members, or fields and values
	EditRemove                       // items: members, fields or entry IDs
	EditRemoveRanks                  // Count members from rank Index
	EditPushHead                     // items: elements
	EditKeepRange                    // only the elements from Index to Count remain, as in LTRIM
	EditSet                          // items: the element at Index
	EditInsertBefore                 // items: the pivot and the element
	EditInsertAfter                  // like EditInsertBefore
	EditRemoveEqual                  // the first Count elements that equal Name or, if Count is negative, the last

	EditAddNodes       // Count nodes from Index, which the caller reads from the stream; see [Stream.CopiesNode]
	EditDropNodes      // the nodes before the ID in Name, or all if Name is empty
	EditAddGroup       // Group
	EditDeleteGroup    // Group
	EditAddConsumer    // Name in Group
	EditDeleteConsumer // Name in Group
	EditDeliver        // items: IDs that are pending for Name in Group, since Time, with the delivery count Count
	EditNack           // items: IDs that are released in Group, with the delivery count Count
	EditAck            // items: IDs that leave Group's pending entries
	EditRecordIID      // items: the ID for the IID Name of the producer Group
	EditExpireIIDs     // repeats [Stream.ExpireIIDs] for the producer Group at Time
	EditCountDuplicate // repeats [Stream.CountDuplicate]
	EditConfigureIdmp  // IIDs last for Time seconds, and Count per producer

	EditCommand // items: arguments after the key for the command Name, which takes up to Count of them in a call
)

// EditOp is an edit without its items.
type EditOp struct {
	Kind         EditKind
	Absent       bool // the items are IDs beyond the copy's last node
	Group, Name  string
	Index, Count int64
	Time         int64 // unix ms; for EditAdd, the expiry of hash fields, or 0
}

// Edit is a change to the copy of a collection.
type Edit struct {
	EditOp
	items int
	data  []byte // the items, each after its length
}

// Consecutive changes share an edit until it has one of these sizes.
const maxEditItems, maxEditBytes = 1024, 64 << 10

// AppendItems appends the edit's items to dst. IDs are text, and scores the little-endian bits of a float64.
func (e *Edit) AppendItems(dst [][]byte) [][]byte {
	for p := e.data; len(p) > 0; {
		n, size := binary.Uvarint(p)
		p = p[size:]
		dst, p = append(dst, p[:n:n]), p[n:]
	}
	return dst
}

func (e *Edit) size() int { return int(unsafe.Sizeof(*e)) + len(e.Group) + len(e.Name) + len(e.data) }

// OpenCursor starts a copy of an item that has an [Identity]. For a collection, Advance must follow before the latch is
// released.
func OpenCursor(it Item, opt CursorOptions) *Cursor {
	id := it.Identity()
	id.report(func(*Cursor) {}) // closes abandoned cursors
	id.cursors = &Cursor{of: id, object: it.Object(), next: id.cursors, opt: opt, bound: lowestMember}
	return id.cursors
}

// Copies reports whether the cursor is open, and the item has its value.
func (c *Cursor) Copies(it Item) bool { return c.of != nil && it.Exists() && it.Identity() == c.of }

// Object returns the collection, or nil if the cursor is closed or copies an opaque value.
func (c *Cursor) Object() Object { return c.object }

// Overflowed reports whether the cursor has closed because of CursorOptions.MaxBytes.
func (c *Cursor) Overflowed() bool { return c.overflowed }

// Close ends the copy, unless it has ended.
func (c *Cursor) Close() {
	if c.of == nil {
		return
	}
	link := &c.of.cursors
	for *link != c {
		link = &(*link).next
	}
	*link, *c = c.next, Cursor{overflowed: c.overflowed}
}

// Pop removes the oldest edit, which is valid until the next call of a method, and while the latch is held.
func (c *Cursor) Pop() (e Edit, ok bool) {
	if len(c.edits) == 0 {
		return e, false
	}
	e, c.edits[0], c.edits = c.edits[0], Edit{}, c.edits[1:]
	if c.bytes -= e.size(); cap(c.spare) < cap(e.data) && cap(e.data) <= 2*maxEditBytes {
		c.spare = e.data[:0]
	}
	c.checkpoint()
	return e, true
}

// Advance extends the prefix by about that many bytes, and reports whether it is the whole collection. The caller must
// pop all edits before the call, and again before it releases the latch.
func (c *Cursor) Advance(bytes int) (done bool) {
	defer c.checkpoint()
	switch o := c.object.(type) {
	case *quicklist:
		return c.advanceList(o, bytes)
	case *largeZset:
		return c.advanceZset(o, bytes)
	case *largeSet:
		return c.advanceDict(&o.Dict, bytes)
	case *hashTable:
		return c.advanceDict(&o.Dict, bytes)
	case *Stream:
		return c.advanceStream(o, bytes)
	}
	panic("store: the cursor is closed")
}

// push queues a new edit.
func (c *Cursor) push(op EditOp, items ...[]byte) {
	e := Edit{EditOp: op}
	e.data, c.spare = c.spare, nil
	c.edits, c.bytes = append(c.edits, e), c.bytes+e.size()
	c.addItems(items)
}

// batch is like push, but extends the last edit if it can.
func (c *Cursor) batch(op EditOp, items ...[]byte) {
	if e := c.openEdit(); e != nil && e.EditOp == op {
		c.addItems(items)
	} else {
		c.push(op, items...)
	}
}

// openEdit returns the last edit, unless it is full or must outlast a rollback.
func (c *Cursor) openEdit() *Edit {
	if n := len(c.edits); n > c.saved.edits {
		if e := &c.edits[n-1]; e.items < maxEditItems && len(e.data) < maxEditBytes {
			return e
		}
	}
	return nil
}

func (c *Cursor) addItems(items [][]byte) {
	e := &c.edits[len(c.edits)-1]
	was := len(e.data)
	for _, item := range items {
		e.data = append(binary.AppendUvarint(e.data, uint64(len(item))), item...)
	}
	e.items, c.bytes = e.items+len(items), c.bytes+len(e.data)-was
}

func (c *Cursor) checkpoint() {
	c.saved.edits, c.saved.bytes, c.saved.sent = len(c.edits), c.bytes, c.sent
}

// rollBackCursors returns each cursor of the value to its checkpoint.
func (id *Identity) rollBackCursors() {
	for c := id.cursors; c != nil; c = c.next {
		c.edits, c.bytes, c.sent = slices.Delete(c.edits, c.saved.edits, len(c.edits)), c.saved.bytes, c.saved.sent
	}
}

// report calls fn for each cursor of the value. Without cursors, it inlines to one comparison.
func (id *Identity) report(fn func(*Cursor)) {
	if id.cursors != nil {
		id.cursors.each(fn)
	}
}

func (c *Cursor) each(fn func(*Cursor)) {
	for at := c; at != nil; {
		next := at.next
		if at.overflowed = at.bytes > at.opt.MaxBytes; at.overflowed || !at.opt.Wanted() {
			at.Close()
		} else {
			fn(at)
		}
		at = next
	}
}
