package store

import "unsafe"

// objectUndo lists, oldest first, how to undo each change to a large collection since its key entered the undo log. Its
// cost is proportional to the changes, not to the size of the collection.
type changes struct {
	n     *Notes
	aside bool // no key holds the collection; it is kept only for rollback
	size  int  // the collection's size in bytes when it was retained
	bytes int  // approximate size of the records

	text    []byte // names and values
	members []memberChange
	lists   []listChange
	streams []streamChange

	small  bool  // a hash's original hashTable.small
	latest int64 // a hash's original hashTable.latest
	head   streamHead
}

// memberChange is the previous state of a member of a set, sorted set or hash.
type memberChange struct {
	had       bool
	expiry    int64 // unix ms
	at        int   // offset of the name in objectUndo.text; the value follows
	name, val int   // lengths in bytes
}

const memberChangeSize = int(unsafe.Sizeof(memberChange{}))

// allocatorOf returns a large collection's allocator, or nil for the Object types that tests define.
func partsIn(o Object) *parts {
	switch o := o.(type) {
	case *quicklist:
		return &o.parts
	case *hashTable:
		return &o.parts
	case *largeSet:
		return &o.parts
	case *ranked:
		return &o.parts
	case *Stream:
		return &o.parts
	}
	return nil
}

// beginObjectUndo makes a collection start recording its changes.
func beginChanges(n *Notes, o Object) {
	p := partsIn(o)
	if p.log != nil {
		panic("store: a collection is in an undo log twice")
	}
	p.log = &changes{n: n}
	switch o := o.(type) {
	case *hashTable:
		p.log.small, p.log.latest = o.small, o.latest
	case *Stream:
		p.log.head = o.streamHead
	}
}

func (l *changes) takes(bytes int) {
	l.bytes += bytes
	l.n.bytes += bytes
}

// retainObject keeps a collection that its key has dropped, if rollback needs it, and reports whether it did.
func (n *Notes) keeps(o Object) bool {
	p := partsIn(o)
	if p == nil || p.log == nil {
		return false
	}
	l := p.log
	l.aside, l.size = true, o.Size()
	l.n.bytes += l.size
	return true
}

// endObjectUndo stops recording a collection's changes, and returns the records.
func endChanges(o Object) *changes {
	p := partsIn(o)
	l := p.log
	p.log = nil
	l.n.bytes -= l.size + l.bytes
	return l
}

// rollBackObject undoes a collection's changes. It returns false if the collection was not retained, and so is lost.
func undoChanges(o Object) bool {
	l := endChanges(o)
	if !l.aside {
		return false
	}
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
func forgetChanges(o Object) {
	l, p := endChanges(o), partsIn(o)
	for i := range l.lists {
		if gone := l.lists[i].gone; gone != nil {
			p.sh.inter(gone)
		}
	}
	l.releaseNodes(p)
	if l.aside {
		p.sh.inter(o)
	}
}

// recordMember saves a member's state before a change. The item must come from Find.
func (l *changes) member(it Item, name []byte) {
	c := memberChange{at: len(l.text), name: len(name)}
	l.text = append(l.text, name...)
	if it.r != 0 {
		val := it.e.stored()
		c.had, c.expiry, c.val = true, it.e.expiry(), len(val)
		l.text = append(l.text, val...)
	}
	l.members = append(l.members, c)
	l.takes(memberChangeSize + c.name + c.val)
}

func (l *changes) undoMembers(o Object) {
	for i := len(l.members) - 1; i >= 0; i-- {
		c := &l.members[i]
		name, val := l.text[c.at:][:c.name], l.text[c.at+c.name:][:c.val]
		switch o := o.(type) {
		case *largeSet:
			if c.had {
				o.put(name)
			} else {
				o.drop(name)
			}
		case *ranked:
			hash := o.Hash(name)
			if it := o.Find(hash, name); c.had {
				o.put(hash, it, name, scoreIn(val))
			} else {
				o.drop(hash, it)
			}
		case *hashTable:
			hash := o.Hash(name)
			if it := o.Find(hash, name); c.had {
				o.set(hash, it, name, val, c.expiry)
			} else {
				o.unset(hash, it)
			}
		}
	}
	if t, ok := o.(*hashTable); ok {
		t.small, t.latest = l.small, l.latest
	}
}
