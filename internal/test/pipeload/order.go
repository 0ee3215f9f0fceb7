package pipeload

import (
	"fmt"
	"slices"
	"strings"
)

// graph holds the edges that leave each vertex. The first vertices are the operations. Each further one stands for a
// set of operations, such as all that were answered by some time, which keeps the number of edges linear.
type graph [][]edge

// edge says that one vertex took effect before another.
type edge struct {
	to  int
	why string
}

func (g *graph) vertex() int {
	*g = append(*g, nil)
	return len(*g) - 1
}

func (g *graph) edge(from, to int, why string) {
	if from != to {
		(*g)[from] = append((*g)[from], edge{to, why})
	}
}

// checkOrder checks that one serial order explains all replies, and respects real time and pipeline order.
func (c *checker) checkOrder() {
	g := make(graph, len(c.ops))
	c.addDataOrder(&g)
	c.addRealTime(&g)
	c.addPipelineOrder(&g)
	var b strings.Builder
	for _, e := range g.cycle() {
		if e.to < len(c.ops) {
			fmt.Fprintf(&b, "\n\tthen, by %s: %v", e.why, c.ops[e.to])
		}
	}
	if b.Len() > 0 {
		c.failf("reordered: these operations form a cycle:%s", &b)
	}
}

func (c *checker) addDataOrder(g *graph) {
	for obj, ids := range c.final {
		key := obj.key()
		for i := 1; i < len(ids); i++ {
			g.edge(ids[i-1], ids[i], key)
		}
	}
	for _, o := range c.ops {
		for _, a := range o.accesses {
			if !a.read || o.outcome != acked {
				continue
			}
			ids := c.final[a.object]
			if a.length > 0 {
				g.edge(ids[a.length-1], o.id, a.key())
			}
			if a.length < len(ids) {
				g.edge(o.id, ids[a.length], a.key())
			}
		}
	}
}

func (c *checker) addRealTime(g *graph) {
	const why = "real time"
	zero := g.vertex()
	for t := range c.now {
		g.edge(zero+t, g.vertex(), why)
	}
	for _, o := range c.ops {
		g.edge(zero+o.sent, o.id, why)
		if o.outcome == acked {
			g.edge(o.id, zero+o.answered, why)
		}
		// After a failover, a write may run again although its message has already arrived.
		if o.seen != 0 && (c.faults == NoFaults || o.is(channel) || o.writes(queue)) {
			g.edge(o.id, zero+o.seen, why)
		}
	}
}

// addPipelineOrder adds the guarantees of docs/develop/pipelines.md. Nothing has to follow an operation whose outcome
// is unknown, because that may apply at any later time.
func (c *checker) addPipelineOrder(g *graph) {
	type slot struct {
		conn int
		tag  string
	}
	// writeSet is the writes of a connection so far, except the plain commands of one kind.
	type writeSet struct {
		conn   int
		except kind
	}
	latest, earlier := map[slot]int{}, map[writeSet]int{}
	for _, o := range c.ops {
		if !c.applied[o.id] {
			continue
		}
		for _, a := range o.accesses {
			if a.kind == channel {
				continue
			}
			if id, ok := latest[slot{o.conn, a.tag}]; ok {
				g.edge(id, o.id, "pipeline order on a slot")
			}
			if c.mustApply(o) {
				latest[slot{o.conn, a.tag}] = o.id
			}
		}
		if v, ok := earlier[writeSet{o.conn, o.mayOvertake()}]; ok && o.writes(list, queue, channel, member, stream) {
			g.edge(v, o.id, "pipeline order of a push")
		}
		if !c.mustApply(o) || !o.writesKey() {
			continue
		}
		for _, except := range []kind{"", member, stream} {
			if o.is(except) {
				continue
			}
			set, grown := writeSet{o.conn, except}, g.vertex()
			if v, ok := earlier[set]; ok {
				g.edge(v, grown, "")
			}
			g.edge(o.id, grown, "")
			earlier[set] = grown
		}
	}
}

// mayOvertake returns the kind of plain writes to other slots that a push need not wait for, or "".
func (o *op) mayOvertake() kind {
	if o.is(member) || o.is(stream) {
		return o.accesses[0].kind
	}
	return ""
}

// cycle returns the edges of a short cycle, or nil if there is no cycle.
func (g *graph) cycle() (found []edge) {
	entered, left := make([]bool, len(*g)), make([]bool, len(*g))
	var visit func(v int)
	visit = func(v int) {
		switch {
		case left[v] || found != nil:
		case entered[v]:
			found = g.shortestCycle(v)
		default:
			entered[v] = true
			for _, e := range (*g)[v] {
				visit(e.to)
			}
			left[v] = true
		}
	}
	for v := range *g {
		visit(v)
	}
	return found
}

// shortestCycle searches breadth first from a vertex that is on a cycle.
func (g *graph) shortestCycle(start int) (cycle []edge) {
	back := map[int]edge{} // the reverse of the edge by which each vertex was reached
	for next := []int{start}; len(next) > 0; next = next[1:] {
		for _, e := range (*g)[next[0]] {
			if _, reached := back[e.to]; !reached {
				back[e.to], next = edge{next[0], e.why}, append(next, e.to)
			}
		}
	}
	for v := start; v != start || cycle == nil; v = back[v].to {
		cycle = append(cycle, edge{v, back[v].why})
	}
	slices.Reverse(cycle)
	return cycle
}
