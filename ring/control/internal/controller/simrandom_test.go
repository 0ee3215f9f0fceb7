package controller

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestRandomSchedules runs generated fault schedules. A failure prints its schedule, which can be shortened by hand and
// added to faultSchedules.
func TestRandomSchedules(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	skipSimUnderRace(t)
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.Iterations(300, 6)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runFaults(t, randomSchedule(seed)) })
	}
}

// scheduleWriter generates a schedule for faultSim.
type scheduleWriter struct {
	rng      *rand.Rand
	nodes    string // without the retired ones
	machines string // a letter for each of up to six nodes, or ""
	repair   string // an option of the cluster
	joined   int
	commands []string
}

func randomSchedule(seed uint64) string {
	w := &scheduleWriter{rng: rand.New(rand.NewPCG(seed, 17))}
	w.nodes = w.pick("abc", "abc", "abcd", "abcde", "abcde", "abcdef")
	w.repair = []string{"", "repair=auto"}[seed/48%2^seed%2]
	w.machines = []string{"", "AABCBC", "", "ABCAAB", "", "AAAAAA", "", "ABABAB"}[seed/6%8]
	switch seed % 6 {
	case 0:
		w.cluster(w.pick("replicas=1", "replicas=2"), "journals")
		w.stopAll()
	case 1:
		w.cluster(w.pick("", "", "replicas=0", "replicas=2"), w.pick("", "", "journals"))
		w.lastingFault()
	case 2:
		w.cluster(w.pick("", "", "replicas=2"), w.pick("", "", "journals"))
		w.operations()
	default:
		journals := w.pick("", "", "journals")
		w.cluster(w.pick("", "", "", "replicas=0", "replicas=2"), journals, w.pick("", "", "", "old="+w.shuffled()[:1]))
		w.mixedFaults(journals != "")
	}
	return strings.Join(w.commands, "; ")
}

func (w *scheduleWriter) add(words ...string) {
	w.commands = append(w.commands, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
}

func (w *scheduleWriter) pick(choices ...string) string { return choices[w.rng.IntN(len(choices))] }

func (w *scheduleWriter) shuffled() string {
	nodes := []byte(w.nodes)
	w.rng.Shuffle(len(nodes), func(i, k int) { nodes[i], nodes[k] = nodes[k], nodes[i] })
	return string(nodes)
}

// pause lets time pass: mostly less than a failover takes, and sometimes more than a repair or a drain.
func (w *scheduleWriter) pause() {
	steps := []int{4, 12, 12, 40, 80}[w.rng.IntN(5)]
	w.add("run", (time.Duration(1+w.rng.IntN(steps)) * simStep).String())
}

func (w *scheduleWriter) cluster(options ...string) {
	// Memory limits come without zones and machines, which may need unequal shares.
	shape := w.pick("", "sparse", "full=50", "full=80", "full=95", "zones="+w.pick("xyzxyz", "xxyyzz", "xyxyxy")[:len(w.nodes)])
	if w.machines != "" && !strings.HasPrefix(shape, "full") {
		shape += " machines=" + w.machines[:len(w.nodes)]
	}
	w.add(w.nodes, shape, w.repair, w.pick("", "policy=allkeys-lru"), strings.Join(options, " "))
}

// badLinks impairs some links of the first node.
func (w *scheduleWriter) badLinks(nodes string) {
	from, to := nodes[:1], nodes[1:2+w.rng.IntN(len(nodes)-1)]
	if w.rng.IntN(2) == 0 {
		from, to = to, from
	}
	if kind := w.pick("cut", "cut", "drop", "refuse", "distrust", "delay"); kind == "delay" {
		w.add(kind, from, to, w.pick("110ms", "150ms", "250ms"))
	} else {
		w.add(kind, from, to)
	}
}

// lastingFault impairs links that draining one node covers.
func (w *scheduleWriter) lastingFault() {
	nodes := w.shuffled()
	w.add(w.pick("write", "write", "idle"))
	w.badLinks(nodes)
	if w.rng.IntN(2) == 0 {
		w.add("write; serves 10s")
	} else {
		w.pause()
		w.add(w.pick("lead "+w.shuffled()[:1], "syncs 5s", "write"))
		w.badLinks(nodes)
	}
	if n := w.shuffled()[:1]; w.rng.IntN(3) == 0 {
		w.add(w.pick("shutdown", "crash"), n)
		w.pause()
		w.add("start", n)
	}
	w.add("stable; heal; converges")
}

// stopAll stops a persistent cluster without writes, in any order and at any pace, and then loses a disk.
func (w *scheduleWriter) stopAll() {
	w.add("idle")
	for _, n := range w.shuffled() {
		w.add(w.pick("leave", "leave", "shutdown"), string(n))
		if w.rng.IntN(2) == 0 {
			w.pause()
		}
	}
	w.add("shutdown", w.nodes+"; dispensable; wipe", w.shuffled()[:1]+"; start", w.nodes+"; converges; intact")
}

// mixedFaults overlaps faults of all kinds, and then repairs them.
func (w *scheduleWriter) mixedFaults(journals bool) {
	for range 2 + w.rng.IntN(10) {
		switch nodes := w.shuffled(); w.rng.IntN(8) {
		case 0, 1:
			w.badLinks(nodes)
		case 2, 3:
			w.add(w.pick("crash", "crash", "stop", "leave", "leave", "lead"), nodes[:1])
		case 4:
			w.add(w.pick("heal", "start "+w.nodes, "upgrade "+w.nodes, "cont "+w.nodes))
		case 5:
			w.add(w.pick("hang "+nodes[:1], "hang "+nodes[:1], "resume "+w.nodes, "fsync 250ms"))
		case 6:
			w.operation()
		default:
			w.add(w.pick("idle", "idle", "write", "syncs 4s", "run 32s"))
		}
		w.pause()
	}
	w.add("mend; converges")
	if journals {
		w.add("intact")
	}
}

// operations takes the steps of operators, which wait for nothing.
func (w *scheduleWriter) operations() {
	for range 1 + w.rng.IntN(6) {
		w.operation()
		w.pause()
	}
	w.add("mend; converges")
}

func (w *scheduleWriter) operation() {
	n, stop := w.shuffled()[:1], w.pick("shutdown", "shutdown", "leave", "crash")
	switch w.rng.IntN(7) {
	case 0, 1:
		w.replace(n, stop)
	case 2:
		w.add(w.pick("failover "+n, "rebalance"))
	case 3:
		w.add(w.pick("failover "+n+"; run 2s; rebalance", "syncs 4s", "drain "+n+"; run 5s; undrain "+n))
	default:
		w.add(stop, n)
		w.pause()
		w.add("start", n)
	}
}

// replace starts a new node before or after the old one stops for good.
func (w *scheduleWriter) replace(old, stop string) {
	if w.joined > 9 {
		return // the names are used up
	}
	fresh := string(rune('0' + w.joined))
	steps := []string{"join " + fresh + " " + old, stop + " " + old + "; retire " + old}
	first := w.rng.IntN(2)
	w.add(steps[first])
	w.pause()
	w.add(steps[1-first])
	w.nodes, w.joined = strings.Replace(w.nodes, old, fresh, 1), w.joined+1
}
