package controller

import (
	"encoding/binary"
	"time"
)

// JournalState is the state of a node's journal, which keeps its slots on disk.
type JournalState string

// The states of a journal. The first two occur only before the map has the node's incarnation.
const (
	JournalLoading  JournalState = "loading"  // the node reads the journal of an earlier process
	JournalLoaded   JournalState = "loaded"   // it has done so, and offers the result
	JournalOff      JournalState = ""         // there is no journal
	JournalStarting JournalState = "starting" // the first snapshot is being written; nothing is durable yet
	JournalOK       JournalState = "ok"
	JournalFailed   JournalState = "failed" // the disk is full, has failed or hangs
)

// JournalStatus describes a node's journal to operators.
type JournalStatus struct {
	State   JournalState `json:"state,omitempty"`
	Percent int          `json:"percent,omitempty"` // progress of JournalLoading
	Problem string       `json:"problem,omitempty"` // why the journal has failed, or what damage loading has found
	Intact  bool         `json:"intact,omitempty"`  // in JournalFailed: the disk is full, but no write is missing
}

// Complete reports whether the journal has all of a running node's writes.
func (s JournalStatus) Complete() bool { return s.State == JournalOK || s.Intact }

// JournalReport is what a node tells the leader about its journal.
type JournalReport struct {
	JournalStatus

	FailedFor time.Duration `json:"failed_for,omitempty"` // how long the state has been JournalFailed
	Offer     *Offer        `json:"offer,omitempty"`      // set in the state JournalLoaded

	// Full means that the disk has no space for a snapshot of the node's keys.
	Full bool `json:"full,omitempty"`
	// WasOn means that this process has had appendonly on. If it is off now, that decision is newer than its flag.
	WasOn bool `json:"was_on,omitempty"`
	// SetAside means that the map lists this process's journal as bypassed, and the node has set it aside.
	SetAside bool `json:"set_aside,omitempty"`
}

// Offer lists the slots that a restarted node has loaded from its journal. It is immutable.
type Offer struct {
	// Incarnations are those of the node's processes that have used this journal. If the map has another one, a later
	// process has run without it, and the journal is outdated.
	Incarnations []uint64 `json:"incarnations"`
	// Damaged means that loading stopped at damage, so the slots may lack writes that had been synced.
	Damaged bool `json:"damaged,omitempty"`
	// Slots is built by AppendSlotOffer, for each slot in order.
	Slots []byte `json:"slots"`
}

// SlotOffer is the version of a slot that a node has loaded.
type SlotOffer struct {
	Whole bool // the node has the slot as it was at some point, which may be empty; otherwise the rest is zero
	// Term is the term of the slot's last effect or, if that is later, the term in which it restarted empty.
	Term uint64
	Seq  uint64 // the number of its effects
}

// AppendSlotOffer appends the next slot to [Offer].Slots.
func AppendSlotOffer(dst []byte, o SlotOffer) []byte {
	if !o.Whole {
		return append(dst, 0)
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, o.Term+1), o.Seq)
}
