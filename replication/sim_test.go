package replication

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// A seeded simulation of three nodes, a leader, an unreliable network and retrying clients. It checks these invariants:
//   - Every in-sync replica has each write that was acknowledged or read.
//   - Equal positions imply equal data, and the zero position implies no data.
//   - An in-sync replica is never cleared for a full sync.
//   - No write is applied twice.
//   - No reply waits for a lagging replica that is not reported.
//   - Stream offsets never decrease.
//
// Finally all faults are healed, and all replicas must be in sync and identical.

// logKey has the tokens of all writes that were applied to its slot. Nothing else touches it.
const logKey = "log"

type simWrite struct {
	id    writeid.ID
	slot  uint16
	at    *testNode // where it was run, nil = nowhere
	life  uint64    // incarnation of that node
	term  uint64
	waits map[*testLink]awaitedAck
}

type simReport struct {
	epoch          uint64
	synced, behind map[ring.NodeID]*ring.SlotSet
	numbers        map[*testLink]uint64
	replyEpoch     uint64
}

type sim struct {
	*testCluster
	r       *rand.Rand
	steps   int
	slots   []uint16
	writes  map[uint64]*simWrite // in flight, by number
	number  uint64
	acked   map[uint16]map[string]bool
	latest  map[ring.NodeID]*simReport // the last report that reached the leader
	replies map[ring.NodeID]*simReport // reports that await ReportAcked
	states  map[uint16]map[Position]string
	ends    map[*Sender]uint64
	strayed map[*Positions]uint64 // bit per index in slots: the replica has changed the slot locally
	// epoch of the map in which the node last started, or became or ceased to be a replica
	started map[ring.NodeID]uint64

	txns      map[uint16]*simTxn // unfinished transactions, by slot
	decided   map[txn.ID]bool    // true if committed
	healing   bool
	begun     uint64 // number of transactions
	inherited int    // in-doubt records found by new primaries
}

func newSim(t testing.TB, seed uint64) *sim {
	s := &sim{
		testCluster: newCluster(t, 3), r: rand.New(rand.NewPCG(seed, 0)), slots: []uint16{3, 4, 127, 128, 9000, 16383},
		writes: map[uint64]*simWrite{}, acked: map[uint16]map[string]bool{}, latest: map[ring.NodeID]*simReport{},
		replies: map[ring.NodeID]*simReport{}, states: map[uint16]map[Position]string{}, ends: map[*Sender]uint64{},
		started: map[ring.NodeID]uint64{}, strayed: map[*Positions]uint64{},
		txns: map[uint16]*simTxn{}, decided: map[txn.ID]bool{},
	}
	s.gained = s.inherit
	s.reportsMaps, s.lazy = seed%2 == 0, true
	for i, slot := range s.slots {
		n := s.nodes[i%3]
		s.commit(ring.SetSlots{Slots: one(slot), Primary: n.id})
		s.acked[slot], s.states[slot] = map[string]bool{}, map[Position]string{{}: ""}
	}
	for _, n := range s.nodes {
		s.hook(n)
	}
	s.adoptAll()
	return s
}

// hook makes the test fail if the node clears a slot that the map relies on.
func (s *sim) hook(n *testNode) {
	n.buffer = 8 << 10
	n.ks.cleared = func(slot uint16) {
		if s.m.Slots[slot].IsInSync(s.m.IndexOf(n.id)) || s.m.Slots[slot].Primary == s.m.IndexOf(n.id) {
			s.t.Fatalf("slot %d: the replica of %s is cleared, and the map counts on it", slot, n.id)
		}
	}
}

// serves reports whether a node is the slot's current primary, and knows it.
func (s *sim) serves(n *testNode, slot uint16) bool {
	now := &s.m.Slots[slot]
	return n.up && n.m != nil && s.m.ID(now.Primary) == n.id && n.m.Slots[slot].Epoch == now.Epoch && n.m.ID(n.m.Slots[slot].Primary) == n.id
}

func (s *sim) any() *testNode { return s.nodes[s.r.IntN(len(s.nodes))] }

