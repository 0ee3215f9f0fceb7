package driver

import (
	"slices"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A member of a group whose keys have one primary runs there whole, as it would on an event loop. So even a script
// takes a single step, and later members need not wait for its result. A step for another node is
//
//	wholePrefix | frame type | frame flags | database | user, for bus.FrameUserRequest | request
//
// with the caller encoded as in a forwarded request. Only members of batches run there. The coordinator has the
// request, so its own steps are only the prefix.
const (
	wholePrefix     = 0 // starts no RESP request
	wholeHeaderSize = 4
)

var localStep = []byte{wholePrefix}

// wholeWork is the txn.Work of a whole member. It runs only in a txn.Group.
type wholeWork struct {
	driver *Driver
	parent *pendingRequest // the member's batch, if any
	step   [1]txn.Step
	index  int32 // in that batch
	issued bool
	reply  []byte
}

// newWholeWork returns the work for a member. It sorts and retains slots.
func (d *Driver) newWholeWork(slots []uint16, reads bool) wholeWork {
	slices.Sort(slots)
	slots = slices.Compact(slots)
	return wholeWork{driver: d, step: [1]txn.Step{{Slots: slots, Reads: reads, Final: true}}}
}

func isWhole(w txn.Work) bool {
	_, ok := w.(*wholeWork)
	return ok
}

func (w *wholeWork) Slots() []uint16 { return w.step[0].Slots }

func (w *wholeWork) Begin() { w.issued, w.reply = false, nil }

func (w *wholeWork) Next(results [][]byte) []txn.Step {
	if len(results) > 0 {
		w.reply = results[0]
	}
	d, slots := w.driver, w.Slots()
	remote := func(slot uint16) bool { return !d.own.Has(slot) }
	elsewhere := func(slot uint16) bool { return d.Primary(slot) != d.Primary(slots[0]) }
	switch {
	case w.issued:
		return nil
	case !slices.ContainsFunc(slots, remote):
		w.step[0].Command = localStep
	case w.parent == nil || slices.ContainsFunc(slots, elsewhere): // a slot has moved
		return nil
	default:
		m := &w.parent.batch.members[w.index]
		w.step[0].Command = appendWholeStep(make([]byte, 0, wholeHeaderSize+len(m.Raw)), &w.parent.r, m)
	}
	w.issued = true
	return w.step[:]
}

// Reply asks for the member's eviction unless it has run.
func (w *wholeWork) Reply() (reply []byte, undo bool) { return w.reply, len(w.reply) == 0 }

// appendWholeStep appends the step for a member of the batch r.
func appendWholeStep(dst []byte, r *request.Request, m *command.BatchMember) []byte {
	db := uint8(r.DB)
	if r.Importer {
		db |= bus.DBImporter
	}
	if m.Row.RunsScript() && r.User != nil {
		dst = bus.AppendUser(append(dst, wholePrefix, byte(bus.FrameUserRequest), r.FrameFlags(), db), r.User.Name())
	} else {
		dst = append(dst, wholePrefix, byte(bus.FrameRequest), r.FrameFlags(), db)
	}
	return append(dst, m.Raw...)
}

// cutWholeStep decodes what appendWholeStep has appended.
func cutWholeStep(step []byte) (caller command.Caller, raw []byte, ok bool) {
	if len(step) < wholeHeaderSize {
		return caller, nil, false
	}
	caller, raw, ok = request.CallerOf(&bus.Header{Flags: step[2], DB: step[3]}), step[wholeHeaderSize:], true
	if step[1] == byte(bus.FrameUserRequest) {
		var name []byte
		name, raw, ok = bus.CutUser(raw)
		caller.User = command.NamedUser(name)
	}
	return caller, raw, ok && caller.DB < store.Databases
}
