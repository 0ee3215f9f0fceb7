package txn

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// simNode is a simulated server. It implements Store.
type simNode struct {
	woken []uint16 // slots whose blocked commands have the turn until the next tick

	clock       simClock
	ahead       time.Duration // offset of the monotonic clock
	s           *sim
	id          ring.NodeID
	incarnation uint64
	up          bool
	leased      bool // without a lease, the node is paused
	m           *ring.Map
	n           *StateMachine
	slots       map[uint16]*simSlot
	resetTerm   map[uint16]uint64 // SlotState.ResetTerm of each primary slot
	out         map[*simNode]*stream
	held        []*heldReply
	order       uint64 // logical clock for savepoints and commands
}

type position struct{ term, seq uint64 }

// simSlot is one node's data of a slot.
type simSlot struct {
	keys
	pos      position
	partial  bool
	txn      SlotState
	from     *stream  // the stream that the slot follows
	journal  []string // effects made as primary
	mark     *simMark
	released bool
}

type simMark struct {
	keys  keys
	at    int // journal length
	order uint64
}

// keys is a slot's contents: a log of writers, an account, a list, and dedup records.
type keys struct {
	log  []string
	sum  int
	list []string
	done map[uint64]simDone // the last request of each client
}

type simDone struct {
	number uint64
	reply  string
}

func (k *keys) clone() keys {
	return keys{slices.Clone(k.log), k.sum, slices.Clone(k.list), maps.Clone(k.done)}
}

// heldReply is a plain command's reply that waits for replication.
type heldReply struct {
	request   writeid.ID
	slot      uint16
	term, end uint64
	order     uint64
	reply     string
}

func newSimSlot() *simSlot {
	return &simSlot{keys: keys{done: map[uint64]simDone{}}}
}

// change applies one line of effects.
func (k *keys) change(line string) {
	w := strings.Fields(line)
	switch w[0] {
	case "log":
		k.log = append(k.log, w[1])
	case "add":
		n, _ := strconv.Atoi(w[1])
		k.sum += n
	case "push":
		k.list = append(k.list, w[1])
	case "pop":
		k.list = k.list[1:]
	case "clear":
		k.list = nil
	case "done":
		client, _ := strconv.ParseUint(w[1], 10, 64)
		number, _ := strconv.ParseUint(w[2], 10, 64)
		k.done[client] = simDone{number, strings.Join(w[3:], " ")}
	}
}

func (k *keys) apply(data []byte) {
	for line := range strings.SplitSeq(string(data), "\n") {
		if line != "" {
			k.change(line)
		}
	}
}

// answer records a reply. The record stands for the client's earlier requests too, so a late one must not replace it.
func (k *keys) answer(request writeid.ID, _ uint16, reply []byte) {
	if request.Origin != 0 && request.Number >= k.done[request.Origin].number {
		k.done[request.Origin] = simDone{request.Number, string(reply)}
	}
}

func (n *simNode) Savepoint(slot uint16) {
	n.order++
	c := n.slots[slot]
	if c.mark != nil {
		n.s.t.Fatalf("slot %d has two savepoints", slot)
	}
	c.mark = &simMark{c.clone(), len(c.journal), n.order}
}

func (n *simNode) Rollback(slot uint16) {
	c := n.slots[slot]
	m := c.mark
	if m == nil {
		n.s.t.Fatalf("slot %d has no savepoint", slot)
		return
	}
	c.keys, c.journal, c.mark = m.keys, c.journal[:m.at], nil
	n.held = slices.DeleteFunc(n.held, func(h *heldReply) bool { return h.slot == slot && h.order > m.order })
	n.s.count.undone++
}

func (n *simNode) Commit(slot uint16, t *Txn) (woke bool) {
	c := n.slots[slot]
	c.journal, c.mark = nil, nil
	t.Replies(slot, c.answer)
	for _, client := range n.s.clients {
		r := client.now
		woke = woke || r != nil && r.blocking && r.slots[0] == slot && len(c.list) > 0
	}
	if woke {
		n.woken = append(n.woken, slot)
	}
	return woke
}