func (s *sim) slot() uint16 { return s.slots[s.r.IntN(len(s.slots))] }

func (s *sim) link() (*testNode, *testLink) {
	n := s.any()
	to := s.any()
	for to == n {
		to = s.any()
	}
	return n, n.out[to.id]
}

func (n *testNode) log(slot uint16) []string { return n.ks.at(slot).dbs[15][logKey] }

// write runs a random command and logs its token, as one atomic group. In a transaction, the effects are withheld.
func (s *sim) write(n *testNode, w *simWrite, token string, part *simTxn) {
	slot := w.slot
	n.ks.Lock(slot)
	defer n.ks.Unlock(slot)
	syncing := false
	for _, l := range n.out {
		syncing = syncing || l.s.Syncing(slot)
	}
	key := func() string { return "k" + strconv.Itoa(s.r.IntN(12)) }
	db, cmd, from, swap := s.r.IntN(2), []string(nil), key(), false
	switch s.r.IntN(9) {
	case 0:
		cmd = []string{"SET", from, strings.Repeat("v", s.r.IntN(300)) + token}
	case 1, 2:
		cmd = []string{"RPUSH", from, strconv.Itoa(s.r.IntN(4))}
	case 3:
		cmd = []string{"LTRIM", from, strconv.Itoa(s.r.IntN(3))}
	case 4:
		cmd = []string{"LREM", from, strconv.Itoa(s.r.IntN(4))}
	case 5, 6:
		to := key()
		for to == from {
			to = key()
		}
		cmd = []string{"RENAME", from, to}
	case 7:
		if cmd = []string{"DEL", from}; s.r.IntN(8) == 0 { // expiry and eviction are such deletions
			cmd = []string{"FLUSHDB"} // FLUSHALL would take the log with it
		}
	case 8:
		if swap = s.r.IntN(4) == 0; swap {
			cmd = []string{"SWAPDB", "0", "1"}
		} else {
			cmd = []string{"RPUSH", from, token}
		}
	}
	var run []byte
	id := w.id
	if part != nil {
		id = writeid.ID{}
		n.pos.Withhold(slot)
	}
	put := func(db int, id writeid.ID, e []string) {
		if kept := n.pos.Next(slot, n.m.Slots[slot].Epoch) == Withheld; kept != (part != nil) {
			s.t.Fatalf("an effect is kept: %v", kept)
		}
		run = AppendEffect(run, slot, db, words(e...), id, []byte(token))
	}
	for _, e := range n.ks.effects(slot, db, syncing, cmd...) {
		put(db, writeid.ID{}, e)
	}
	push := []string{"RPUSH", logKey, token}
	n.ks.effects(slot, 15, syncing, push...)
	put(15, id, push)
	if part != nil {
		part.effects = run
		for _, l := range n.out {
			if swap {
				l.s.Restart(slot)
			}
		}
		return
	}
	Chain(run)
	n.req.Record(w.id, slot, []byte(token))
	for _, l := range n.out {
		l.s.Append(slot, run)
		if swap {
			l.s.Restart(slot)
		}
	}
	// Two states at one position would mean two primaries in one term.
	if n.pos.Busy(slot) {
		return // the state may still be rolled back
	}
	at, text := n.pos.Get(slot), n.ks.text(slot)
	if old, known := s.states[slot][at]; known && old != text {
		s.t.Fatalf("slot %d has two states at %v", slot, at)
	}
	s.states[slot][at] = text
}

// request sends a new write, or repeats one.
func (s *sim) request() {
	w := &simWrite{slot: s.slot()}
	if len(s.writes) > 0 && s.r.IntN(2) == 0 || len(s.writes) > 20 {
		w = s.writes[slices.Sorted(maps.Keys(s.writes))[s.r.IntN(len(s.writes))]]
	}
	s.send(w)
}

