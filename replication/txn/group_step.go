package txn

import (
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
)

// groupPrefix, which starts no other command, marks the step of a [Group]. Its parts follow, each a member's step:
//
//	write ID | position in its batch from 1, or 0 | slot count | slots | command length | command
//
// A part without a command only looks for a recorded reply. Without Group.EnableBatches, a step for another node has
// legacyGroupPrefix. Its parts then lack the position, and their results the status.
const groupPrefix, legacyGroupPrefix = 0xfe, 0xff

// The first byte of the result of a group's step.
const (
	groupRan     = iota // each part's status, result length and result follow
	groupRefused        // any part may have run, and none may commit
	groupCrashed        // the write ID of the part that crashes the participant follows
)

// partStatus says what a participant has done with a part.
type partStatus uint8

const (
	partRan       partStatus = iota
	partDeclined             // see Declined
	partDuplicate            // it has not run, because its request has a recorded reply
	partSkipped              // it has not run, because its batch is cut or the step's result is long
	partTooLong              // it has run, and its result is omitted
	partSpoiled              // see Spoiled
)

func (s partStatus) changedNothing() bool {
	return s == partDeclined || s == partDuplicate || s == partSkipped
}

// Sizes in bytes.
const (
	// maxGroupResult limits the results of a step, and the reply list. It is well below replication.MaxReply.
	maxGroupResult = 768 << 10
	// maxPartResult limits the result of a part. No part starts after groupStartBytes of results.
	maxPartResult = maxGroupResult - groupStartBytes
	// partOverhead is what a part, or an element of a reply list, usually needs on top of its slots and payload.
	partOverhead = writeid.Size + 8
)

// appendPart adds a part to a step's command. index is the member's index in its batch, or -1.
func appendPart(dst []byte, id writeid.ID, index int, p part) []byte {
	if len(dst) == 0 {
		if dst = append(dst, groupPrefix); p.legacy {
			dst[0] = legacyGroupPrefix
		}
	}
	if dst = id.Append(dst); !p.legacy {
		dst = appendNumbers(dst, uint64(index+1))
	}
	return appendBytes(appendSlots(dst, p.Slots), p.Command)
}

// needsLegacyStep reports whether a group's local step has to go to another node, which may not know its format.
func (sm *StateMachine) needsLegacyStep(r *coordinator, step *Step) bool {
	g, ok := r.work.(*Group)
	legacy := ok && !g.batches
	return legacy && step.Command[0] == groupPrefix && !sm.isLocal(step.Slots[0])
}

// partResult reads the result of a part. A missing or malformed one counts as partSpoiled.
func (d *decoder) partResult(legacy bool) (status partStatus, result []byte) {
	if !legacy {
		status = min(partStatus(d.byte()), partSpoiled)
	}
	if result = d.bytes(); d.err != nil {
		return partSpoiled, nil
	}
	return status, result
}

// groupProgress is the state of a group's step, which the store may defer at any part. The step's branches share it.
type groupProgress struct {
	step    int
	legacy  bool
	rest    []byte     // the parts that have not run
	cut     writeid.ID // the last request whose further parts are skipped
	result  []byte
	lookups replyLookups
}

// replyLookups remembers a few locked slots that have no reply for a request, since the parts of a batch repeat them.
type replyLookups struct {
	request writeid.ID
	slots   [4]uint16
	n       int
}

// find reports whether one of the slots has a recorded reply for the request.
func (l *replyLookups) find(store Store, request writeid.ID, slots []uint16) bool {
	if request != l.request {
		*l = replyLookups{request: request}
	}
	for _, slot := range slots {
		if slices.Contains(l.slots[:l.n], slot) {
			continue
		}
		if _, done := store.LookupReply(slot, request); done {
			return true
		}
		if l.n < len(l.slots) {
			l.slots[l.n] = slot
			l.n++
		}
	}
	return false
}

// runningPart identifies the part of a group's step that Store.Run is executing.
type runningPart struct {
	request  writeid.ID
	position uint16 // in its batch, from 1
}

// RunningPart returns the request of a [Group] whose step Store.Run is executing, or zero outside a group. index is
// that of the work in its batch, or -1.
func (sm *StateMachine) RunningPart() (request writeid.ID, index int) {
	return sm.running.part.request, int(sm.running.part.position) - 1
}

// runStep passes a step to the store, or each of its parts if it is a group's.
func (sm *StateMachine) runStep(m *Message) ([]byte, RunStatus) {
	if len(m.Command) == 0 || m.Command[0] < groupPrefix {
		return sm.opt.Store.Run(m.Slots, m.Command)
	}
	saved := sm.slots.Get(m.Slots[0]).lockedBy.group
	differs := func(slot uint16) bool { return sm.slots.Get(slot).lockedBy.group != saved }
	if saved != nil && saved.step != m.Step || slices.ContainsFunc(m.Slots, differs) {
		return []byte{groupRefused}, Failed // a slot was rolled back and locked again between two parts
	}
	p := groupProgress{step: m.Step, legacy: m.Command[0] == legacyGroupPrefix, rest: m.Command[1:]}
	if saved != nil {
		p = *saved
	} else {
		p.result = append(make([]byte, 0, min(len(m.Command), 1<<10)), groupRan)
	}
	result, status := sm.runParts(&p, m.Slots)
	if saved = nil; status == Deferred {
		saved = new(groupProgress)
		*saved = p
	}
	for _, slot := range m.Slots {
		sm.slots.Get(slot).lockedBy.group = saved
	}
	return result, status
}

// runParts runs the remaining parts of a step. locked are its slots, in ascending order.
func (sm *StateMachine) runParts(p *groupProgress, locked []uint16) ([]byte, RunStatus) {
	notLocked := func(slot uint16) bool {
		_, found := slices.BinarySearch(locked, slot)
		return !found
	}
	for d := (decoder{p: p.rest}); len(d.p) > 0; p.rest = d.p {
		if sm.running.part = (runningPart{request: d.request()}); !p.legacy {
			sm.running.part.position = uint16(d.number())
		}
		sm.partSlots = d.appendSlots(sm.partSlots[:0])
		command := d.bytes()
		if d.err != nil || len(sm.partSlots) == 0 || slices.ContainsFunc(sm.partSlots, notLocked) {
			return []byte{groupRefused}, Failed
		}
		result, status, deferred := sm.runPart(p, sm.partSlots, command)
		switch {
		case deferred:
			return nil, Deferred
		case !p.legacy:
			p.result = append(p.result, byte(status))
		case status != partRan || len(p.result)+len(result) > maxGroupResult:
			return []byte{groupRefused}, Failed
		}
		if p.result = appendBytes(p.result, result); status != partRan {
			p.cut = sm.running.part.request
		}
	}
	return p.result, Failed // only the coordinator can tell whether the group commits
}

func (sm *StateMachine) runPart(p *groupProgress, slots []uint16, command []byte) (_ []byte, _ partStatus, deferred bool) {
	id, full := sm.running.part.request, !p.legacy && len(p.result) > groupStartBytes
	if cut := id.Origin != 0 && id == p.cut; len(command) > 0 && (full || cut) {
		return nil, partSkipped, false
	}
	if p.lookups.find(sm.opt.Store, id, slots) {
		return nil, partDuplicate, false
	}
	if len(command) == 0 {
		return nil, partRan, false
	}
	switch result, status := sm.opt.Store.Run(slots, command); {
	case status == Declined:
		return nil, partDeclined, false
	case status == Spoiled:
		return nil, partSpoiled, false
	case len(result) > maxPartResult && !p.legacy:
		return nil, partTooLong, false
	default:
		return result, partRan, status == Deferred
	}
}
