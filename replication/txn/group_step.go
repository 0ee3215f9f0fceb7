package txn

import (
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
)

// groupPrefix, which starts no other command, marks the step of a [Group]. Its parts follow, each a member's step:
//
//	write ID | slot count | slots | command length | command
const groupPrefix = 0xff

// The first byte of the result of a group's step.
const (
	groupRan     = iota // the parts' results follow, each with its length
	groupRefused        // the group must be rolled back
	groupCrashed        // the write ID of the part that crashes the participant follows
)

func appendPart(dst []byte, id writeid.ID, s *Step) []byte {
	return appendBytes(appendSlots(id.Append(dst), s.Slots), s.Command)
}

// groupProgress is the state of a group's step, which the store may defer at any part. The step's branches share it.
type groupProgress struct {
	step   int
	rest   []byte // the parts that have not run
	result []byte
}

// runStep passes a step to the store, or each of its parts if it is a group's.
func (sm *StateMachine) runStep(m *Message) ([]byte, RunStatus) {
	if len(m.Command) == 0 || m.Command[0] != groupPrefix {
		return sm.opt.Store.Run(m.Slots, m.Command)
	}
	p := sm.slots.Get(m.Slots[0]).lockedBy.group
	if p != nil && p.step != m.Step || slices.ContainsFunc(m.Slots, func(slot uint16) bool { return sm.slots.Get(slot).lockedBy.group != p }) {
		return []byte{groupRefused}, Failed // a slot was rolled back and locked again between two parts
	}
	if p == nil {
		p = &groupProgress{step: m.Step, rest: m.Command[1:], result: []byte{groupRan}}
	}
	result, status := sm.runParts(p, m.Slots)
	if status != Deferred {
		p = nil
	}
	for _, slot := range m.Slots {
		sm.slots.Get(slot).lockedBy.group = p
	}
	return result, status
}

func (sm *StateMachine) runParts(p *groupProgress, locked []uint16) ([]byte, RunStatus) {
	for d := (decoder{p: p.rest}); len(d.p) > 0; p.rest = d.p {
		id, slots := d.request(), d.slots()
		command := d.bytes()
		if d.err != nil || len(slots) == 0 || slices.ContainsFunc(slots, func(slot uint16) bool {
			if !slices.Contains(locked, slot) {
				return true
			}
			_, duplicate := sm.opt.Store.LookupReply(slot, id)
			return duplicate
		}) {
			return []byte{groupRefused}, Failed
		}
		sm.running.member = id
		result, status := sm.opt.Store.Run(slots, command)
		if status == Deferred {
			return nil, Deferred
		}
		if len(p.result)+len(result) > maxGroupResult {
			return []byte{groupRefused}, Failed
		}
		p.result = appendBytes(p.result, result)
	}
	return p.result, Failed // only the coordinator can tell whether the group commits
}
