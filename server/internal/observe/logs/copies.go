package logs

import (
	"strings"
	"sync"

	"github.com/ringcache/ringcache/ring"
)

const (
	// maxRuns is of how many runs a node keeps warnings. With warningBytes for each, that is 2 MB at most.
	maxRuns = 32
	// maxName bounds the address and the id of a node, in bytes.
	maxName = 300
)

// source says whose lines these are.
type source struct {
	Run  uint64      `json:"run"`
	ID   ring.NodeID `json:"id"`
	Addr string      `json:"addr"`
}

func (s *source) clean() {
	s.ID, s.Addr = ring.NodeID(readable(string(s.ID), maxName)), readable(s.Addr, maxName)
}

// isNamed reports whether people mean this node by a name: its address, its port, or the beginning of its id. The empty name means every node.
func (s *source) isNamed(name string) bool {
	const longestPort = 5 // digits; a shorter number is a port, although an id may begin with it
	if name != "" && len(name) <= longestPort && strings.Trim(name, "0123456789") == "" {
		return strings.HasSuffix(s.Addr, ":"+name)
	}
	return s.Addr == name || strings.HasPrefix(string(s.ID), name)
}

// copies has the warnings of other runs: of other nodes, and of earlier processes of this node.
type copies struct {
	mu   sync.Mutex // guards runs and what they point to
	runs map[uint64]*copied
}

// copied is what is here of one run.
type copied struct {
	source
	shelf *shelf
	end   place // of the newest line
	order int64 // the same
}

// add keeps the warnings among lines that another node has sent.
func (c *copies) add(from source, lines []*line) {
	from.clean()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range lines {
		if l == nil || l.Level < levelWarn {
			continue
		}
		l.clean()
		r := c.runs[from.Run]
		if r == nil {
			c.makeRoom()
			r = &copied{source: from, shelf: newShelf(warningBytes)}
			c.runs[from.Run] = r
		}
		r.shelf.add(l)
		if l.Place.number() > r.end.number() {
			r.end, r.order = l.Place, l.order()
		}
	}
}

// makeRoom forgets a run if there is no room for another: the oldest one of the node that has the most. So a node that starts again and
// again does not push out the others. The lock is held.
func (c *copies) makeRoom() {
	if len(c.runs) < maxRuns {
		return
	}
	runsOf := map[string]int{}
	for _, r := range c.runs {
		runsOf[r.Addr]++
	}
	var victim *copied
	for _, r := range c.runs {
		if victim == nil || runsOf[r.Addr] > runsOf[victim.Addr] || runsOf[r.Addr] == runsOf[victim.Addr] && r.order < victim.order {
			victim = r
		}
	}
	delete(c.runs, victim.Run)
}

// each calls fn for each run that a question is about, with the lines that are behind its cursor, in no order.
func (c *copies) each(q *question, fn func(from source, end place, lines []*line)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.runs {
		if r.isNamed(q.Node) {
			fn(r.source, r.end, r.shelf.after(q.After[r.Run].number(), q.Level))
		}
	}
}
