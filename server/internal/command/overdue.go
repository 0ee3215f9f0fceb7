package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// While an import follows another server, the keyspace keeps overdue keys and hash fields; see [store.ImportHold].
// Only the importer sees them. For all other clients they have expired on time: a read leaves them in place, and a
// write deletes them first, because its effect must give the same result on a replica.

// overdueMode returns the options of a lookup that matter only during such an import.
func (c *Ctx) overdueMode() store.Mode {
	if c.Importer {
		return store.Importer
	}
	if c.Row != nil && c.Row.Flags&ReadOnly != 0 {
		return store.Reader
	}
	return 0
}

// Importing reports whether the caller is an importer for which the keyspace keeps overdue keys.
func (c *Ctx) Importing() bool { return c.Importer && c.KS.KeepsOverdue() }

// IgnoresExpiry reports whether another server decides when the command's keys expire.
func (c *Ctx) IgnoresExpiry() bool { return c.Applying() || c.Importing() }

// walkClock returns the time as of which a walk over a slot skips expired keys.
func (c *Ctx) walkClock() int64 {
	if c.Importing() {
		return 0
	}
	return c.Now
}