// Run defers some steps, and reports some as failed, as a server may.
func (n *simNode) Run(slots []uint16, command []byte) ([]byte, RunStatus) {
	n.clock.times = append(n.clock.times, n.n.StepTime())
	if rest, ok := bytes.CutPrefix(command, []byte(spoiled)); ok {
		return n.execute(slots, rest), Spoiled
	}
	switch {
	case bytes.HasPrefix(command, []byte(declined)):
		return nil, Declined
	case n.s.quiet || n.s.r.IntN(8) > 0:
		return n.execute(slots, command), Succeeded
	case n.s.r.IntN(2) == 0:
		return nil, Deferred
	}
	return n.execute(slots, command), Failed
}

// execute runs commands of the form "VERB SLOT [ARG]", one a line. An argument $ is what was popped last.
func (n *simNode) execute(slots []uint16, command []byte) []byte {
	var out []string
	popped := "-"
	for line := range strings.SplitSeq(string(command), "\n") {
		w := strings.Fields(line)
		number, _ := strconv.Atoi(w[1])
		slot := uint16(number)
		if !slices.Contains(slots, slot) {
			n.s.t.Fatalf("slot %d is not in %v", slot, slots)
		}
		c := n.slots[slot]
		if w[0] == "read" {
			last := "-"
			if len(c.log) > 0 {
				last = c.log[len(c.log)-1]
			}
			out = append(out, fmt.Sprintf("read:%d:%d:%d:%s:%d", slot, n.n.slot(slot).resetTerm, len(c.log), last, c.sum))
			continue
		}
		arg := ""
		if len(w) > 2 {
			arg = w[2]
		}
		switch {
		case w[0] == "pop" && len(c.list) == 0:
			out = append(out, "popped:-")
			continue
		case w[0] == "clear":
			for _, e := range c.list {
				out = append(out, "popped:"+e)
			}
		case w[0] == "pop":
			popped = c.list[0]
			out = append(out, "popped:"+popped)
		case arg == "$":
			arg = popped
		}
		if w[0] == "push" && arg == "-" {
			continue
		}
		effect := w[0] + " " + arg
		c.change(effect)
		c.journal = append(c.journal, effect)
	}
	return []byte(strings.Join(out, " "))
}

func (n *simNode) Effects(slot uint16) []byte {
	c := n.slots[slot]
	return []byte(strings.Join(c.journal[c.mark.at:], "\n"))
}

func (n *simNode) Apply(slot uint16, data []byte) {
	c := n.slots[slot]
	c.apply(data)
	c.journal = append(c.journal, string(data))
}

func (n *simNode) LastIndex(slot uint16) uint64 { return n.slots[slot].pos.seq }

func (n *simNode) Append(slot uint16, e Entry) uint64 {
	c := n.slots[slot]
	if n.m.ID(n.m.Slots[slot].Primary) != n.id || c.released {
		n.s.t.Fatalf("%s writes to slot %d, and is not its primary", n.id.Short(), slot)
	}
	c.pos = position{n.m.Slots[slot].Epoch, c.pos.seq + 1}
	for _, to := range n.s.nodes {
		if l := n.out[to]; l != nil {
			l.append(slot, e, c.pos)
		}
	}
	return c.pos.seq
}

func (n *simNode) ReplicatedIndex(slot uint16) uint64 {
	safe := n.slots[slot].pos.seq
	for _, l := range n.out {
		safe = min(safe, l.safe(slot))
	}
	return safe
}

func (n *simNode) LookupReply(slot uint16, request writeid.ID) ([]byte, bool) {
	d := n.slots[slot].done[request.Origin]
	return []byte(d.reply), d.number >= request.Number && request.Origin != 0
}

func (n *simNode) Reply(request writeid.ID, reply []byte, ok bool) {
	if ok && request.Origin == groupOrigin {
		n.s.groupEnded(n.s.groups[request.Number-1])
	} else if ok {
		n.s.replied(request, string(reply))
	}
}

func (n *simNode) serveWoken() {
	list := n.woken
	n.woken = nil
	for _, slot := range list {
		if n.n.Free(slot) {
			n.GiveTurn(slot)
		}
		n.n.EndTurn(slot)
	}
}

