package store

import "unsafe"

// changes are what has happened to a large collection since its key was noted: the newest last. Each says how to take itself back. So they cost as much as
// what was done, however large the collection is.
type changes struct {
	n     *Notes
	aside bool // no key has the collection
	size  int  // memory that it had when it went aside, in bytes
	bytes int  // memory that the rest takes, about

	text    []byte // names and values
	members []memberChange
	lists   []listChange
	streams []streamChange

	small  bool  // what a hash was
	latest int64 // as above
	head   streamHead
}

// memberChange is what a member of a set, a sorted set or a hash was.
type memberChange struct {
	had       bool
	expiry    int64 // unix ms
	at        int   // where its name is in the text, and the value behind it
	name, val int   // their lengths
}

const memberChangeSize = int(unsafe.Sizeof(memberChange{}))

// partsIn is what all large collections have; nil for what only tests make.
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

// beginChanges has a collection note its changes.
func beginChanges(n *Notes, o Object) {
	p := partsIn(o)
	if p.log != nil {
		panic("store: a collection is noted twice")
	}
	p.log = &changes{n: n}
	switch o := o.(type) {
	case *hashTable:
		p.log.small, p.log.latest = o.small, o.latest
	case *Stream:
		p.log.head = o.streamHead
	}
}

// takes counts memory of the changes.
func (l *changes) takes(bytes int) {
	l.bytes += bytes
	l.n.bytes += bytes
}

// keeps reports whether notes want a collection back that its key has lost.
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

// endChanges has a collection note its changes no longer, and returns them.
func endChanges(o Object) *changes {
	p := partsIn(o)
	l := p.log
	p.log = nil
	l.n.bytes -= l.size + l.bytes
	return l
}

// undoChanges takes back what has happened to a collection, which must be aside: else it is gone, and the answer is false.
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

// forgetChanges gives up what has happened to a collection, and the collection if it is aside.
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

// member notes what a member was, which is about to be changed. it is what Find answered.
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
