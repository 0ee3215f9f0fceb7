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
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// groupCommit runs several requests on local slots in sequence, as one transaction. It is a txn.Work with one step.
type groupCommit struct {
	driver      *Driver
	id          writeid.ID
	members     []*pendingRequest
	slots       []uint16      // ascending once started
	since       time.Duration // start time; 0 while members are being collected
	preparingAt time.Duration // see failInDoubt
	progress    int           // the last result of txn.StateMachine.Progress
	progressAt  time.Duration // when that changed
	cross       *txn.Group    // the work of several cross-node members, which do not use the fields below

	issued bool   // Next has returned the group's only step in this attempt
	ran    int    // members processed in this attempt
	undo   bool   // the attempt must be rolled back
	list   []byte // reply list for the prepare records

	inline struct { // avoids allocations for a group of one
		members [1]*pendingRequest
		slots   [4]uint16
	}
}

// Reply limits in bytes. Their sum stays below replication.MaxReply.
const (
	maxGroupReplies = 128 << 10 // once a group's replies exceed this, its other requests wait for the next group
	maxKeptReply    = 768 << 10 // a longer reply is not kept for retries
)

// groupPrefix is the first byte of a group commit's step, followed by the group's number. No RESP request starts so.
const groupPrefix = 0

func (g *groupCommit) Slots() []uint16 { return g.slots }

func (g *groupCommit) Begin() { g.issued, g.ran, g.undo, g.list = false, 0, true, nil }

func (g *groupCommit) Next([][]byte) []txn.Step {
	if g.issued {
		return nil
	}
	g.issued = true
	if g.driver.opt.Log.DiskFailed() || slices.ContainsFunc(g.slots, func(slot uint16) bool { return !g.driver.own.Has(slot) }) {
		for _, m := range g.members {
			m.alone = true
		}
		return nil
	}
	return []txn.Step{{Slots: g.slots, Command: binary.AppendUvarint([]byte{groupPrefix}, g.id.Number)}}
}

func (g *groupCommit) Reply() (reply []byte, undo bool) { return g.list, g.undo }

// groupOf returns the group commit whose step is raw, or nil.
func (s *txnStore) groupOf(slots []uint16, raw []byte) *groupCommit {
	if len(raw) == 0 || raw[0] != groupPrefix {
		return nil
	}
	number, _ := binary.Uvarint(raw[1:])
	if b := s.driver.groups.running[number]; b != nil && slices.Equal(slots, b.slots) {
		return b
	}
	return nil
}

// run executes the members. If a script has written and then cannot finish here, the whole group is rolled back.
func (g *groupCommit) run(k *txnStore) {
	c, spoiled := &k.groupCtx, false
	c.Now, c.Out.B = k.ctx.Now, nil
	for _, m := range g.members {
		if spoiled || len(g.list) > maxGroupReplies {
			break
		}
		if g.ran++; m.alone { // an earlier attempt found that m needs its own transaction
			continue
		}
		var done bool
		if m.reply, done = k.LookupReply(m.slots[0], m.r.ID.ID); done { // a duplicate of m has already run
			continue
		}
		script, before := m.r.Row.RunsScript(), 0
		if script {
			before = k.changeCount(m.slots)
		}
		start := len(c.Out.B)
		if m.alone = k.runMember(m) == command.NeedsTransaction; m.alone {
			spoiled = !script || k.changeCount(m.slots) != before
			continue
		}
		m.reply = slices.Clip(c.Out.B[start:])
		kept := m.reply
		if len(kept) > maxKeptReply {
			if kept = nil; m.r.Row.IsPipelineGroup() {
				kept = withoutLast(m.reply)
			}
		}
		g.list = txn.AppendReply(g.list, m.r.ID.ID, m.slots, kept)
	}
	if g.undo = spoiled || len(g.list) == 0; spoiled {
		g.ran = 0
	}
	c.Out.B, c.Args = nil, nil
}

// changeCount returns a number that grows whenever the transaction changes these slots or publishes an event.
func (s *txnStore) changeCount(slots []uint16) int {
	n := s.undoLog.MessageCount()
	for _, slot := range slots {
		n += len(s.Effects(slot))
	}
	return n
}

// runMember runs a request as an event loop would.
func (s *txnStore) runMember(m *pendingRequest) command.Outcome {
	switch args, ok := s.rd.Parse(m.r.Raw); {
	case !ok:
		s.groupCtx.Out.Error(resp.ErrInternal)
		return command.Done
	case m.r.Row.IsPipelineGroup():
		return s.runPipelineGroup(m, args[len(args)-1])
	default:
		return s.runCall(m, m.r.Row, args)
	}
}

func (s *txnStore) runCall(m *pendingRequest, row *command.Row, args [][]byte) command.Outcome {
	c, r, st := &s.groupCtx, &m.r, s.driver.opt.Stats
	c.Load(r.Caller, nil, args, m.slots[0], c.Out.B)
	c.WriteGuard = m.guard
	done := false
	defer func() {
		if !done {
			s.driver.opt.Panicked(s.driver.runner.loop, c, request.ID{Sink: r.Sink, Tag: r.Tag})
		}
	}()
	start := len(c.Out.B)
	st.SuppressSlowLog(false)
	st.Begin(row)
	began := clock.Tick()
	outcome := c.Execute(row)
	done = true
	if took := clock.Tick().Since(began); outcome != command.Done {
		st.UndoBegin(row)
	} else {
		st.Ran(row, args, c.Out.B[start:], took)
		if out := len(c.Out.B) - start; st.WantsCost(len(r.Raw) + out) {
			st.RecordCost(stats.CostOf(row, args, out, took))
		}
	}
	st.SuppressSlowLog(true)
	if by := st.TakeSlowClient(); by != nil {
		m.slow = append(m.slow, by)
	}
	return outcome
}

func noSlot(uint16) bool { return false }
