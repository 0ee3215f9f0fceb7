package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// maxWaitingNodes limits each list of nodes in Waiting.
const maxWaitingNodes = 16

// Waiting describes the slots that are not served because only restarted or silent nodes have their data.
type Waiting struct {
	Slots   int           `json:"slots"`
	Ranges  string        `json:"ranges"`            // the first of them, like "0-5,9-9,..."
	Loading []ring.NodeID `json:"loading,omitempty"` // the first nodes that they wait for, and that load a journal
	Silent  []ring.NodeID `json:"silent,omitempty"`  // the first nodes that they wait for, and that do not report
	// Stranded counts the slots of which only silent nodes may have a good copy. They wait without a time limit,
	// unless Config.LostSlotsAfter empties them.
	Stranded int `json:"stranded,omitempty"`
	// Damaged counts the slots of which no node has a good copy. They make all others wait for cachectl recover.
	Damaged int `json:"damaged,omitempty"`
}

// SameWaiting reports whether two summaries are equal.
func SameWaiting(w *Waiting, o *Waiting) bool {
	return w.Slots == o.Slots && w.Ranges == o.Ranges && w.Stranded == o.Stranded && w.Damaged == o.Damaged &&
		slices.Equal(w.Loading, o.Loading) && slices.Equal(w.Silent, o.Silent)
}

// Reason says in one line what the slots wait for, with the addresses of nodes from m. It is "" if none waits.
func (w *Waiting) Reason(m *ring.Map) string {
	addrs := func(ids []ring.NodeID) string {
		out := make([]string, len(ids))
		for i, id := range ids {
			out[i] = AddrIn(m, id)
		}
		return strings.Join(out, ", ")
	}
	var parts []string
	if len(w.Loading) > 0 {
		parts = append(parts, "journals are loading on "+addrs(w.Loading))
	}
	if len(w.Silent) > 0 {
		parts = append(parts, "no contact with "+addrs(w.Silent))
	}
	if w.Stranded > 0 {
		parts = append(parts, fmt.Sprintf("%d slots have no good copy elsewhere: start those nodes, or run cachectl recover", w.Stranded))
	}
	if w.Damaged > 0 {
		parts = append(parts, fmt.Sprintf("%d slots have only damaged or outdated copies: run cachectl recover", w.Damaged))
	}
	if len(parts) == 0 && w.Slots > 0 {
		return "not all nodes have reported yet"
	}
	return strings.Join(parts, "; ")
}

// waiting summarizes the slots that still wait after this pass. It omits the brief waits of a rolling restart.
func (p *pass) waiting() (w Waiting) {
	var ranges []ring.SlotRange
	for k := range p.restore.waiting {
		switch slot := &p.restore.waiting[k]; {
		case slot.verdict == verdictAwait:
			w.Stranded++
		case slot.verdict == verdictDamaged:
			w.Damaged++
		case slot.brief || !p.restore.blocked:
			continue
		}
		ranges = appendSlot(ranges, p.restore.waiting[k].slot)
	}
	if w.Ranges, w.Slots = RangesText(ranges); w.Slots == 0 {
		return w
	}
	for i := range p.nodes {
		if p.restore.loading[i] && len(w.Loading) < maxWaitingNodes {
			w.Loading = append(w.Loading, p.Map.Nodes[i].ID)
		}
		if p.restore.silent[i] && len(w.Silent) < maxWaitingNodes {
			w.Silent = append(w.Silent, p.Map.Nodes[i].ID)
		}
	}
	return w
}

func (s *State) journalFailed(id ring.NodeID) bool {
	r := s.Nodes[id].Report
	return r != nil && r.Journal.State == JournalFailed
}
