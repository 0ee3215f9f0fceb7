package txn

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The strict serializability checker. Each write appends its token to a log in each of its slots, and reads the log's
// length. The logs and replies thus give a precedence graph, which must be acyclic.

// slotRead is what a request has read of a slot.
type slotRead struct {
	slot      uint16
	resetTerm uint64
	length    int
	last      string
	sum       int
}

func (r *request) seen(s *sim) (list []slotRead) {
	for w := range strings.FieldsSeq(r.reply) {
		if !strings.HasPrefix(w, "read:") {
			continue
		}
		var x slotRead
		w = strings.ReplaceAll(w, ":", " ")
		if _, err := fmt.Sscanf(w, "read %d %d %d %s %d", &x.slot, &x.resetTerm, &x.length, &x.last, &x.sum); err != nil {
			s.t.Fatalf("%q: %v", w, err)
		}
		list = append(list, x)
	}
	return list
}

// graph is the precedence graph of requests.
type graph struct {
	after map[string][]string
	count map[string]int // in-degree
}

func (g *graph) edge(a, b string) {
	if a != b {
		g.after[a] = append(g.after[a], b)
		g.count[b]++
		g.count[a] += 0
	}
}

func (s *sim) checkHistory() {
	g := &graph{map[string][]string{}, map[string]int{}}
	logs, resetTerm := map[uint16][]string{}, map[uint16]uint64{}
	sum, lists := 0, map[string]int{}
	for _, slot := range s.slots {
		n := s.node(s.m.Slots[slot].Primary)
		logs[slot], resetTerm[slot] = n.slots[slot].log, n.n.slot(slot).resetTerm
		sum += n.slots[slot].sum
		for i, token := range logs[slot] {
			if slices.Contains(logs[slot][:i], token) {
				s.t.Fatalf("slot %d has %s twice", slot, token)
			}
			if i > 0 {
				g.edge(logs[slot][i-1], token)
			}
		}
		for _, e := range n.slots[slot].list {
			lists[e]++
		}
		for _, other := range s.nodes {
			if c := other.slots[slot]; other != n && s.m.Slots[slot].IsInSync(s.m.IndexOf(other.id)) && !slices.Equal(c.log, logs[slot]) {
				s.t.Fatalf("slot %d is %v at one node, and %v at another", slot, logs[slot], c.log)
			}
		}
	}
	var all []*request
	for _, c := range s.clients {
		all = append(all, c.history...)
	}
	for _, r := range all {
		s.checkRequest(g, r, logs, resetTerm)
	}
	for _, r := range s.answered {
		s.checkBatch(g, r, logs)
	}
	if len(s.lost) == 0 {
		if sum != 0 {
			s.t.Fatalf("the accounts have %d too much", sum)
		}
		for _, r := range all {
			if len(r.slots) != 2 { // a move pushes the element onto another list
				for w := range strings.FieldsSeq(r.reply) {
					if e, ok := strings.CutPrefix(w, "popped:"); ok {
						lists[e]++
					}
				}
			}
		}
		for _, r := range all {
			if slices.ContainsFunc(r.commands, func(c string) bool { return strings.Contains(c, " e"+r.token) }) && lists["e"+r.token] != 1 {
				s.t.Fatalf("e%s is there %d times", r.token, lists["e"+r.token])
			}
		}
	}
	s.order(g, all, func(r *request) bool { return r.ranAgain(s, logs, resetTerm) })
}

// ranAgain reports whether a delayed duplicate of the request has run after all of its slots had lost their data. The
// deduplication records are part of that data, so nothing can tell the duplicate from a first attempt.
func (r *request) ranAgain(s *sim, logs map[uint16][]string, resetTerm map[uint16]uint64) bool {
	seen := r.seen(s)
	survived := slices.ContainsFunc(seen, func(x slotRead) bool { return x.resetTerm == resetTerm[x.slot] })
	logged := slices.ContainsFunc(seen, func(x slotRead) bool { return slices.Contains(logs[x.slot], r.token) })
	return logged && !survived
}

