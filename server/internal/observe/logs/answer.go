package logs

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
)

// maxAnswerBytes bounds the lines of one answer, by their size in memory. JSON needs up to six bytes for one byte of text.
const maxAnswerBytes = rpc.MaxAnswer / 7

// question asks one node for the lines that it has: its own, and the warnings that it keeps for others.
type question struct {
	After  cursor `json:"after,omitempty"`
	Since  int64  `json:"since,omitempty"` // Unix time in microseconds
	Level  level  `json:"level"`
	Node   string `json:"node,omitempty"`
	Limit  int    `json:"limit"`
	Bytes  int    `json:"bytes"`
	Newest bool   `json:"newest,omitempty"` // if not all lines fit; otherwise the oldest ones are wanted
}

// answer is the answer to a question.
type answer struct {
	Runs []runLines `json:"runs"`
	More bool       `json:"more,omitempty"` // not all lines have fitted
	// Edge is the order of the last line that has fitted. The asker must not show others' lines beyond it, as lines of this node would
	// be missing between them. It is 0 if the limit on the number of lines sees to that.
	Edge int64 `json:"edge,omitempty"`
}

// runLines is what a node has of one run.
type runLines struct {
	source
	Own   bool    `json:"own,omitempty"` // the run is the process that answers
	End   place   `json:"end"`           // of the newest line that the node knows, whatever was asked
	Lines []found `json:"lines,omitempty"`
}

// found is a line in an answer.
type found struct {
	line
	Lost uint64 `json:"lost,omitempty"` // how many lines directly before it the node lacks, of the levels that were asked for
}

// answer answers the question of a node, which may be this one.
func (s *Shared) answer(q *question) *answer {
	q.Level = min(q.Level, levelError)
	a := &answer{}
	var held [][]*line // for each of a.Runs
	if s.self.isNamed(q.Node) {
		lines, end := s.book.after(q.After[s.self.Run].number(), q.Level)
		a.Runs, held = append(a.Runs, runLines{source: s.self, Own: true, End: end}), append(held, lines)
	}
	s.copies.each(q, func(from source, end place, lines []*line) {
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
				all = append(all, candidate{l, run, lostBetween(before, l.Place, q.Level)})
			}
			before = l.Place
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.order(), b.order()) })
	if q.Newest {
		slices.Reverse(all)
	}
	room := min(q.Bytes, maxAnswerBytes)
	for i, c := range all {
		if room -= c.size(); i > 0 && (i >= q.Limit || room < 0) {
			if a.More = true; !q.Newest || i < q.Limit {
				a.Edge = all[i-1].order()
			}
			break
		}
		a.Runs[c.run].Lines = append(a.Runs[c.run].Lines, found{*c.line, c.lost})
	}
	return a
}

// lostBetween is how many lines of a level and above lie between a place and the line at a later one.
func lostBetween(before, at place, least level) uint64 {
	if at[least] <= before[least] {
		return 0
	}
	return at[least] - before[least] - 1
}
