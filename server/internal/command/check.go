package command

import (
	"bytes"
	"errors"
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// errNoRoom is why a replica refuses an effect for which its shard has no room.
var errNoRoom = errors.New("the shard of the slot is full")

// effectRow is the row of an effect on slot, or nil if this node does not know such an effect.
func effectRow(c *Ctx, slot uint16, args [][]byte) *Row {
	row := c.Table.Lookup(args)
	if row == nil || !row.Has(Write) || row.Has(SelfLock) || row.Has(scripted) || !row.ArityOK(len(args)) || !c.within(row, args, slot) {
		return nil
	}
	return row
}

// CheckEffect says why an effect can't be applied, or nil: whether this node knows the command, can read the value in it,
// and has room. It can only tell what does not depend on earlier effects that have not been applied yet. A value that
// takes long is not read. The caller holds the slot's lock.
func (c *Ctx) CheckEffect(slot uint16, args [][]byte) error {
	set := c.KS.SetOf(slot)
	switch row := effectRow(c, slot, args); {
	case row == nil:
		return ErrUnknownEffect
	case row.Flags&(Write|Frees) == Write && !c.KS.Ample(set) && !c.KS.Room(set, blocksFor(args)):
		return errNoRoom
	case bytes.EqualFold(args[0], restoreName) && !TakesLong(args):
		if _, refusal := undump(args[3], math.MaxInt); refusal != "" {
			return errors.New(refusal)
		}
	}
	return nil
}

// blocksFor is the most memory, in bytes of blocks, that arguments can take as values.
func blocksFor(args [][]byte) (n int) {
	for _, arg := range args {
		n += store.BlocksFor(len(arg))
	}
	return n
}

// ErrUnknownEffect says that this version does not know an effect.
var ErrUnknownEffect = errors.New("command: an effect that this node does not know")

// MakesWhole reports whether an effect leaves its key as it is at the primary, whatever the copy had there. The effects of
// a [Whole] do, and DEL. If the effect is a command as a client sent it, its name may have capital letters.
func MakesWhole(args [][]byte) bool {
	switch name := args[0]; {
	case bytes.EqualFold(name, delName):
		return true
	case bytes.EqualFold(name, restoreName):
		return !bytes.Equal(args[len(args)-1], extendName)
	case bytes.EqualFold(name, setName):
		return len(args) == 3 || len(args) == 5 && bytes.Equal(args[3], pxatName)
	}
	return false
}

// Flushes reports whether an effect empties its own database, or with all every database.
func Flushes(args [][]byte) (one, all bool) {
	return bytes.Equal(args[0], flushdbName), bytes.Equal(args[0], flushallName)
}
