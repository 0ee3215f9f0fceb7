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

// groupCommit runs several requests on local slots in sequence, as one transaction. It is a txn.Work with one step.
type batch struct {
	n       *Driver
	id      writeid.ID
	members []*begun
	slots   []uint16      // ascending once started
	since   time.Duration // start time; 0 while members are being collected

	asked bool   // this attempt has returned its step
	ran   int    // members processed in this attempt
	undo  bool   // the attempt must be rolled back
	list  []byte // reply list for the prepare records
}

// Reply limits in bytes. Their sum stays below replication.MaxReply.
const (
	batchReplies = 128 << 10 // beyond this, the remaining members wait for the next group
	keptReply    = 768 << 10 // a longer reply is not kept for retries
)

// groupMark, which starts no RESP request, starts the step of a group commit. The group's number follows.
const batchMark = 0

func (b *batch) Slots() []uint16 { return b.slots }

func (b *batch) Begin() { b.asked, b.ran, b.undo, b.list = false, 0, true, nil }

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

func (b *batch) Reply() (reply []byte, undo bool) { return b.list, b.undo }

// runGroup runs raw if it is the step of a group commit, and reports whether it was.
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

// run executes the members. If a script has written and then cannot finish here, the whole group is rolled back.
func (b *batch) run(k *keys) {
	c, spoiled := &k.inBatch, false
	c.Now, c.Out.B = k.ctx.Now, nil
	for _, m := range b.members {
		if spoiled || len(b.list) > batchReplies {
			break
		}
		if b.ran++; m.alone { // excluded by an earlier attempt
			continue
		}
		var done bool
		if m.reply, done = k.Answered(m.slots[0], m.r.ID.ID); done { // a retry has already run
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
			if kept = nil; m.r.Row.IsPipelineGroup() {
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

// changed returns a number that grows whenever the transaction changes these slots or publishes an event.
func (k *keys) changed(slots []uint16) int {
	n := k.notes.MessageCount()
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
	case m.r.Row.IsPipelineGroup():
		return k.runConvoy(m, cmd.Args[len(cmd.Args)-1])
	default:
		return k.runCall(m, m.r.Row, cmd.Args)
	}
}

func (k *keys) runCall(m *begun, row *command.Row, args [][]byte) command.Outcome {
	c, r, stats := &k.inBatch, &m.r, k.n.opt.Stats
	c.Load(r.Caller, nil, args, m.slots[0], c.Out.B)
	if c.HasMinReplicas = nil; m.lacksReplicas {
		c.HasMinReplicas = noSlot
	}
	done := false
	defer func() {
		if !done {
			k.n.opt.Panicked(c, request.ID{Sink: r.Sink, Tag: r.Tag})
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
