package driver

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// batch is one transaction that does several requests, one after the other. All their slots are this node's. It is a txn.Work of one step, which the driver runs itself.
type batch struct {
	n       *Driver
	id      writeid.ID
	members []*begun
	slots   []uint16      // ascending, once it has begun
	since   time.Duration // when it has begun; 0 = it is being put together

	asked bool   // this attempt has given out its step
	ran   int    // members that have had their turn in it
	undo  bool   // nothing of it may remain
	list  []byte // the replies, as replicas get them
}

// Bounds of the replies of a batch, in bytes. Together they stay below what a stream carries with a transaction.
const (
	batchReplies = 128 << 10 // with more, the other members wait for the next batch
	keptReply    = 768 << 10 // of a longer one, replicas only learn that it was given
)

// batchMark begins the command of a batch's step, and no request. The number of the batch follows.
const batchMark = 0

// Slots implements txn.Work.
func (b *batch) Slots() []uint16 { return b.slots }

// Begin implements txn.Work.
func (b *batch) Begin() { b.asked, b.ran, b.undo, b.list = false, 0, true, nil }

// Next implements txn.Work.
func (b *batch) Next([][]byte) []txn.Step {
	if b.asked {
		return nil
	}
	b.asked = true
	if slices.ContainsFunc(b.slots, func(slot uint16) bool { return !b.n.own.Has(slot) }) {
		for _, m := range b.members {
			m.alone = true
		}
		return nil
	}
	return []txn.Step{{Slots: b.slots, Command: binary.AppendUvarint([]byte{batchMark}, b.id.Number)}}
}

// Reply implements txn.Work.
func (b *batch) Reply() (reply []byte, undo bool) { return b.list, b.undo }

// runBatch runs the step of a batch, which has these slots, and reports whether the command is one.
func (k *keys) runBatch(slots []uint16, raw []byte) bool {
	if len(raw) == 0 || raw[0] != batchMark {
		return false
	}
	number, _ := binary.Uvarint(raw[1:])
	b := k.n.lanes.running[number]
	if b == nil || !slices.Equal(slots, b.slots) {
		return false
	}
	k.n.running(func() { b.run(k) })
	return true
}

// run gives the members their turns. If a script cannot be finished here and has changed something already, only undoing the whole batch takes that back.
func (b *batch) run(k *keys) {
	c, spoiled := &k.inBatch, false
	c.Now, c.Out.B = k.ctx.Now, nil
	for _, m := range b.members {
		if spoiled || len(b.list) > batchReplies {
			break
		}
		if b.ran++; m.alone { // as an earlier attempt has found
			continue
		}
		var done bool
		if m.reply, done = k.Answered(m.slots[0], m.r.ID.ID); done { // a repeat of the request has been faster
			continue
		}
		script, before := m.r.Row.RunsScript(), 0
		if script {
			before = k.changed(m.slots)
		}
		start := len(c.Out.B)
		if m.alone = k.runMember(m) == command.NeedsTransaction; m.alone {
			spoiled = !script || k.changed(m.slots) != before
			continue
		}
		m.reply = slices.Clip(c.Out.B[start:])
		kept := m.reply
		if len(kept) > keptReply {
			if kept = nil; m.r.Row.IsConvoy() {
				kept = withoutLast(m.reply)
			}
		}
		b.list = txn.AppendReply(b.list, m.r.ID.ID, m.slots, kept)
	}
	if b.undo = spoiled || len(b.list) == 0; spoiled {
		b.ran = 0
	}
	c.Out.B, c.Args = nil, nil
}

// changed grows with each change that the transaction makes in these slots, and with each message that it publishes.
func (k *keys) changed(slots []uint16) int {
	n := k.notes.NewsMade()
	for _, slot := range slots {
		n += len(k.Since(slot, 0))
	}
	return n
}

// runMember runs a request as an event loop would.
func (k *keys) runMember(m *begun) command.Outcome {
	k.rd.Feed(m.r.Raw)
	switch cmd, ok, err := k.rd.Next(); {
	case !ok || err != nil:
		k.rd.Release()
		k.inBatch.Out.Error(resp.ErrInternal)
		return command.Done
	case m.r.Row.IsConvoy():
		return k.runConvoy(m, cmd.Args[len(cmd.Args)-1])
	default:
		return k.runCall(m, m.r.Row, cmd.Args)
	}
}

// runCall runs what a member asks for.
func (k *keys) runCall(m *begun, row *command.Row, args [][]byte) command.Outcome {
	c, r, stats := &k.inBatch, &m.r, k.n.opt.Stats
	c.Load(r.Caller, nil, args, m.slots[0], c.Out.B)
	if c.Good = nil; m.lacksReplicas {
		c.Good = noSlot
	}
	done := false
	defer func() {
		if !done {
			k.n.opt.Panicked(c, request.ID{To: r.To, Tag: r.Tag})
		}
	}()
	start := len(c.Out.B)
	stats.Quiet(false)
	stats.Begin(row)
	began := clock.Tick()
	outcome := c.Execute(row)
	done = true
	if took := clock.Tick().Since(began); outcome != command.Done {
		stats.Again(row)
	} else {
		stats.Ran(row, args, c.Out.B[start:], took)
	}
	stats.Quiet(true)
	if by := stats.TakeSlow(); by != nil {
		m.slow = append(m.slow, by)
	}
	return outcome
}

func noSlot(uint16) bool { return false }
