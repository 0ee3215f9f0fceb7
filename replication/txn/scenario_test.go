package txn

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// scenario is a simulation with only the faults that a test injects.
type scenario struct {
	*sim
	hold    func(m Message) bool // selects the messages to delay
	stopped map[*stream]bool
}

// newScenario places each slot on the given nodes, the primary first.
func newScenario(t *testing.T, at map[uint16][]int) *scenario {
	g := &scenario{sim: newSimAt(t, 1, 4, 3, at), stopped: map[*stream]bool{}, hold: func(Message) bool { return false }}
	g.quiet, g.moves = true, false
	g.run()
	return g
}

// run delivers everything possible without advancing the clock.
func (g *scenario) run() {
	for range 100 {
		for _, n := range g.nodes {
			if n.up && n.leased && n.m != g.m {
				n.adopt()
			}
			for _, to := range g.nodes {
				if l := n.out[to]; l != nil && n.up && !g.stopped[l] {
					l.pump()
					l.deliver()
					l.deliverAck()
				}
			}
		}
		now := g.net
		g.net = nil
		for _, m := range now {
			if g.hold(m) {
				g.net = append(g.net, m)
			} else {
				g.deliver(m)
			}
		}
		g.steps++
		g.settle()
	}
}

func (g *scenario) wait(d time.Duration) {
	for ; d > 0; d -= simTimeout / 20 {
		g.pass(simTimeout / 20)
		g.run()
	}
}

// submit sends a request, given as pairs of a slot and its commands.
func (g *scenario) submit(client int, undeclared bool, work ...any) *request {
	r := g.clients[client].build(undeclared, work...)
	g.clients[client].now = r
	g.resend(client)
	return r
}

func (c *client) build(undeclared bool, work ...any) *request {
	r := c.next()
	r.undeclared = undeclared
	for i := 0; i < len(work); i += 2 {
		slot := uint16(work[i].(int))
		command := fmt.Sprintf("read %d", slot)
		for _, word := range work[i+1].([]string) {
			switch word {
			case "log":
				command += fmt.Sprintf("\nlog %d %s", slot, r.token)
			case "push":
				command += fmt.Sprintf("\npush %d e%s", slot, r.token)
			case "put":
				command += fmt.Sprintf("\npush %d $", slot)
			default:
				command += fmt.Sprintf("\n%s %d", word, slot)
			}
		}
		r.slots, r.commands = append(r.slots, slot), append(r.commands, command)
	}
	return r
}

// resend sends a client's request to its current primary.
func (g *scenario) resend(client int) {
	for range 50 { // send uses a random node's map
		if g.clients[client].now != nil {
			g.clients[client].send()
		}
	}
	g.run()
}

// kill crashes a node and fails over its slots.
func (g *scenario) kill(i int) {
	g.crash(g.nodes[i])
	for _, slot := range g.slots {
		for !g.node(g.m.Slots[slot].Primary).up {
			g.failOver(slot, &ring.SetSlots{Slots: one(slot), From: g.m.ID(g.m.Slots[slot].Primary)})
		}
		if at := &g.m.Slots[slot]; at.IsInSync(g.m.IndexOf(g.nodes[i].id)) {
			g.commit(ring.SetSlots{Slots: one(slot), From: g.m.ID(at.Primary), OutOfSync: []ring.NodeID{g.nodes[i].id}})
		}
	}
	g.run()
}

// end heals all faults, and checks the history.
func (g *scenario) end() {
	g.t.Helper()
	clear(g.stopped)
	g.hold = func(Message) bool { return false }
	g.heal()
	g.checkHistory()
}

func (g *scenario) log(node int, slot uint16) []string { return g.nodes[node].slots[slot].log }

func (g *scenario) stop(from, to int) { g.stopped[g.nodes[from].out[g.nodes[to]]] = true }

// ended reports whether a request has its reply.
func (g *scenario) ended(r *request) bool { return r.ended > 0 }

func (g *scenario) has(node int, slot uint16, r *request) bool {
	return slices.Contains(g.log(node, slot), r.token)
}