func (n *simNode) GiveTurn(slot uint16) bool {
	for _, c := range n.s.clients {
		if r := c.now; r != nil && len(r.slots) == 1 && r.slots[0] == slot && (!r.blocking || len(n.slots[slot].list) > 0) {
			n.single(r.id, slot, r.commands[0])
		}
	}
	return true
}

func (n *simNode) Send(m Message) {
	n.checkSent(&m)
	n.s.net = append(n.s.net, m)
}

func (n *simNode) Flush() {}

// single runs a command on one slot, outside of transactions.
func (n *simNode) single(request writeid.ID, slot uint16, command string) {
	if !n.n.Free(slot) {
		n.n.RequestTurn(slot)
		return
	}
	c := n.slots[slot]
	reply, done := n.LookupReply(slot, request)
	n.order++
	if !done {
		at := len(c.journal)
		reply = n.execute([]uint16{slot}, []byte(command))
		data := []byte(strings.Join(c.journal[at:], "\n"))
		if c.mark == nil {
			c.journal = nil
		}
		if len(data) > 0 { // reads are not replicated
			done := fmt.Sprint("done ", request.Origin, " ", request.Number, " ", string(reply))
			c.change(done)
			n.Append(slot, Entry{Kind: EntryEffects, Data: append(data, "\n"+done...)})
		}
	}
	n.held = append(n.held, &heldReply{request, slot, n.m.Slots[slot].Epoch, c.pos.seq, n.order, string(reply)})
}

// sendReplies sends the held replies that are replicated.
func (n *simNode) sendReplies() {
	n.held = slices.DeleteFunc(n.held, func(h *heldReply) bool {
		if n.m.Slots[h.slot].Epoch != h.term || n.slots[h.slot].released {
			return true
		}
		if n.ReplicatedIndex(h.slot) < h.end {
			return false
		}
		n.s.replied(h.request, h.reply)
		return true
	})
}

// adopt switches the node to the newest map.
func (n *simNode) adopt() {
	old := n.m
	n.m = n.s.m
	self, was := n.m.IndexOf(n.id), old.IndexOf(n.id)
	var gained []uint16
	for _, slot := range n.s.slots {
		before, now := &old.Slots[slot], &n.m.Slots[slot]
		c := n.slots[slot]
		if was != ring.None && before.Primary == was && before.Epoch != now.Epoch && !c.released {
			n.release(slot)
		}
		if c.released && now.Epoch == before.Epoch && now.Next == ring.None { // the handoff was cancelled
			gained = append(gained, slot)
		}
		if c.released = c.released && now.Epoch == before.Epoch && now.Next != ring.None; now.Primary != self && now.ReplicaAt(self) < 0 {
			n.slots[slot] = newSimSlot()
		}
		if now.Primary == self && (before.Epoch != now.Epoch || was == ring.None || before.Primary != was) {
			gained = append(gained, slot)
		}
	}
	for _, l := range n.out {
		l.follow(n.m)
	}
	n.n.SetMap(n.m)
	for _, slot := range gained {
		fresh := n.m.Slots[slot].Fresh && n.m.Slots[slot].Epoch != old.Slots[slot].Epoch
		if fresh {
			n.slots[slot] = newSimSlot()
		}
		c := n.slots[slot]
		if c.partial {
			n.s.t.Fatalf("%s is primary of slot %d with half a replica", n.id.Short(), slot)
		}
		tail := c.txn
		c.txn, c.from = SlotState{}, nil
		if n.resetTerm[slot] = tail.ResetTerm; fresh {
			n.resetTerm[slot] = n.m.Slots[slot].Epoch
		}
		n.n.Gain(slot, tail, fresh)
	}
}

// release gives up a primary slot.
func (n *simNode) release(slot uint16) {
	c := n.slots[slot]
	state, ok := n.n.Lose(slot)
	state.ResetTerm = n.resetTerm[slot]
	delete(n.resetTerm, slot)
	c.txn, c.partial, c.journal = state, !ok, nil
	c.mark = nil
}
