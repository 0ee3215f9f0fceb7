package store

import "unsafe"

// objectUndo lists, oldest first, how to undo each change to a large collection since its key entered the undo log. Its
// cost is proportional to the changes, not to the size of the collection.
type objectUndo struct {
	log       *UndoLog
	retained  bool // no key holds the collection; it is kept only for rollback
	hasGroups bool // some listChange retains chunk groups
	size      int  // the collection's size in bytes when it was retained
	bytes     int  // approximate size of the records

	text    []byte // the saved bytes, which records refer to by offset
	members []memberChange
	lists   []listChange
	streams []streamChange
	older   *objectUndo // earlier records: see rotate

	small  bool  // a hash's original hashTable.small
	latest int64 // a hash's original hashTable.latest
	head   streamHead
}

// memberChange is the previous state of a member of a set, sorted set or hash.
type memberChange struct {
	existed   bool
	expiry    int64 // unix ms
	at        int   // offset of the name in objectUndo.text; the value follows
	name, val int   // lengths in bytes
}

// rotate starts new slices after some thousand records, because growing long ones would hold the latch for long.
func (u *objectUndo) rotate() {
	if len(u.members)+len(u.lists) >= 1<<13 {
		u.older = &objectUndo{text: u.text, members: u.members, lists: u.lists, older: u.older}
		u.text, u.members, u.lists = nil, make([]memberChange, 0, len(u.members)), make([]listChange, 0, len(u.lists))
	}
}

const memberChangeSize = int(unsafe.Sizeof(memberChange{}))

// allocatorOf returns a large collection's allocator, or nil for the Object types that tests define.
func allocatorOf(o Object) *allocator {
	switch o := o.(type) {
	case *quicklist:
		return &o.allocator
	case *hashTable:
		return &o.allocator
	case *largeSet:
		return &o.allocator
	case *largeZset:
		return &o.allocator
	case *Stream:
		return &o.allocator
	}
	return nil
}

// beginObjectUndo makes a collection start recording its changes.
func beginObjectUndo(n *UndoLog, o Object) {
	p := allocatorOf(o)
	if p.log != nil {
		panic("store: a collection is in an undo log twice")
	}
	p.log = &objectUndo{log: n}
	p.report((*Cursor).checkpoint)
	switch o := o.(type) {
	case *hashTable:
		p.log.small, p.log.latest = o.small, o.latest
	case *Stream:
		p.log.head = o.streamHead
	}
}

func (u *objectUndo) addBytes(bytes int) {
	u.bytes += bytes
	u.log.bytes += bytes
}

// retainObject keeps a collection that its key has dropped, if rollback needs it, and reports whether it did.
func (u *UndoLog) retainObject(o Object) bool {
	p := allocatorOf(o)
	if p == nil || p.log == nil {
		return false
	}
	l := p.log
	l.retained, l.size = true, o.Size()
	l.log.bytes += l.size
	return true
}

// endObjectUndo stops recording a collection's changes, and returns the records.
func endObjectUndo(o Object) *objectUndo {
	p := allocatorOf(o)
	l := p.log
	p.log = nil
	l.log.bytes -= l.size + l.bytes
	return l
}

// rollBackObject undoes a collection's changes. It returns false if the collection was not retained, and so is lost.
func rollBackObject(o Object) bool {
	l := endObjectUndo(o)
	if !l.retained {
		return false
	}
	p := allocatorOf(o)
	p.rollBackCursors()
	cursors := p.cursors
	p.cursors = nil // they must not see the inverse changes
	defer func() { p.cursors = cursors }()
	switch o := o.(type) {
	case *quicklist:
		l.undoList(o)
	case *Stream:
		l.undoStream(o)
	default:
		l.undoMembers(o)
	}
	return true
}

// discardObjectUndo drops a collection's undo records, and frees the collection if it was kept only for rollback.
func discardObjectUndo(o Object) {
	l, p := endObjectUndo(o), allocatorOf(o)
	for part := l; part != nil; part = part.older {
		for i := 0; l.hasGroups && i < len(part.lists); i++ {
			if gone := part.lists[i].gone; gone != nil {
				p.sh.freeLazily(gone)
			}
		}
	}
	l.releaseNodes(p)
	if l.retained {
		p.sh.freeLazily(o)
	}
}

// recordMember saves a member's state before a change. The item must come from Find.
func (u *objectUndo) recordMember(it Item, name []byte) {
	u.rotate()
	c := memberChange{at: len(u.text), name: len(name)}
	u.text = u.log.save(u.text, name)
	if it.r != 0 {
		val := it.e.stored()
		c.existed, c.expiry, c.val = true, it.e.expiry(), len(val)
		u.text = u.log.save(u.text, val)
	}
	u.members = append(u.members, c)
	u.addBytes(memberChangeSize + c.name + c.val)
	u.log.countRecord(memberChangeSize)
}

func (u *objectUndo) undoMembers(o Object) {
	for i := len(u.members) - 1; i >= 0; i-- {
		c := &u.members[i]
		name, val := u.text[c.at:][:c.name], u.text[c.at+c.name:][:c.val]
		switch o := o.(type) {
		case *largeSet:
			if c.existed {
				o.put(name)
			} else {
				o.drop(name)
			}
		case *largeZset:
			hash := o.Hash(name)
			if it := o.Find(hash, name); c.existed {
				o.put(hash, it, name, scoreIn(val))
			} else {
				o.drop(hash, it)
			}
		case *hashTable:
			hash := o.Hash(name)
			if it := o.Find(hash, name); c.existed {
				o.set(hash, it, name, val, c.expiry)
			} else {
				o.unset(hash, it)
			}
		}
	}
	if u.older != nil {
		u.older.undoMembers(o)
	}
	if t, ok := o.(*hashTable); ok {
		t.small, t.latest = u.small, u.latest
	}
}
