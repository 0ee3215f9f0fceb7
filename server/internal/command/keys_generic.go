package command

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// keyDel implements DEL and UNLINK.
func keyDel(c *Ctx) {
	n := int64(0)
	for i := 1; i < len(c.Args); i++ {
		r := c.Ref(i)
		if it := c.LookupWrite(r); it.Exists() {
			c.Del(r, it)
			NotifyDel(c, r)
			n++
		}
	}
	c.Out.Int(n)
}

func keyExists(c *Ctx) { countKeys(c, c.peek) }

func keyTouch(c *Ctx) {
	countKeys(c, func(r store.Ref) store.Item {
		it := c.KS.Lookup(r, c.Now, c.lookupMode(store.Count)|store.Touch) // TOUCH overrides CLIENT NO-TOUCH
		NotifyMiss(c, r, it)
		return it
	})
}

func countKeys(c *Ctx, look func(store.Ref) store.Item) {
	n := int64(0)
	for i := 1; i < len(c.Args); i++ {
		if look(c.Ref(i)).Exists() {
			n++
		}
	}
	c.Out.Int(n)
}

func keyType(c *Ctx) {
	if it := c.peek(c.Ref(1)); it.Exists() {
		c.Out.Simple(c.Table.TypeName(it))
	} else {
		c.Out.Simple("none")
	}
}

func keyRename(c *Ctx) {
	if renameKey(c, false) {
		c.Out.OK()
	}
}

func keyRenamenx(c *Ctx) {
	if renameKey(c, true) {
		c.Out.Int(1)
	}
}

// renameKey renames the key, and reports whether the caller still has to reply.
func renameKey(c *Ctx, ifNone bool) bool {
	from, to := c.Ref(1), c.Ref(2)
	it := c.LookupWrite(from)
	if !it.Exists() {
		c.Out.Error(resp.ErrNoSuchKey)
		return false
	}
	if bytes.Equal(from.Key(), to.Key()) {
		if ifNone {
			c.Out.Int(0)
		}
		return !ifNone
	}
	old := c.LookupWrite(to)
	if old.Exists() && ifNone {
		c.Out.Int(0)
		return false
	}
	state := copyInline
	if from.Slot != to.Slot { // the destination slot's replicas need the entire value
		state = offloadCopy(c, it, from, to, old)
	}
	switch state {
	case copyHandled:
		return false
	case copyInline:
		moveValue(c, from, it, to, old)
	case copyStored:
		c.Del(from, c.KS.Lookup(from, c.Now, store.Expired))
	}
	NotifyNew(c, to)
	Notify(c, store.EventGeneric, "rename_from", from)
	Notify(c, store.EventGeneric, "rename_to", to)
	return true
}

func keyCopy(c *Ctx) {
	db, replace := c.DB, false
	for i := 3; i < len(c.Args); i++ {
		switch {
		case IsWord(c.Args[i], "replace"):
			replace = true
		case IsWord(c.Args[i], "db") && i+1 < len(c.Args):
			i++
			n, ok := int32Arg(c, i)
			if !ok {
				return
			}
			if n < 0 || n >= store.Databases {
				c.Out.Error(resp.ErrDBIndex)
				return
			}
			db = n
		default:
			c.Out.Error(resp.ErrSyntax)
			return
		}
	}
	from, to := c.Ref(1), c.Ref(2)
	to.DB = db
	if db == c.DB && bytes.Equal(from.Key(), to.Key()) {
		c.Out.Error(resp.ErrSameObject)
		return
	}
	it := c.LookupRead(from)
	if !it.Exists() {
		c.Out.Int(0)
		return
	}
	saveKeyForUndo(c, to) // the automatic undo record misses a destination in another database
	old := c.LookupWrite(to)
	if old.Exists() && !replace {
		c.Out.Int(0)
		return
	}
	switch offloadCopy(c, it, from, to, old) {
	case copyHandled:
		return
	case copyInline:
		copyValue(c, it, to, old)
	case copyStored:
	}
	notifyCopy(c, to)
	c.Out.Int(1)
}

func keyMove(c *Ctx) {
	db, ok := int32Arg(c, 2)
	if !ok {
		return
	}
	if db < 0 || db >= store.Databases {
		c.Out.Error(resp.ErrDBIndex)
		return
	}
	if db == c.DB {
		c.Out.Error(resp.ErrSameObject)
		return
	}
	from := c.Ref(1)
	to := from
	to.DB = db
	it := c.LookupWrite(from)
	if !it.Exists() {
		c.Out.Int(0)
		return
	}
	saveKeyForUndo(c, to)
	old := c.LookupWrite(to)
	if old.Exists() {
		c.Out.Int(0)
		return
	}
	c.ReplicateByValue() // a replica in full sync may have only one of the two keys
	moveValue(c, from, it, to, old)
	NotifyNew(c, to)
	Notify(c, store.EventGeneric, "move_from", from)
	Notify(c, store.EventGeneric, "move_to", to)
	c.Out.Int(1)
}

// CopyOptions returns the destination database and the REPLACE option of an already validated COPY call.
func CopyOptions(args [][]byte, db uint8) (to uint8, replace bool) {
	for i := 3; i < len(args); i++ {
		if IsWord(args[i], "replace") {
			replace = true
			continue
		}
		i++
		n, _ := store.ParseInt(args[i])
		db = uint8(n)
	}
	return db, replace
}

// notifyCopy emits the events for COPY's destination, which counts as new even if it replaces a key.
func notifyCopy(c *Ctx, to store.Ref) {
	NotifyNew(c, to)
	Notify(c, store.EventGeneric, "copy_to", to)
}