// send sends a write to whoever serves its slot, unless it is there already.
func (s *sim) send(w *simWrite) {
	slot := w.slot
	for _, n := range s.nodes {
		if !s.serves(n, slot) || w.at == n && w.life == n.incarnation && w.term == s.m.Slots[slot].Epoch {
			continue
		}
		if w.id.Origin == 0 {
			s.number++
			w.id = writeid.ID{Origin: 77, Number: s.number, Low: s.number}
			if len(s.writes) > 0 {
				w.id.Low = slices.Min(slices.Collect(maps.Keys(s.writes)))
			}
			s.writes[s.number] = w
		}
		token := fmt.Sprint("t", w.id.Number)
		if reply, a := n.req.Lookup(w.id, slot); a == Applied {
			if string(reply) != token {
				s.t.Fatalf("write %d is answered %q", w.id.Number, reply)
			}
		} else if n.pos.Busy(slot) {
			return // held until the slot is unlocked
		} else if s.r.IntN(6) == 0 {
			s.begin(n, w, token)
			return
		} else {
			s.write(n, w, token, nil)
		}
		w.at, w.life, w.term, w.waits = n, n.incarnation, s.m.Slots[slot].Epoch, n.waits(slot)
		return
	}
}

// sendReplies acknowledges the writes that are replicated.
func (s *sim) sendReplies() {
	for number, w := range s.writes {
		if w.at == nil || w.at.incarnation != w.life || w.term != s.m.Slots[w.slot].Epoch || !s.serves(w.at, w.slot) || !released(w.waits) {
			continue
		}
		s.acked[w.slot][fmt.Sprint("t", number)] = true
		delete(s.writes, number)
	}
}

// read marks all writes that a client can read as acknowledged.
func (s *sim) read() {
	slot := s.slot()
	for _, n := range s.nodes {
		if s.serves(n, slot) && !n.pos.Busy(slot) && released(n.waits(slot)) {
			for _, token := range n.log(slot) {
				s.acked[slot][token] = true
			}
		}
	}
}

// background simulates expiry on a node that believes it is primary, even without a lease.
func (s *sim) background() {
	n, slot := s.any(), s.slot()
	if n.up && n.m != nil && n.m.ID(n.m.Slots[slot].Primary) == n.id && !n.pos.isHeld(slot) {
		s.number++
		s.write(n, &simWrite{slot: slot}, fmt.Sprint("t", s.number), nil)
	}
}

// stray changes a slot on a replica, like a command that runs with a stale map.
func (s *sim) stray() {
	n, slot := s.any(), s.slot()
	if !n.up || n.m == nil || n.m.ID(n.m.Slots[slot].Primary) == n.id || n.m.Slots[slot].ReplicaAt(n.m.IndexOf(n.id)) < 0 {
		return
	}
	n.ks.Lock(slot)
	defer n.ks.Unlock(slot)
	if err := n.ks.at(slot).apply(14, []string{"RPUSH", "stray", "x"}); err != nil {
		s.t.Fatal(err)
	}
	n.recv.Unfollow(n.pos.Invalidate(slot), slot)
	s.strayed[n.pos] |= 1 << slices.Index(s.slots, slot)
}

func (s *sim) step() {
	n, l := s.link()
	switch k := s.r.IntN(100); {
	case k < 20:
		s.request()
	case k < 40:
		s.take(l, 1+s.r.IntN(500))
		s.deliver(l, s.r.IntN(600))
	case k < 55:
		s.deliverBack(l, s.r.IntN(100))
	case k < 65:
		l.s.Sync(s.now, 1+s.r.IntN(400))
	case k < 72:
		s.dial(n, l)
	case k < 73:
		s.disconnect(l, s.r.IntN(3) == 0)
	case k < 78:
		s.report()
	case k < 83:
		s.ackReport()
	case k < 89:
		s.decide(20)
	case k < 93:
		if n.up {
			s.adopt(n)
		}
	case k < 95:
		s.read()
	case k < 96:
		s.background()
	case k < 97:
		s.stray()
	case k < 99:
		s.advance(testTimeout / 10)
		s.lazy = s.steps%8 != 0 // the protocol level drops now and then
		s.lacksMemory = s.steps%16 == 1
	case s.r.IntN(6) == 0:
		s.crash()
	}
	if n.up && l.s.Broken() != nil && s.r.IntN(3) == 0 {
		s.disconnect(l, false)
	}
	s.sendReplies()
	s.stepTxn(s.slot())
	if s.steps++; s.steps%4 == 0 { // checking dominates the run time
		s.check()
	}
}

