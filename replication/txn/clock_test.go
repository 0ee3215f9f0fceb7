package txn

import (
	"fmt"
	"slices"
	"testing"
)

// simClock is a node's wall clock.
type simClock struct {
	skew     int64
	horizons map[uint16]int64
	times    []int64 // StepTime of each step that the node has run
}

func (n *simNode) Now() int64 { return n.s.now.Milliseconds() + n.clock.skew }

func (n *simNode) ExpiryHorizon(slot uint16) int64 {
	if !n.s.quiet && n.s.r.IntN(20) == 0 {
		return n.Now()
	}
	return n.clock.horizons[slot]
}

func (n *simNode) lastStepTime() int64 { return n.clock.times[len(n.clock.times)-1] }

// slowScript runs a script over the slots 0 to 2 that reaches the last one after two seconds.
func slowScript(t *testing.T, meanwhile func(*scenario)) (g *scenario, began int64) {
	g, work := manySlots(t, 3, writes)
	g.oneRound, began = true, g.nodes[0].Now()
	g.hold = func(m Message) bool { return m.Kind == MsgResult }
	r := g.submit(0, true, work...)
	g.wait(2 * simTimeout)
	meanwhile(g)
	g.hold = func(Message) bool { return false }
	if g.wait(simTimeout / 4); !g.ended(r) {
		t.Fatal("the script has no reply")
	}
	return g, began
}

func TestOneTimeOnAllParticipants(t *testing.T) {
	for skew, shift := range map[int64]int64{0: 0, 900: 0, -900: 0, 60_000: 60_000, -60_000: -60_000} {
		g, began := slowScript(t, func(g *scenario) { g.nodes[2].clock.skew = skew })
		for i, want := range []int64{began, began, began + shift} {
			if got := g.nodes[i].clock.times; !slices.Equal(got, []int64{want}) {
				t.Errorf("skew %d: node %d ran steps at %v, want %d", skew, i, got, want)
			}
		}
		g.end()
	}
}

func TestSlotLockedAfterExpiry(t *testing.T) {
	for _, skew := range []int64{0, 900} {
		var horizon int64
		g, _ := slowScript(t, func(g *scenario) {
			late := g.nodes[2]
			late.clock.skew = skew
			horizon = late.Now()
			late.clock.horizons = map[uint16]int64{2: horizon}
		})
		for i, n := range g.nodes[:3] {
			if got := n.lastStepTime(); got < horizon || got != g.nodes[0].lastStepTime() {
				t.Errorf("skew %d: node %d ran steps at %v, but a key had expired by %d", skew, i, n.clock.times, horizon)
			}
		}
		g.end()
	}
}

// Each slot has expired a key later than the one before.
func TestClockRestartsAreLimited(t *testing.T) {
	const slots = 10
	for _, script := range []bool{false, true} {
		t.Run(fmt.Sprint("script=", script), func(t *testing.T) {
			g, work := manySlots(t, slots, writes)
			g.oneRound = true
			horizons := map[uint16]int64{}
			for slot := range uint16(slots) {
				horizons[slot] = g.nodes[0].Now() + int64(slot)
				g.nodes[slot%3].clock.horizons = horizons
			}
			r := g.submit(0, script, work...)
			want := horizons[slots-1] // the second attempt locks all slots first
			if script {
				want = horizons[maxClockRestarts]
			}
			if got := g.nodes[0].lastStepTime(); !g.ended(r) || got != want {
				t.Errorf("the reply is %q at %d, want %d", r.reply, got, want)
			}
			g.end()
		})
	}
}
