package logs

import (
	"strings"
	"sync"

	"github.com/ringcache/ringcache/ring"
)

const (
	// maxRuns is how many processes' warnings a node backs up. At warningBytes each, they take at most 2 MB.
	maxRuns = 32
	// maxName bounds the address and the id of a node, in bytes.
	maxName = 300
)

// source identifies the process that logged a line.
type source struct {
	Run  uint64      `json:"run"`
	ID   ring.NodeID `json:"id"`
	Addr string      `json:"addr"`
}

func (s *source) sanitize() {
	s.ID, s.Addr = ring.NodeID(escape(string(s.ID), maxName)), escape(s.Addr, maxName)
}

// matches reports whether name is the node's address, its port, or a prefix of its ID. "" matches every node.
func (s *source) matches(name string) bool {
	const longestPort = 5 // a number of up to 5 digits is a port, even if an ID starts with it
	if name != "" && len(name) <= longestPort && strings.Trim(name, "0123456789") == "" {
		return strings.HasSuffix(s.Addr, ":"+name)
	}
	return s.Addr == name || strings.HasPrefix(string(s.ID), name)
}

// backupStore holds the warnings of other nodes, and of earlier runs of this node.
type backupStore struct {
	mu   sync.Mutex // guards runs and what they point to
	runs map[uint64]*backupRun
}

type backupRun struct {
	source
	lines *lineStore
	end   position // position of the newest line
	order int64    // sort key of the newest line
}

// add stores the warnings and errors among lines.
func (c *backupStore) add(from source, lines []*line) {
	from.sanitize()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range lines {
		if l == nil || l.Level < levelWarn {
			continue
		}
		l.sanitize()
		r := c.runs[from.Run]
		if r == nil {
			c.evictIfFull()
			r = &backupRun{source: from, lines: newLineStore(warningBytes)}
			c.runs[from.Run] = r
		}
		r.lines.add(l)
		if l.Pos.number() > r.end.number() {
			r.end, r.order = l.Pos, l.sortKey()
		}
	}
}

// evictIfFull drops the oldest run of the node with the most runs, so that a node in a crash loop cannot displace the
// others. The caller must hold c.mu.
func (c *backupStore) evictIfFull() {
	if len(c.runs) < maxRuns {
		return
	}
	runsOf := map[string]int{}
	for _, r := range c.runs {
		runsOf[r.Addr]++
	}
	var victim *backupRun
	for _, r := range c.runs {
		if victim == nil || runsOf[r.Addr] > runsOf[victim.Addr] || runsOf[r.Addr] == runsOf[victim.Addr] && r.order < victim.order {
			victim = r
		}
	}
	delete(c.runs, victim.Run)
}

// each calls fn for every run that matches q, with the unsorted lines after q's cursor.
func (c *backupStore) each(q *readRequest, fn func(from source, end position, lines []*line)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.runs {
		if r.matches(q.Node) {
			fn(r.source, r.end, r.lines.after(q.After[r.Run].number(), q.Level))
		}
	}
}
