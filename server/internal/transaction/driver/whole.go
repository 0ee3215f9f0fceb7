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
// takes a single step, and later members need not wait for its result. The step of a batch's member is
//
//	wholePrefix | frame type | frame flags | database | user, for bus.FrameUserRequest | request
//
// with the caller encoded as in a forwarded request. Any other whole member runs on its coordinator, which has the
// request, so its step is only the prefix.
const (
	wholePrefix     = 0 // starts no RESP request
	wholeHeaderSize = 4
)

var localStep = []byte{wholePrefix}

// wholeWork is the txn.Work of a whole member. It runs only in a txn.Group.
type wholeWork struct {
	driver *Driver
	step   [1]txn.Step
	issued bool
	reply  []byte
}

// newWholeWork returns the work for a step. It reorders and retains slots.
func (d *Driver) newWholeWork(slots []uint16, step []byte, reads bool) wholeWork {
	if first := slots[0]; len(slots) > 1 {
		slices.Sort(slots)
		slots = slices.Compact(slots)
		at, _ := slices.BinarySearch(slots, first)
		slots[0], slots[at] = first, slots[0]
	}
	return wholeWork{driver: d, step: [1]txn.Step{{Slots: slots, Command: step, Reads: reads, Final: true}}}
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
	if w.issued || slices.ContainsFunc(w.Slots(), w.hasMoved) {
		return nil
	}
	w.issued = true
	return w.step[:]
}

// hasMoved reports whether a slot has left the node on which the step must run.
func (w *wholeWork) hasMoved(slot uint16) bool {
	if len(w.step[0].Command) == len(localStep) {
		return !w.driver.own.Has(slot)
	}
	return w.driver.Primary(slot) != w.driver.Primary(w.Slots()[0])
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
