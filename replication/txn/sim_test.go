package txn

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// A seeded simulation of nodes, a leader, a network that loses, duplicates and delays, and retrying clients. Nodes
// crash, pause and return, and slots move. After healing, every request must have a reply, no transaction state may
// remain, and the history must be strictly serializable (history_test.go).

const simTimeout = time.Second

type sim struct {
	t           testing.TB
	r           *rand.Rand
	now         time.Duration
	steps       int
	m           *ring.Map
	nodes       []*simNode
	slots       []uint16
	replicas    int
	moves       bool       // enables handoffs
	quiet       bool       // disables faults
	dropReplies bool       // drops all replies to clients
	oldNodes    bool       // nodes do not begin one-round commits
	oneRound    bool       // enables one-round commit
	batches     bool       // enables batches, and scripts in groups
	answered    []*request // batches with a reply
	busyAfter   time.Duration
	net         []Message
	past        map[uint16][]Message // by slot: recent messages, delivered or lost
	cuts        map[[2]*simNode]bool
	clients     []*client
	groups      []*Group       // by the number of their write ID, from 1
	lost        map[uint16]int // step at which each slot last lost its data
	pace        struct{ net, streams, leader, maps, clock int }
	count       struct{ undone, syncs, handoffs, failovers, lost, crashes, grouped, batched, reruns int }
}

// newSim assigns primaries and replicas round-robin.
func newSim(t testing.TB, seed uint64, nodes, replicas, clients int) *sim {
	at := map[uint16][]int{}
	for i, slot := range []uint16{3, 4, 127, 9000, 16383} {
		for k := range replicas + 1 {
			at[slot] = append(at[slot], (i+k)%nodes)
		}
	}
	return newSimAt(t, seed, nodes, clients, at)
}

// newSimAt begins with slots at given nodes, the primary first.
func newSimAt(t testing.TB, seed uint64, nodes, clients int, at map[uint16][]int) *sim {
	s := &sim{
		t: t, r: rand.New(rand.NewPCG(seed, 0)), m: ring.NewMap(), slots: slices.Sorted(maps.Keys(at)),
		cuts: map[[2]*simNode]bool{}, past: map[uint16][]Message{}, lost: map[uint16]int{}, now: time.Hour, moves: true,
	}
	for i := range nodes {
		n := &simNode{s: s, id: nodeID(i)}
		s.nodes = append(s.nodes, n)
		s.commit(ring.AddNode{Node: ring.Node{ID: n.id, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: 1}})
	}
	for _, slot := range s.slots {
		set := ring.SetSlots{Slots: one(slot), Primary: nodeID(at[slot][0])}
		for _, i := range at[slot][1:] {
			set.Add = append(set.Add, nodeID(i))
		}
		set.InSync, s.replicas = set.Add, max(s.replicas, len(set.Add))
		s.commit(set)
	}
	for _, n := range s.nodes {
		s.start(n)
	}
	for _, n := range s.nodes {
		n.leased = true
		n.n.Enable()
		n.adopt()
	}
	draw := func(from ...int) int { return from[s.r.IntN(len(from))] }
	s.pace.net, s.pace.streams, s.pace.leader = draw(3, 6, 20), draw(3, 10, 40), draw(2, 4, 10)
	s.pace.maps, s.pace.clock = draw(1, 3, 10), draw(3, 10, 40)
	for i := range clients {
		s.clients = append(s.clients, &client{s: s, id: uint64(i) + 1})
	}
	return s
}

func (s *sim) any() *simNode { return s.nodes[s.r.IntN(len(s.nodes))] }

func (s *sim) slot() uint16 { return s.slots[s.r.IntN(len(s.slots))] }

func (s *sim) isCut(a, b *simNode) bool {
	return s.cuts[[2]*simNode{a, b}] || s.cuts[[2]*simNode{b, a}]
}

func (s *sim) link() *stream {
	n, to := s.any(), s.any()
	for to == n {
		to = s.any()
	}
	return n.out[to]
}

