package session

import (
	"bytes"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/resp"
)

// WAITAOF.
//
// It polls the primaries as WAIT does. The first poll makes each of them, and their replicas, sync its journal. The
// "local" journal counts once all these primaries have synced. Polls are sent only with appendonly, which needs
// feature.Journal.
//
// A crash of Redis closes the connection. Here it can outlive a primary and its unsynced writes, and the next primary
// would confirm a journal that lacks them. So such a failure makes the connection's next WAITAOF fail.

const errMayHaveLost = "ERR a primary has failed, and may have lost this connection's writes since its last WAITAOF"

// NoteLostWrites marks the sessions whose unsynced writes may not have survived a change of the cluster map.
func (mgr *Manager) NoteLostWrites(old, now *ring.Map) {
	if old == nil || !command.AppendOnly(&mgr.exec.Ctx) {
		return
	}
	var lost slotGroups
	changed, _ := now.Since(old.Epoch)
	acksPrimary := mgr.shared.Settings.Load().AcksPrimary
	for slot := range changed.All() {
		if old.Slots[slot].Epoch != now.Slots[slot].Epoch && !keepsWrites(old, now, slot, acksPrimary) {
			lost.add(slot)
		}
	}
	if lost.empty() {
		return
	}
	mgr.eachSession(func(s *Session) {
		if s.flags&flagUnsynced != 0 && s.wrote.intersects(&lost) {
			s.flags |= flagMayHaveLost
		}
	})
}

// keepsWrites reports whether the primary of a slot's new term has all acknowledged writes of the old term in memory.
func keepsWrites(old, now *ring.Map, slot uint16, acksPrimary bool) bool {
	was, primary := &old.Slots[slot], now.PrimaryOf(slot)
	if was.Primary == ring.None {
		return true // there were no writes
	} else if primary == nil {
		return false
	}
	switch i := old.IndexOf(primary.ID); {
	case i == ring.None || old.Node(i).Incarnation != primary.Incarnation:
		return false
	case i == was.Next: // a handoff, which is Fresh if the slot was empty
		return true
	default:
		return !now.Slots[slot].Fresh && (i == was.Primary || !acksPrimary && was.IsInSync(i))
	}
}

// recordSynced adds the reply of one primary to a round of WAITAOF.
func (r *pollRound) recordSynced(id ring.NodeID, local bool, replicas int64, token []byte) {
	r.local, r.minAcked = r.local && local, min(r.minAcked, replicas)
	r.wait.ends[id] = token
}

// replySynced replies to a peer's WAITAOF poll.
func (pr *Peer) replySynced(args [][]byte, h *bus.Header) error {
	var g slotGroups
	if len(args) != 3 || !g.decode(args[1]) || len(args[2]) > executor.MaxSyncToken {
		return fmt.Errorf("%w: malformed WAITAOF poll", bus.ErrFrame)
	}
	var local bool
	var replicas int64
	var token []byte
	if h.Epoch == pr.mgr.view.Map.Epoch {
		local, replicas, token = executor.Synced(pr.mgr.exec, g.slots, bytes.Clone(args[2]))
	}
	w := resp.Writer{}
	if w.Array(3); local {
		w.Int(1)
	} else {
		w.Int(0)
	}
	w.Int(replicas)
	w.Bulk(token)
	pr.Complete(h.ID, w.B)
	return nil
}

// parseSynced parses the reply that replySynced writes. It copies the token.
func parseSynced(reply []byte) (local bool, replicas int64, token []byte, ok bool) {
	elements, body, _ := resp.ParseArray(reply)
	first, body := resp.CutReply(body)
	second, third := resp.CutReply(body)
	flag, _ := resp.ParseInt(first)
	replicas, isInt := resp.ParseInt(second)
	token, isBulk := resp.ParseBulk(third)
	ok = elements == 3 && isInt && isBulk && replicas >= 0 && replicas <= ring.MaxReplicas && len(token) <= executor.MaxSyncToken
	return flag == 1, replicas, bytes.Clone(token), ok
}
