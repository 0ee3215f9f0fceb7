package replicator

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/command"
)

// gaps tracks the keys on which an effect failed during a full sync. That is harmless if the key is later overwritten
// or deleted. A gap that remains at the end fails the sync. Callers must hold the slot's latch.
type gaps struct {
	n  atomic.Int32 // number of gaps, for a lock-free fast path
	mu struct {
		sync.Mutex // leaf lock
		bySlot     map[uint16]map[gap]string
	}
}

// gap identifies a key on which an effect failed. gaps maps it to the error text, for the log.
type gap struct {
	db  int
	key string
}

// A full sync fails if effects have failed on more than maxGaps keys of the slot.
const (
	maxGaps    = 1 << 16
	maxGapText = 100 // bytes of error text kept per key
)

var errGaps = errors.New("too many replicated writes failed during a full sync")

func (g *gaps) add(slot uint16, at gap, why string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.bySlot == nil {
		g.mu.bySlot = map[uint16]map[gap]string{}
	}
	keys := g.mu.bySlot[slot]
	if keys == nil {
		keys = map[gap]string{}
		g.mu.bySlot[slot] = keys
	}
	if _, known := keys[at]; known {
		return nil
	}
	if len(keys) >= maxGaps {
		return errGaps
	}
	keys[at] = why[:min(len(why), maxGapText)]
	g.n.Add(1)
	return nil
}

// fill records that a key now matches the primary's.
func (g *gaps) fill(slot uint16, at gap) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.mu.bySlot[slot][at]; known {
		delete(g.mu.bySlot[slot], at)
		g.n.Add(-1)
	}
}

// flush removes the gaps of a flushed database, or of all databases if db < 0.
func (g *gaps) flush(slot uint16, db int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for at := range g.mu.bySlot[slot] {
		if db < 0 || at.db == db {
			delete(g.mu.bySlot[slot], at)
			g.n.Add(-1)
		}
	}
	if len(g.mu.bySlot[slot]) == 0 {
		delete(g.mu.bySlot, slot)
	}
}

func (g *gaps) forget(slot uint16) {
	if g.n.Load() > 0 {
		g.flush(slot, -1)
	}
}

// finish removes a slot's gaps, and returns an error if there were any.
func (g *gaps) finish(slot uint16) error {
	if g.n.Load() == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	n, why := len(g.mu.bySlot[slot]), ""
	for _, why = range g.mu.bySlot[slot] {
		break
	}
	delete(g.mu.bySlot, slot)
	if g.n.Add(int32(-n)); n == 0 {
		return nil
	}
	return fmt.Errorf("%d keys differ from the primary's, for example: %s", n, why)
}

// trackGaps updates the gaps after an effect during a full sync. refusal is the effect's error, if any.
func (t *target) trackGaps(slot uint16, db int, args [][]byte, refusal error) error {
	g := &t.rep.gaps
	if refusal == nil && g.n.Load() == 0 {
		return nil
	}
	row := t.ctx.Table.Lookup(args)
	if row.ApplyFn != nil { // FLUSHALL, FLUSHDB or SWAPDB, which name no keys
		switch one, all := command.Flushes(args); {
		case refusal != nil:
		case all:
			g.flush(slot, -1)
		case one:
			g.flush(slot, db)
		}
		return refusal
	}
	overwrites := command.OverwritesKey(args)
	pos, err := row.KeyPositions(args, nil)
	if err != nil || refusal != nil && overwrites {
		return errors.Join(refusal, err)
	}
	for _, i := range pos {
		at := gap{db, string(args[i])}
		switch {
		case refusal != nil:
			if err := g.add(slot, at, refusal.Error()); err != nil {
				return err
			}
		case overwrites:
			g.fill(slot, at)
		}
	}
	return nil
}
