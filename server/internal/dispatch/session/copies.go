package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// The memory of a large request.
//
// Running a request copies it: into keys, effects, parts for other nodes, and a script's heap. Those copies exist only
// briefly, and nobody could wait for them by then. So a request claims them from the ledger while it arrives, from a
// client or from another node. The factors are the peaks that TestLargeRequests measures, without garbage.

// shape is what decides how often a request is copied.
type shape uint8

const (
	plain         shape = iota // a read, or a write of few arguments to one key
	manyElements               // a write of many arguments to one key
	comesBack                  // a write that this node forwards, and then receives as a replica
	split                      // a write that is split into a part for each primary
	transactional              // a transaction, or another write to several keys
	scripted
)

// shapeOf returns the shape of a request that begins with args, and has at least count of them.
func (mgr *Manager) shapeOf(args [][]byte, count int) shape {
	const manyArgs = 64
	if len(args) == 0 {
		return plain
	}
	switch row := mgr.req.Lookup(args); {
	case row == nil:
	case row.RunsScript():
		return scripted
	case row.Has(command.Write) && row.Split == command.SplitPairs:
		return split
	case row.IsTransaction(), row.Has(command.Write) && !row.OneKey():
		return transactional
	case row.Has(command.Write) && count > manyArgs:
		return manyElements
	}
	return plain
}

// copies returns how many times its size a request needs.
func (mgr *Manager) copies(sh shape, size int) int {
	const leastCounted = 1 << 20 // the reserve covers the further copies of a smaller request
	view := mgr.view
	alone := len(view.Map.Nodes) <= 1 && view.RepliesAtOnce() // no other node or journal gets anything
	switch {
	case size < leastCounted:
	case sh == scripted:
		return 6
	case sh == transactional && !alone:
		return 5
	case sh == split && !alone:
		return 4
	case sh == comesBack, sh == manyElements && !view.RepliesAtOnce(): // replicas or a journal get its effect
		return 3
	}
	return 2
}

// comesBack reports whether this node is a replica for the write that begins with args. A value needs no such copy.
func (mgr *Manager) comesBack(args [][]byte) bool {
	if len(args) == 0 {
		return false
	}
	row, view := mgr.req.Lookup(args), mgr.view
	if row == nil || !row.Has(command.Write) || !row.OneKey() || row.ValueAt > 0 || len(args) <= row.FirstKey {
		return false
	}
	return view.Map.Slots[ring.SlotOf(args[row.FirstKey])].ReplicaAt(view.Self) >= 0
}
