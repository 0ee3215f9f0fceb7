package replicator

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/command"
)

// While a slot is filled, effects come for keys that are not there yet, or not as they are at the primary. Some of them cannot be done then, and need not: the
// key comes whole later, or goes. So what was refused is kept until that has happened. What is left at the end shows that the copy lacks something.

// gaps are the keys of slots being filled about which an effect was refused. A slot's are used under its lock.
type gaps struct {
	n  atomic.Int32 // how many there are: the common case asks no further
	mu struct {
		sync.Mutex // a leaf
		of         map[uint16]map[gap]string
	}
}

// gap is a key in one of the slot's databases. What was refused there is kept as text, for the log.
type gap struct {
	db  int
	key string
}

// Bounds of what is kept. A slot that comes near them is filled anew.
const (
	maxGaps    = 1 << 16
	maxGapText = 100 // bytes
)

var errGaps = errors.New("copies: too many effects on keys that had not come yet were refused")

// add notes that an effect on a key was refused.
func (g *gaps) add(slot uint16, at gap, why string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.of == nil {
		g.mu.of = map[uint16]map[gap]string{}
	}
	keys := g.mu.of[slot]
	if keys == nil {
		keys = map[gap]string{}
		g.mu.of[slot] = keys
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

// fill notes that a key is as it is at the primary.
func (g *gaps) fill(slot uint16, at gap) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.mu.of[slot][at]; known {
		delete(g.mu.of[slot], at)
		g.n.Add(-1)
	}
}

// flush notes that a database of a slot was emptied, or with db < 0 all of them.
func (g *gaps) flush(slot uint16, db int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for at := range g.mu.of[slot] {
		if db < 0 || at.db == db {
			delete(g.mu.of[slot], at)
			g.n.Add(-1)
		}
	}
	if len(g.mu.of[slot]) == 0 {
		delete(g.mu.of, slot)
	}
}

// forget is called when nothing of the slot is left here.
func (g *gaps) forget(slot uint16) {
	if g.n.Load() > 0 {
		g.flush(slot, -1)
	}
}

// left answers what the slot lacks now that it should be whole, and forgets it.
func (g *gaps) left(slot uint16) error {
	if g.n.Load() == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	n, why := len(g.mu.of[slot]), ""
	for _, why = range g.mu.of[slot] {
		break
	}
	delete(g.mu.of, slot)
	if g.n.Add(int32(-n)); n == 0 { //nolint:gosec // maxGaps at most
		return nil
	}
	return fmt.Errorf("copies: %d keys are not what they are at the primary; of one of them was refused: %s", n, why)
}

// filled notes what an effect on a slot that is being filled has done: it was refused, or reply is no error.
func (t *target) filled(slot uint16, db int, args [][]byte, refusal error) error {
	g := &t.c.gaps
	if refusal == nil && g.n.Load() == 0 {
		return nil
	}
	row := t.ctx.Table.Lookup(args)
	if row.ApplyFn != nil { // it is about whole databases
		switch one, all := command.Flushes(args); {
		case refusal != nil:
		case all:
			g.flush(slot, -1)
		case one:
			g.flush(slot, db)
		}
		return refusal
	}
	whole := command.MakesWhole(args)
	pos, err := row.KeyPositions(args, nil)
	if err != nil || refusal != nil && whole {
		return errors.Join(refusal, err)
	}
	for _, i := range pos {
		at := gap{db, string(args[i])}
		switch {
		case refusal != nil:
			if err := g.add(slot, at, refusal.Error()); err != nil {
				return err
			}
		case whole:
			g.fill(slot, at)
		}
	}
	return nil
}
