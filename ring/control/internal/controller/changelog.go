package controller

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// ChangeLog logs committed map changes that matter to operators.
type ChangeLog struct {
	restarted map[ring.NodeID]time.Duration // Mono time of each recent restart
}

// allRestarted reports whether every node that has requested a lease has just restarted.
func (cl *ChangeLog) allRestarted(s *State) bool {
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		if _, restarted := cl.restarted[id]; s.Nodes[id].Advertised != nil && !restarted {
			return false
		}
	}
	return true
}

// Record logs restarts, failovers, lost slots and finished rebalances. Data loss after a full cluster restart is not a
// warning if keys are kept in memory only.
func (cl *ChangeLog) Record(log *slog.Logger, s *State, changes []ring.Change) {
	maps.DeleteFunc(cl.restarted, func(_ ring.NodeID, at time.Duration) bool { return s.Now-at > oneIncident })
	raised := map[ring.NodeID]bool{}
	for _, c := range changes {
		if c, ok := c.(ring.UpdateNode); ok && c.Incarnation > s.Map.Node(s.Map.IndexOf(c.ID)).Incarnation {
			log.Info("a node has restarted", "node", c.ID, "incarnation", c.Incarnation)
			if cl.restarted == nil {
				cl.restarted = map[ring.NodeID]time.Duration{}
			}
			cl.restarted[c.ID], raised[c.ID] = s.Now, true
		}
	}
	allRestarted, empty, restored := cl.allRestarted(s), 0, 0
	taken := map[ring.NodeID]map[string]int{} // slot counts by old primary and successor address
	for _, c := range changes {
		switch c := c.(type) {
		case ring.EndRebalance:
			r, p := s.Map.Rebalance, s.Map.Progress()
			log.Info("rebalance ended", "id", c.ID, "slots", p.Slots, "of", r.Slots, "bytes", p.Bytes,
				"took", time.Duration(c.At-r.Began)*time.Millisecond)
		case ring.SetSlots:
			from := s.Map.Node(s.Map.IndexOf(c.From))
			slots, n := RangesText(c.Slots)
			_, restarted := cl.restarted[c.From]
			switch {
			case c.Force && s.LoadsFiles: // the takeover logs what it loads
			case c.Force && allRestarted && restarted && !s.appendOnly() && !s.AcceptLoss:
				empty += n
			case c.Force:
				log.Error("slots lost their data and restart empty: no primary or in-sync replica is left", "slots", slots, "count", n,
					"from", c.From, "to", c.Primary)
			case c.Primary != "" && s.restoring(s.Map.Node(s.Map.IndexOf(c.Primary))):
				if raised[c.Primary] { // otherwise it is promoted in advance
					restored += n
				}
			case c.Primary != "" && (!s.StateOf(from).Serving() || Restarted(s, from) || s.journalFailed(from.ID)):
				if taken[c.From] == nil {
					taken[c.From] = map[string]int{}
				}
				taken[c.From][AddrIn(s.Map, c.Primary)] += n
			}
		}
	}
	if restored > 0 {
		log.Info("slots are restored from disk", "count", restored)
	}
	if empty > 0 {
		log.Info("slots start empty: all nodes have restarted, and keys are not persisted", "count", empty)
	}
	level := slog.LevelWarn
	if allRestarted {
		level = slog.LevelInfo
	}
	for from, successors := range taken {
		count := 0
		for _, n := range successors {
			count += n
		}
		to := strings.Join(slices.Sorted(maps.Keys(successors)), ",")
		log.Log(context.Background(), level, "failover: replicas promoted", "count", count, "from", from, "to", to)
	}
}

// AddrIn returns a node's address, or its ID if it is not in m.
func AddrIn(m *ring.Map, id ring.NodeID) string {
	if n := m.Node(m.IndexOf(id)); n != nil {
		return n.Addr
	}
	return string(id)
}

// RangesText formats the first ranges for a log line, and returns the total number of slots.
func RangesText(ranges []ring.SlotRange) (text string, slots int) {
	const shown = 64 // further ranges are elided
	for k, r := range ranges {
		slots += int(r.End) - int(r.Start) + 1
		switch {
		case k == shown:
			text += ",..."
		case k > shown:
		case k > 0:
			text += ","
			fallthrough
		default:
			text += fmt.Sprintf("%d-%d", r.Start, r.End)
		}
	}
	return text, slots
}