// checkRequest checks what one request has done and seen.
func (s *sim) checkRequest(g *graph, r *request, logs map[uint16][]string, resetTerm map[uint16]uint64) {
	sum, whole := 0, len(r.slots) == len(s.slots)
	for _, slot := range r.slots {
		lost, ever := s.lost[slot]
		there := slices.Contains(logs[slot], r.token)
		if r.undo && there {
			s.t.Fatalf("slot %d has %s, which should have done nothing", slot, r.token)
		}
		if r.writes(slot) && !r.undo && !there && (!ever || lost < r.began) {
			s.t.Fatalf("slot %d lacks %s, which was answered %q", slot, r.token, r.reply)
		}
		whole = whole && !ever
	}
	for _, x := range r.seen(s) {
		sum += x.sum
		log := logs[x.slot]
		if x.resetTerm != resetTerm[x.slot] {
			continue // the slot's data was lost since
		}
		switch {
		case x.length > len(log) || x.length > 0 && log[x.length-1] != x.last:
			s.t.Fatalf("%s has seen %d writes in slot %d, the last one %s, and there are %v", r.token, x.length, x.slot, x.last, log)
		case r.writes(x.slot) && (x.length == len(log) || log[x.length] != r.token):
			s.t.Fatalf("%s has seen %d writes in slot %d, and has another place: %v", r.token, x.length, x.slot, log)
		}
		if x.length > 0 {
			g.edge(x.last, r.token)
		}
		if x.length < len(log) {
			g.edge(r.token, log[x.length])
		}
	}
	if whole && sum != 0 {
		s.t.Fatalf("%s has seen accounts with %d too much: %s", r.token, sum, r.reply)
	}
}

// order adds the real-time edges, and checks for cycles with Kahn's algorithm. The reply to a request that ran again
// does not bound the time of that run.
func (s *sim) order(g *graph, all []*request, ranAgain func(*request) bool) {
	slices.SortFunc(all, func(a, b *request) int { return a.began - b.began })
	ends := slices.SortedFunc(slices.Values(all), func(a, b *request) int { return a.ended - b.ended })
	now, n := "", 0
	for _, r := range all {
		for n < len(ends) && ends[n].ended < r.began { // add a vertex for each completion time
			next := fmt.Sprint("moment ", n)
			if now != "" {
				g.edge(now, next)
			}
			if !ranAgain(ends[n]) {
				g.edge(ends[n].token, next)
			}
			now = next
			n++
		}
		if now != "" {
			g.edge(now, r.token)
		}
	}
	var free []string
	for token, count := range g.count {
		if count == 0 {
			free = append(free, token)
		}
	}
	for len(free) > 0 {
		token := free[len(free)-1]
		free = free[:len(free)-1]
		delete(g.count, token)
		for _, next := range g.after[token] {
			if g.count[next]--; g.count[next] == 0 {
				free = append(free, next)
			}
		}
	}
	if len(g.count) > 0 {
		s.t.Fatalf("no order explains what these requests have seen:\n%s", g.describeCycle(all))
	}
}

// describeCycle lists the requests of a shortest cycle, each before its successor. Kahn's algorithm must have left one.
func (g *graph) describeCycle(all []*request) string {
	var shortest []string
	for _, token := range slices.Sorted(maps.Keys(g.count)) {
		if cycle := g.cycleThrough(token); cycle != nil && (shortest == nil || len(cycle) < len(shortest)) {
			shortest = cycle
		}
	}
	var text strings.Builder
	for _, token := range shortest {
		text.WriteString(token)
		if i := slices.IndexFunc(all, func(r *request) bool { return r.token == token }); i >= 0 {
			r := all[i]
			fmt.Fprintf(&text, ", steps %d to %d: %q -> %q", r.began, r.ended, r.commands, r.reply)
		}
		text.WriteByte('\n')
	}
	return text.String()
}

// cycleThrough returns a shortest cycle that begins at start, or nil.
func (g *graph) cycleThrough(start string) []string {
	seen := map[string]bool{}
	for paths := [][]string{{start}}; len(paths) > 0; paths = paths[1:] {
		path := paths[0]
		for _, next := range g.after[path[len(path)-1]] {
			if next == start {
				return path
			}
			if !seen[next] {
				seen[next] = true
				paths = append(paths, append(slices.Clip(path), next))
			}
		}
	}
	return nil
}
