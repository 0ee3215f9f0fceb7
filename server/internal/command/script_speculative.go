package command

import (
	"bytes"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// A speculative step holds calls that a script has made with guessed replies (see package longscript). If a guess is
// wrong, the script should never have made them. So their statistics and keymiss events, which a rollback otherwise
// leaves behind, wait for the commit.

// stepSpeculative is the flag for a speculative step in the trailer of a plan.
const stepSpeculative = 2

// SetSpeculative makes the queue a speculative step. Call it after [Queue.SetCaller].
func (q *Queue) SetSpeculative() { q.trailer |= stepSpeculative }

func isSpeculative(args [][]byte) bool {
	_, flags := cutTrailer(args[len(args)-1])
	return flags&stepSpeculative != 0
}

// pendingStats holds the statistics of speculative calls.
type pendingStats struct {
	env    *Env
	bySlot map[uint16][]pendingCall
}

type pendingCall struct {
	row     *Row
	err     []byte // the reply, if it is an error
	took    time.Duration
	lookups store.Lookups
}

// run runs a queued command, and withholds its statistics.
func (p *pendingStats) run(c *Ctx, row *Row, set store.LockSet) {
	slot, start := c.Slot, len(c.Out.B)
	before, began := c.KS.Lookups(slot), clock.Tick()
	c.runLatched(row, set)
	call := pendingCall{row: row, took: clock.Tick().Since(began), lookups: c.KS.UncountLookup(slot, before)}
	if reply := c.Out.B[start:]; resp.IsError(reply) {
		call.err = bytes.Clone(reply)
	}
	if p.bySlot == nil {
		env := c.Env
		p.env, p.bySlot = &env, map[uint16][]pendingCall{}
	}
	p.bySlot[slot] = append(p.bySlot[slot], call)
}

// commit counts the slot's calls. The caller must hold its latch.
func (p *pendingStats) commit(slot uint16) {
	for _, call := range p.bySlot[slot] {
		p.env.KS.AddLookups(slot, call.lookups)
		p.env.Stats.Begin(call.row)
		p.env.Stats.Ran(call.row, nil, call.err, call.took) // steps bypass the slow log, so it needs no arguments
	}
	p.drop(slot)
}

func (p *pendingStats) drop(slot uint16) {
	if p.bySlot != nil {
		delete(p.bySlot, slot)
	}
}
