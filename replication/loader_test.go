package replication

import (
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
)

type latchlessTarget struct{ Target }

func (latchlessTarget) Lock(uint16)   {}
func (latchlessTarget) Unlock(uint16) {}

func TestDecideAlone(t *testing.T) {
	const inDoubt, other = 2, 1
	ours := &txn.Txn{ID: txn.ID{Number: 1}, Locks: []txn.SlotLock{{Slot: inDoubt}, {Slot: other}}}
	later := &txn.Txn{ID: txn.ID{Number: 2}, Locks: []txn.SlotLock{{Slot: other}}}
	prepare := txn.Entry{Kind: txn.EntryPrepare, Txn: ours}
	for name, c := range map[string]struct {
		otherLog  []txn.Entry
		committed bool
	}{
		"has no record":         {nil, false},
		"has prepared":          {[]txn.Entry{prepare}, true},
		"has prepared another":  {[]txn.Entry{{Kind: txn.EntryPrepare, Txn: later}}, false},
		"has aborted":           {[]txn.Entry{prepare, {Kind: txn.EntryAbort, Txn: ours, Undo: true}}, false},
		"has committed":         {[]txn.Entry{prepare, {Kind: txn.EntryCommit, Txn: ours}}, true},
		"is in a later one too": {[]txn.Entry{prepare, {Kind: txn.EntryCommit, Txn: ours}, {Kind: txn.EntryPrepare, Txn: later}}, true},
	} {
		p := new(Positions)
		for slot, log := range map[uint16][]txn.Entry{inDoubt: {prepare}, other: c.otherLog} {
			for _, e := range log {
				if _, err := p.receive(slot, e, nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		NewLoader(LoaderOptions{Target: latchlessTarget{}, Positions: p, Dedup: new(DedupTable)}).DecideAlone()
		if got := p.slots[inDoubt].txnState.Outcomes.Get(ours.ID).Committed; got != c.committed || p.inDoubt(inDoubt) || p.inDoubt(other) {
			t.Errorf("the other slot %s: committed is %v, and in doubt %v and %v", name, got, p.inDoubt(inDoubt), p.inDoubt(other))
		}
	}
}