// message delivers a random in-flight message.
func (s *sim) message() {
	if len(s.net) == 0 {
		return
	}
	i := s.r.IntN(min(len(s.net), 20))
	m := s.net[i]
	if s.quiet || s.r.IntN(20) > 0 { // otherwise it is duplicated
		s.net = append(s.net[:i], s.net[i+1:]...)
	}
	if s.quiet || s.r.IntN(20) > 0 { // otherwise it is lost
		s.deliver(m)
	}
	if !s.quiet {
		s.replay(&m)
	}
}

// replay sometimes follows m with much older messages about its slot, which then meet the state of a later attempt.
// The network alone rarely delays a message for that long.
func (s *sim) replay(m *Message) {
	const kept = 200
	past := append(s.past[m.Slot], *m)
	past = past[max(0, len(past)-kept):]
	if s.past[m.Slot] = past; m.Kind != MsgRun && s.r.IntN(20) > 0 {
		return
	}
	kind := MessageKind(s.r.IntN(int(MsgReserve)))
	for _, old := range past {
		if old.Kind == kind && old.To == m.To {
			s.deliver(old)
		}
	}
}

func (s *sim) deliver(m Message) {
	var from, to *simNode
	for _, n := range s.nodes {
		if n.id == m.From {
			from = n
		}
		if n.id == m.To {
			to = n
		}
	}
	if s.isCut(from, to) && m.Kind != MsgQuery && m.Kind != MsgStatus { // the simulation assumes that these are relayed
		return
	}
	if to.up && to.leased {
		to.n.Receive(&m)
	}
}

// step advances all components, at relative speeds that are chosen once per run.
func (s *sim) step() {
	s.steps++
	for range s.r.IntN(3) {
		c := s.clients[s.r.IntN(len(s.clients))]
		if c.now == nil {
			c.now = s.draw(c)
		}
		c.send()
	}
	for range s.r.IntN(s.pace.net) {
		s.message()
	}
	for range s.r.IntN(s.pace.streams) {
		l := s.link()
		l.deliver()
		l.deliverAck()
		if s.r.IntN(4) == 0 && l.from.up && l.from.leased {
			l.pump()
		}
	}
	for range s.r.IntN(s.pace.leader) {
		s.decide()
	}
	if n := s.any(); n.up && n.leased && n.m != s.m && s.r.IntN(s.pace.maps) == 0 {
		n.adopt()
	}
	if s.r.IntN(s.pace.clock) == 0 {
		s.pass(simTimeout / 20)
	}
	if !s.quiet && s.r.IntN(100) == 0 {
		s.fault(s.any(), s.link())
	}
	if s.r.IntN(40) == 0 {
		s.repair(s.any())
	}
	s.settle()
}

// settle sends due replies, and makes acknowledged slots live.
func (s *sim) settle() {
	for _, n := range s.nodes {
		if !n.up || !n.leased {
			continue
		}
		for _, to := range s.nodes {
			if l := n.out[to]; l != nil {
				for _, slot := range s.slots {
					if c := l.slots[slot]; c != nil && c.state == arriving && c.heard {
						l.arrive(slot, c)
					}
				}
			}
		}
		n.sendReplies()
	}
}

func (s *sim) pass(d time.Duration) {
	s.now += d
	for _, n := range s.nodes {
		if n.up && n.leased {
			n.serveWoken()
			n.n.Tick(s.now + n.ahead)
			n.n.RunDeferred()
		}
	}
}

func (s *sim) up() (n int) {
	for _, x := range s.nodes {
		if x.up {
			n++
		}
	}
	return n
}

func (s *sim) fault(n *simNode, l *stream) {
	switch k := s.r.IntN(12); {
	case !n.up || !n.leased:
	case k < 2:
		if s.up() > 1 { // keep one node to restart lost slots on
			s.crash(n)
		}
	case k < 5:
		n.leased = false
	case k < 8:
		s.cuts[[2]*simNode{l.from, l.to}] = true
	default:
		l.reset()
	}
}

