package store

import "unsafe"

// Cursors of opaque values. The store does not know what their bytes mean, so their type yields the chunks, and reports
// each change as a command. The cursor only queues those commands, and follows the value.
//
// Such a value has no Object. Its shard maps the address of its large block to its Identity, from the first call of
// [Item.Identity] until the block is freed.

// InLargeBlock reports whether the item's value has a block to itself, which a [Cursor] of an opaque value needs.
func (it Item) InLargeBlock() bool { return it.e.flags()&formMask == formLarge }

// Identity returns the identity of a large collection, or of an opaque value in a large block, or else nil.
func (it Item) Identity() *Identity {
	if o := it.Object(); o != nil {
		return &allocatorOf(o).Identity
	}
	if !it.Type().IsOpaque() || !it.InLargeBlock() {
		return nil
	}
	id := it.sh.identityOf(it.e)
	if id == nil {
		id = new(Identity)
		it.sh.setIdentity(it.e, id)
	}
	return id
}

// identityOf returns the identity of an entry's large block, or nil.
func (sh *shard) identityOf(e entry) *Identity {
	if len(sh.mu.identities) == 0 || e.flags()&formMask != formLarge {
		return nil
	}
	p, _, _ := e.large()
	return sh.mu.identities[p]
}

func (sh *shard) setIdentity(e entry, id *Identity) {
	if sh.mu.identities == nil {
		sh.mu.identities = map[unsafe.Pointer]*Identity{}
	}
	p, _, _ := e.large()
	sh.mu.identities[p] = id
}

// inheritIdentity is for a value that moves to a new block. The old block keeps the identity too, for a rollback.
func (sh *shard) inheritIdentity(old, moved Item) {
	if id := sh.identityOf(old.e); id != nil && moved.InLargeBlock() {
		sh.setIdentity(moved.e, id)
	}
}

// reportBlock calls fn for each cursor of the opaque value in an entry's large block.
func (sh *shard) reportBlock(e entry, fn func(*Cursor)) {
	if id := sh.identityOf(e); id != nil {
		id.report(fn)
	}
}

// freeLarge frees the large block of an entry, of which n bytes were used.
func (ks *Keyspace) freeLarge(sh *shard, e entry, n int) {
	p, _, class := e.large()
	delete(sh.mu.identities, p)
	ks.large.free(p, class, n)
}

// ReportCommand queues an [EditCommand] for each cursor of an opaque value.
func (it Item) ReportCommand(name string, maxArgs int, args ...[]byte) {
	it.sh.reportBlock(it.e, func(c *Cursor) { c.batch(EditOp{Kind: EditCommand, Name: name, Count: int64(maxArgs)}, args...) })
}
