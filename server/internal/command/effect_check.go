package command

import (
	"bytes"
	"errors"
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

var errShardFull = errors.New("the slot's keyspace shard is full")

// effectRow returns the row of an effect, or nil if args is not a valid effect on slot.
func effectRow(c *Ctx, slot uint16, args [][]byte) *Row {
	row := c.Table.Lookup(args)
	if row == nil || !row.Has(Write) || row.Has(SelfLock) || row.Has(scripted) || !row.ArityOK(len(args)) || !c.withinSlot(row, args, slot) {
		return nil
	}
	return row
}

// CheckEffect verifies that this node knows the effect's command, can decode its value, and has capacity for it. It
// does not account for earlier effects that are not applied yet, and does not decode large values. The caller must hold
// the slot's latch.
func (c *Ctx) CheckEffect(slot uint16, args [][]byte) error {
	set := c.KS.SetOf(slot)
	switch row := effectRow(c, slot, args); {
	case row == nil:
		return ErrUnknownEffect
	case row.Flags&(Write|FreesMemory) == Write && !c.KS.HasAmpleCapacity(set) && !c.KS.HasCapacity(set, blocksFor(args)):
		return errShardFull
	case bytes.EqualFold(args[0], restoreName) && !c.Table.IsSlowEffect(args):
		if _, errText := c.Table.decodePayload(args[3], math.MaxInt); errText != "" {
			return errors.New(errText)
		}
	}
	return nil
}

// blocksFor returns an upper bound on the shard memory needed to store args, in bytes.
func blocksFor(args [][]byte) (n int) {
	for _, arg := range args {
		n += store.BlocksFor(len(arg))
	}
	return n
}

// ErrUnknownEffect says that this version does not know an effect.
var ErrUnknownEffect = errors.New("unknown command in the replication stream")

// OverwritesKey reports whether an effect fully determines its key, whatever the replica held before. That is true of
// DEL and of the output of a [KeyEncoder]. Names are compared ignoring case, since effects may be verbatim commands.
func OverwritesKey(args [][]byte) bool {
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

// Flushes reports whether an effect is FLUSHDB (one) or FLUSHALL (all).
func Flushes(args [][]byte) (one, all bool) {
	return bytes.Equal(args[0], flushdbName), bytes.Equal(args[0], flushallName)
}
