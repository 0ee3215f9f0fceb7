package driver

import (
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// watermarkLog keeps the highest writeid.ID.Low that a commit has recorded.
type watermarkLog struct {
	instantLog
	low uint64
}

func (l *watermarkLog) Append(slot uint16, e txn.Entry) {
	if e.Kind == txn.EntryCommit {
		e.Txn.Replies(slot, func(id writeid.ID, _ uint16, _ []byte) { l.low = max(l.low, id.Low) })
	}
}

// A group of a read and a declined write commits under its own ID. Other nodes must not take an older read, which is
// still waiting, for a stale retry then.
func TestLocalIDKeepsOlderRequestsValid(t *testing.T) {
	n, log := newGroupNode(t), new(watermarkLog)
	n.opt.Log = log
	start := func(slot uint16, step []byte, reads bool) *pendingRequest {
		w := stepWork{n.newWholeWork([]uint16{slot}, reads), step}
		p := &pendingRequest{l: &n.loop, work: &w, slots: w.Slots()}
		n.start(p, 1)
		return p
	}
	commit := func() {
		n.advanceLow()
		start(2, new(command.Queue).Request(), true)
		start(2, localStep, false)
		n.startGroups(1)
	}
	ahead := &groupCommit{since: 1}
	n.groups.add(ahead, []uint16{1})
	older := start(1, new(command.Queue).Request(), true)
	if commit(); log.low > older.id.Number {
		t.Errorf("the watermark %d has passed the open request %d", log.low, older.id.Number)
	}
	n.groups.unblock(ahead)
	n.startGroups(1)
	if commit(); log.low <= older.id.Number {
		t.Errorf("the watermark %d has not passed the finished request %d", log.low, older.id.Number)
	}
}
