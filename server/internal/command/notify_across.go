package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Events of commands whose keys have several owners.
//
// The owners run other commands than the client has sent: see server/internal/transaction/planner. Some of those have the right events, like the pop and the push of LMOVE. Others only look, or
// bring a value to its key, and tell nothing. Before a value comes, the owner gets an inner command that tells the events of the client's command.

// madeTells reports whether a command that a node has made of another tells its own events, or with miss that a key is not there.
func madeTells(row *Row, miss bool) bool {
	return row.Has(notifiesMiss) || !miss && !row.Has(imageEffect)
}

// Notifies reports whether somebody may get the events of a keyspace. Then all nodes know the requests below.
func Notifies(ks *store.Keyspace) bool {
	e := ks.Events()
	if e == nil {
		return false
	}
	n, ok := e.To.(*notifier)
	return ok && n.heard() && n.to.Possible()
}

// Fate says what a command is about to do to a key.
type Fate string

// The fates. Nodes send each other these words.
const (
	FateFilled  Fate = "filled"  // it gets a value
	FateEmptied Fate = "emptied" // it has none afterwards
)

// EventRequest is the command that tells the events of a key, to which a command of a row is about to do something. The row moves a key or stores a result.
func EventRequest(row *Row, key []byte, fate Fate) [][]byte {
	return [][]byte{[]byte(innerNames[eventsOf]), key, []byte(row.Name), []byte(fate)}
}

// tellEvents runs an [EventRequest].
func tellEvents(c *Ctx) {
	row, r, emptied := c.Table.index.find(c.Args[2]), c.ref(1), Fate(c.Args[3]) == FateEmptied
	if row == nil {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	was := c.KS.Lookup(r, c.Now, 0)
	switch renames := row.Edit == EditRename || row.Edit == EditRenameNX; {
	case renames && emptied:
		notify(c, store.EventGeneric, "rename_from", r)
	case renames:
		notifyNew(c, r)
		notify(c, store.EventGeneric, "rename_to", r)
	case row.Edit == EditCopy:
		notifyCopy(c, r)
	default:
		notifyStore(c, row, r, was, emptied)
	}
	c.Out.OK()
}

// quietImageArgs is how many arguments a [QuietImageRequest] has.
const quietImageArgs = 4

// QuietImageRequest is the [ImageRequest] of a whole key for a command that does not read it. So no event tells if the key is not there.
func QuietImageRequest(key []byte) [][]byte {
	return [][]byte{[]byte(innerNames[imageOf]), key, nil, []byte("quiet")}
}