func (s *sim) check() {
	for _, slot := range s.slots {
		at := &s.m.Slots[slot]
		for _, n := range s.nodes {
			pos, log := n.pos.Get(slot), n.log(slot)
			if text, known := s.states[slot][pos]; !pos.Partial() && !n.pos.Busy(slot) && known && text != n.ks.text(slot) {
				s.t.Fatalf("slot %d of %s at %v:\n%s\nand was\n%s", slot, n.id, pos, n.ks.text(slot), text)
			}
			seen := make(map[string]bool, len(log))
			for _, token := range log {
				if seen[token] {
					s.t.Fatalf("slot %d of %s: %s was applied twice", slot, n.id, token)
				}
				seen[token] = true
			}
			for _, token := range s.tail(n, slot) {
				seen[token] = true
			}
			if i := s.m.IndexOf(n.id); at.Primary != i && !at.IsInSync(i) {
				continue
			}
			if pos.Partial() && at.Primary != s.m.IndexOf(n.id) && s.strayed[n.pos]>>slices.Index(s.slots, slot)&1 == 0 {
				s.t.Fatalf("slot %d of %s is in sync, and partial", slot, n.id)
			}
			for token := range s.acked[slot] {
				if !seen[token] {
					s.t.Fatalf("slot %d of %s lacks %s, which was acknowledged", slot, n.id, token)
				}
			}
		}
	}
	for _, n := range s.nodes {
		for _, l := range n.out {
			s.checkReported(l.s)
			if end := l.s.End(); end < s.ends[l.s] {
				s.t.Fatal("an end goes back")
			} else {
				s.ends[l.s] = end
			}
		}
	}
}

// checkReported checks that the next report releases each reply that waits for a lagging replica: it retracts all
// claims, and must name the slots that are in sync.
func (s *sim) checkReported(to *Sender) {
	if !to.lagging() {
		return
	}
	_, behind, _ := to.Report()
	for slot := range to.mu.synced.All() {
		waits := max(to.Last(slot), to.Written()) > min(to.Acked(), to.Durable()) || to.Unverified(slot)
		if waits && (!behind.Has(slot) || !to.NeedsReport()) {
			s.t.Fatalf("slot %d waits for a replica that is not reported", slot)
		}
	}
}

// heal brings every replica into the in-sync set.
func (s *sim) heal() {
	s.healing = true
	for range 200 {
		s.adoptAll()
		s.advance(testTimeout / 10)
		s.settle()
		s.sendReplies()
		s.check()
		for range 60 {
			s.report()
			s.ackReport()
			s.decide(16)
		}
		s.adoptAll()
		for _, number := range slices.Sorted(maps.Keys(s.writes)) {
			s.send(s.writes[number])
		}
		missing := len(s.writes)
		for _, slot := range s.slots {
			missing += s.finish(slot)
		}
		for _, slot := range s.slots {
			for _, n := range s.nodes {
				at := &s.m.Slots[slot]
				if i := s.m.IndexOf(n.id); at.Primary != i && !at.IsInSync(i) {
					missing++
				}
			}
		}
		if missing > 0 {
			continue
		}
		s.adoptAll()
		s.settle()
		for _, slot := range s.slots {
			for _, n := range s.nodes {
				s.equal(slot, n, s.nodes[0])
			}
		}
		return
	}
	s.t.Fatal("it does not heal")
}

func simulate(t *testing.T, seed uint64, steps int) {
	t.Helper()
	t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
		s := newSim(t, seed)
		for range steps {
			s.step()
		}
		s.heal()
		t.Logf("%d transactions, %d in-doubt records at new primaries", len(s.decided), s.inherited)
	})
}

func TestSimulation(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for seed := range testenv.Seeds(t, testenv.Iterations(20, 6)) {
		simulate(t, seed, 4000)
	}
}