// repair undoes one fault.
func (s *sim) repair(n *simNode) {
	switch {
	case !n.up:
		s.restart(n)
	case !n.leased:
		n.leased = true
		n.adopt()
	default:
		clear(s.cuts)
	}
}

// heal repairs all faults, and runs until all requests have replies and no transaction state remains.
func (s *sim) heal() {
	s.quiet, s.moves = true, false
	clear(s.cuts)
	for range 3000 {
		for _, n := range s.nodes {
			switch {
			case !n.up:
				s.restart(n)
			case n.m != s.m || !n.leased:
				n.leased = true
				n.adopt()
			}
			for _, l := range n.out {
				if n.up {
					l.pump()
				}
			}
		}
		for range 40 {
			s.decide()
			s.message()
			l := s.link()
			for range 5 {
				l.deliver()
				l.deliverAck()
			}
			s.steps++
			s.settle()
		}
		s.pass(simTimeout / 20)
		waiting := 0
		for _, c := range s.clients {
			if c.now != nil {
				c.send()
				waiting++
			}
		}
		if waiting == 0 && s.leftovers() == "" {
			return
		}
	}
	s.t.Fatalf("it does not heal: %s", s.leftovers())
}

// leftovers describes any unfinished state, or returns "".
func (s *sim) leftovers() string {
	for _, c := range s.clients {
		if c.now != nil {
			return fmt.Sprintf("%s waits at %v", c.now.token, c.now.slots)
		}
	}
	for _, n := range s.nodes {
		if len(n.n.votes) > 0 {
			return fmt.Sprintf("%s has answers about %d transactions", n.id.Short(), len(n.n.votes))
		}
		if len(n.n.coordinators)+len(n.n.requests)+len(n.held) > 0 {
			return fmt.Sprintf("%s has %d transactions", n.id.Short(), len(n.n.coordinators))
		}
		for _, slot := range s.slots {
			c, p := n.slots[slot], n.n.slot(slot)
			at := &s.m.Slots[slot]
			i := s.m.IndexOf(n.id)
			switch {
			case p != nil && (p.busy() || c.mark != nil):
				return fmt.Sprintf("%s has record %v, %d outcomes, %d queries and savepoint %v in slot %d", n.id.Short(), p.inDoubt, p.retained.len(), len(p.queries), c.mark, slot)
			case p == nil && at.ReplicaAt(i) >= 0 && (!at.IsInSync(i) || !c.txn.Empty()):
				return fmt.Sprintf("slot %d at %s is not equal yet", slot, n.id.Short())
			case p == nil && at.Primary == i:
				return fmt.Sprintf("%s does not serve slot %d yet", n.id.Short(), slot)
			}
		}
	}
	return ""
}

func simulate(t *testing.T, seed uint64, steps int) {
	t.Helper()
	t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
		clients := []int{5, 2, 5, 1, 5}[seed%5] // with many, most first attempts conflict, and take no shortcuts
		s := newSim(t, seed, 3+int(seed%2), int(seed/2%3), clients)
		s.oneRound, s.batches = true, seed%7 < 5
		for i := range steps {
			s.oldNodes = (uint64(i/1000)+seed)%3 == 0 // alternates during the run
			s.step()
		}
		s.heal()
		s.checkHistory()
		if testing.Verbose() {
			done := 0
			for _, c := range s.clients {
				done += len(c.history)
			}
			t.Logf("%d nodes, %d replicas: %d requests, %+v", len(s.nodes), s.replicas, done, s.count)
		}
	})
}

func TestSimulation(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	for seed := range testenv.Seeds(t, testenv.Iterations(120, 8)) {
		simulate(t, seed, 6000)
	}
}

// With these seeds, a duplicate waits in a group until the slots with its record have lost their data.
func TestDuplicateOutlivesItsRecord(t *testing.T) {
	simulate(t, 84, 6000)
	simulate(t, 1992844899356789466, 6000)
}
