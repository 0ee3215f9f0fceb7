package command

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// undoableEvents records for each event whether it waits for a commit.
type undoableEvents []bool

func (e *undoableEvents) Event(_ string, _ store.Ref, undo *store.UndoLog) {
	*e = append(*e, undo != nil)
}

func TestSpeculativeMissWaitsForCommit(t *testing.T) {
	c, events := eventCtx(), new(undoableEvents)
	c.KS.SetEvents(&store.Events{Classes: store.EventMiss, To: events})
	c.UndoLog, c.OwnsSlotLocks = new(UndoLog), true
	for _, speculative := range []bool{true, false} {
		var q Queue
		if q.AddArgs(ReadOnly, bytes.Fields([]byte("GET k")), 0, 2, false); speculative {
			q.SetSpeculative()
		}
		var rd resp.Reader
		rd.Feed(q.Request())
		cmd, _, _ := rd.Next()
		c.Args, c.Slot, *events = cmd.Args, c.SlotOf([]byte("k")), nil
		if c.Execute(c.Table.LookupInternal(cmd.Args)); len(*events) != 1 || (*events)[0] != speculative {
			t.Errorf("speculative %v: got %v", speculative, *events)
		}
	}
}
