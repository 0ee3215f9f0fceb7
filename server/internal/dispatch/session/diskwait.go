package session

import (
	"bytes"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/resp"
)

// WAITAOF.
//
// It polls the primaries as WAIT does. The first poll makes each of them, and their replicas, sync its journal. The
// "local" journal counts once all these primaries have synced. Polls are sent only with appendonly, which needs
// feature.Journal.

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
