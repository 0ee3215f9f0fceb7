package logs

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
)

// maxReplyBytes bounds the in-memory size of the lines in one reply. JSON can expand text sixfold.
const maxReplyBytes = rpc.MaxReplySize / 7

// readRequest asks a node for its own lines and for the warnings it backs up for others.
type readRequest struct {
	After  cursor `json:"after,omitempty"`
	Since  int64  `json:"since,omitempty"` // Unix time in microseconds
	Level  level  `json:"level"`
	Node   string `json:"node,omitempty"`
	Limit  int    `json:"limit"`
	Bytes  int    `json:"bytes"`
	Newest bool   `json:"newest,omitempty"` // if not all lines fit, prefer the newest to the oldest
}

type readReply struct {
	Runs []runLines `json:"runs"`
	More bool       `json:"more,omitempty"` // more lines matched than fit in this reply
	// Edge is the sort key of the last line that fit. The caller must drop other nodes' lines beyond it, or this node's
	// lines would be missing among them. It is 0 if the line limit already ensures that.
	Edge int64 `json:"edge,omitempty"`
}

// runLines holds one process's log lines in a readReply.
type runLines struct {
	source
	Own   bool        `json:"own,omitempty"` // the lines are the replying process's own, not a backup
	End   position    `json:"end"`           // position of the newest known line, regardless of filters
	Lines []replyLine `json:"lines,omitempty"`
}

type replyLine struct {
	line
	Lost uint64 `json:"lost,omitempty"` // lines of the requested levels missing just before this one
}

// read serves a readRequest from any node, including this one.
func (s *Service) read(q *readRequest) *readReply {
	q.Level = min(q.Level, levelError)
	a := &readReply{}
	var held [][]*line // parallel to a.Runs
	if s.self.matches(q.Node) {
		lines, end := s.buf.after(q.After[s.self.Run].number(), q.Level)
		a.Runs, held = append(a.Runs, runLines{source: s.self, Own: true, End: end}), append(held, lines)
	}
	s.backups.each(q, func(from source, end position, lines []*line) {
		a.Runs, held = append(a.Runs, runLines{source: from, End: end}), append(held, lines)
	})

	type candidate struct {
		*line
		run  int
		lost uint64
	}
	var all []candidate
	for run, lines := range held {
		sortByNumber(lines)
		before := q.After[a.Runs[run].Run]
		for _, l := range lines {
			if l.Time >= q.Since {
				all = append(all, candidate{l, run, lostBetween(before, l.Pos, q.Level)})
			}
			before = l.Pos
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.sortKey(), b.sortKey()) })
	if q.Newest {
		slices.Reverse(all)
	}
	budget := min(q.Bytes, maxReplyBytes)
	for i, c := range all {
		if budget -= c.size(); i > 0 && (i >= q.Limit || budget < 0) {
			if a.More = true; !q.Newest || i < q.Limit {
				a.Edge = all[i-1].sortKey()
			}
			break
		}
		a.Runs[c.run].Lines = append(a.Runs[c.run].Lines, replyLine{*c.line, c.lost})
	}
	return a
}

// lostBetween returns the number of lines of minLevel or higher strictly between two positions.
func lostBetween(before, at position, minLevel level) uint64 {
	if at[minLevel] <= before[minLevel] {
		return 0
	}
	return at[minLevel] - before[minLevel] - 1
}
