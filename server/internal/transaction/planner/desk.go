package planner

import (
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// desk is an empty keyspace, on which commands run with images of their keys. What they change is noted as effects.
type desk struct {
	ctx     command.Ctx
	like    *store.Keyspace
	changes []change
	used    []uint16 // slots
	bytes   int      // of images and effects
}

// change is an effect of a command.
type change struct {
	slot uint16
	db   uint8
	args [][]byte
}

// Effect implements store.Sink.
func (d *desk) Effect(slot uint16, db int, args [][]byte) {
	e := change{slot: slot, db: uint8(db), args: make([][]byte, len(args))} //nolint:gosec // there are 16
	for i, arg := range args {
		e.args[i] = longcopy.Append([]byte{}, arg)
		d.bytes += len(arg)
	}
	d.changes = append(d.changes, e)
	d.used = append(d.used, slot)
}

// desk returns one that is empty.
func (m *Maker) desk() *desk {
	if d, ok := m.desks.Get().(*desk); ok {
		return d
	}
	d := &desk{like: m.Like}
	ks := store.New(store.Options{Hash: func(key []byte) uint64 { return m.Like.Ref(0, 0, key).Hash }, Sink: d})
	d.ctx = command.NewCtx(command.Env{KS: ks, SlotOf: ring.SlotOf, Table: m.Table, NoBlock: true, Takes: true})
	return d
}

const (
	keptDesk = 1 << 20 // bytes of images and effects from which on the memory of a desk is given back to the system
	tidying  = time.Millisecond
)

// leave takes a desk back. Replies and effects stay as they are.
func (m *Maker) leave(d *desk) {
	ks := d.ctx.KS
	if d.bytes > keptDesk {
		ks.Close()
		return
	}
	for _, slot := range d.used {
		ks.LockSlot(slot)
		ks.FlushSlot(slot)
		ks.UnlockSlot(slot)
	}
	for ks.MaintainSlice(tidying) { //nolint:revive // it does the work
	}
	d.ctx.Args, d.ctx.Out, d.ctx.Imaged = nil, resp.Writer{}, nil
	d.changes, d.used, d.bytes = nil, d.used[:0], 0
	m.desks.Put(d)
}

// put applies an effect of an image.
func (d *desk) put(slot uint16, db uint8, args [][]byte) bool {
	for _, arg := range args {
		d.bytes += len(arg)
	}
	d.used = append(d.used, slot)
	return d.ctx.Apply(slot, int(db), args)
}

// deskTime is the time on a desk, in unix milliseconds. No key has expired by then: only its owner says whether it has, by the time that the transaction has there.
const deskTime = 2

// beforeDesk is a time that has passed on a desk.
const beforeDesk = "1"

// run runs a command as a client would have it run, and returns the reply.
func (d *desk) run(c *call) []byte {
	d.ctx.KS.SetThresholds(*d.like.Thresholds())
	d.ctx.Args, d.ctx.DB, d.ctx.Now, d.ctx.Out = c.Args, int(c.DB), deskTime, resp.Writer{Proto: int(c.Proto)}
	if len(c.slots) > 0 {
		d.ctx.Slot = c.slots[0]
	}
	d.ctx.Execute(c.Row)
	return d.ctx.Out.B
}

// dry answers what a command would reply if there were no keys.
func (w *work) dry(c *call) []byte {
	d := w.m.desk()
	defer w.m.leave(d)
	return d.run(c)
}
