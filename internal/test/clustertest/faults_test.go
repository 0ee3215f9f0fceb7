package clustertest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/clustertest/history"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Availability guarantees for clients of healthy nodes during a fault, with the default node timeout.
const (
	defaultNodeTimeout = "1s"
	worstPause         = 1500 * time.Millisecond // for any client
	worstPauseLeader   = 2 * time.Second         // if the leader fails, because its successor waits for one lease
	medianPause        = time.Second             // median of the worst pauses over all repetitions
	gracefulPause      = 200 * time.Millisecond  // for a graceful shutdown
	partialPause       = 10 * time.Second        // under one lasting cut or one slow node
)

// busySlack multiplies the pause limits in `make soak`, where other tests share the CPUs. It does not apply with
// RINGCACHE_FAULTS=full, which assumes a dedicated machine. Ordinary runs do not check pauses.
const busySlack = 4

// After a machine stall of excusingStall, a healthy node may lose its slots and close connections. That fails the test
// only on a dedicated machine.
const excusingStall = 250 * time.Millisecond

const (
	faultHold    = "5s" // the production default of --hold, used in full runs
	faultClients = 32   // clients of healthy nodes
	medianFrom   = 3    // minimum repetitions for a meaningful median
	perVictim    = 8    // clients of healthy nodes per client of the victim
	// time with a healthy, unchanged map before the next fault; longer than a failover
	settledFor         = 3 * time.Second
	maxShownViolations = 3 // maximum number of violations printed
)

// fault is a failure that can be injected into one node, the victim.
type fault struct {
	name        string
	partition   bool // needs a Network
	partial     bool // the victim may keep its lease, so that only draining a node helps
	graceful    bool // the victim's clients move away beforehand
	transparent bool // the victim's clients get the same guarantees as all others
	affectsAll  bool // clients of all nodes may see errors and pauses
	begin, end  func(f *faultHarness, n *Node)
}

var (
	kill = fault{name: "kill -9", begin: func(_ *faultHarness, n *Node) { n.Kill() }, end: func(_ *faultHarness, n *Node) { n.Start() }}
	stop = fault{
		name: "SIGSTOP",
		begin: func(f *faultHarness, n *Node) {
			n.Signal(syscall.SIGSTOP)
			Eventually(f.t, readyTimeout, "the node to be stopped", func() bool { return isStopped(n.PID()) })
		},
		end: func(_ *faultHarness, n *Node) { n.Signal(syscall.SIGCONT) },
	}
	restart = fault{name: "SIGTERM", graceful: true, begin: func(_ *faultHarness, n *Node) { n.Stop() }, end: func(_ *faultHarness, n *Node) { n.Start() }}

	isolate      = fault{name: "cut both ways", partition: true, begin: func(f *faultHarness, n *Node) { f.net.Isolate(n) }, end: heal}
	dropOutgoing = fault{name: "cut one way: what it sends", partition: true, begin: func(f *faultHarness, n *Node) {
		for _, m := range f.others(n) {
			f.net.CutOneWay(n, m)
		}
	}, end: heal}
	dropIncoming = fault{name: "cut one way: what it is sent", partition: true, begin: func(f *faultHarness, n *Node) {
		for _, m := range f.others(n) {
			f.net.CutOneWay(m, n)
		}
	}, end: heal}
)

func heal(f *faultHarness, _ *Node) { f.net.Heal() }

// incident is one injection of a fault. Errors and pauses of the victim's clients are ignored until recovery.
type incident struct {
	fault    *fault
	victim   *Node
	peer     *Node // the other end of a cut link, whose clients count as the victim's; or nil
	leader   bool
	primary  int // the victim's primary slots
	from, to time.Duration
	worst    Pause // among clients of healthy nodes
}

// faultHarness injects faults into a cluster under load. It runs successive loads on separate keys, so that each
// history stays small enough to check.
type faultHarness struct {
	t           *testing.T
	c           *Cluster
	net         *Network // nil if the nodes use loopback
	load        *Load
	loads       int
	seed        uint64
	workloads   []workload          // run alongside each load
	runs        []*workloadRun      // currently running
	next        *incident           // set by prepare
	afterFault  func()              // if set, it runs whenever the cluster has recovered
	allowOOM    bool                // OOM errors are expected
	evicting    bool                // any key may be evicted, so the load's errors are checked but not its history
	busy        bool                // disables the pause limits
	throttled   atomic.Bool         // see throttle
	incidents   []*incident         // during the current load
	past        []*incident         // during earlier loads
	finalValues []map[string]string // final values of each earlier load
	log         []string

	acked, unknown int
	errors         map[string]int // errors seen by clients of healthy nodes, by text
	stalled        time.Duration  // longest machine stall
	excused        bool           // see excusingStall
}

// startHarness starts a three-node cluster, in network namespaces if cuts is set.
func startHarness(t *testing.T, cuts bool, seed uint64) *faultHarness {
	t.Helper()
	return startHarnessWith(t, Options{}, cuts, seed)
}

func startHarnessWith(t *testing.T, opt Options, cuts bool, seed uint64) *faultHarness {
	t.Helper()
	f := newHarness(t, seed)
	if cuts {
		f.c, f.net = StartInNamespaces(t, faultOptions(opt))
	} else {
		f.c = Start(t, faultOptions(opt))
	}
	return f
}

// faultOptions sets the production node timeout if pauses are measured, and otherwise one for a busy machine.
func faultOptions(opt Options) Options {
	timeout := "2s" // also under the race detector, because the faults of a schedule must outlast it
	if measured() && !testenv.Race {
		timeout = defaultNodeTimeout
	}
	opt.Args = append(slices.Clone(opt.Args), "--node-timeout", timeout)
	if fullRun() {
		opt.Args = append(opt.Args, "--hold", faultHold)
	}
	return opt
}

func newHarness(t *testing.T, seed uint64) *faultHarness {
	f := &faultHarness{t: t, seed: seed, errors: map[string]int{}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("what happened:\n%s", strings.Join(f.log, "\n"))
		}
	})
	return f
}

func (f *faultHarness) logf(format string, args ...any) {
	at := time.Duration(0)
	if f.load != nil {
		at = f.load.Now()
	}
	f.log = append(f.log, fmt.Sprintf("%s load %d %9.4f %s", time.Now().Format("15:04:05.000"), f.loads, at.Seconds(), fmt.Sprintf(format, args...)))
}

func (f *faultHarness) others(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(f.c.Nodes), func(m *Node) bool { return m == n })
}

// startLoad starts a new Load and the workloads.
func (f *faultHarness) startLoad() {
	f.t.Helper()
	f.loads++
	clients, keys := loadSize()
	f.load = StartLoad(f.t, LoadOptions{
		Clients: clients, Keys: keys, Prefix: fmt.Sprintf("load%d", f.loads), Seed: f.seed + uint64(f.loads), Via: f.c.Nodes,
		Pace: cmp.Or(requestedPace(f.t), loadPace()),
	})
	for _, d := range f.workloads {
		f.runs = append(f.runs, startWorkload(f, d))
	}
}

// requestedPace returns the think time that RINGCACHE_PACE sets for all clients, or 0.
func requestedPace(t *testing.T) time.Duration {
	t.Helper()
	return durationVariable(t, "RINGCACHE_PACE")
}

// durationVariable returns the duration in an environment variable, or 0.
func durationVariable(t *testing.T, name string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(cmp.Or(os.Getenv(name), "0"))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return d
}

// loadPace returns the clients' think time. A lighter load suffices if pauses are not measured.
func loadPace() time.Duration {
	if measured() {
		return 10 * time.Millisecond
	}
	return 30 * time.Millisecond
}

// loadSize returns the number of clients, and of keys per kind. The light load has fewer keys too, so that clients meet
// on a key as often.
func loadSize() (clients, keys int) {
	if measured() {
		return faultClients + faultClients/perVictim, 100
	}
	return 2 * (perVictim + 1), 50
}

// victim returns the leader, or the follower with the most primary slots.
func (f *faultHarness) victim(leader bool) *Node {
	f.t.Helper()
	st := f.status()
	best, most := f.c.Nodes[0], -1
	for _, m := range st.Nodes {
		if m.Leader == leader && m.PrimarySlots > most {
			best, most = f.nodeAt(m.Addr), m.PrimarySlots
		}
	}
	return best
}

func (f *faultHarness) nodeAt(addr string) *Node {
	i := slices.IndexFunc(f.c.Nodes, func(n *Node) bool { return n.Addr() == addr })
	return f.c.Nodes[i]
}

func (f *faultHarness) status() *Status {
	f.t.Helper()
	return f.c.WaitStatus(f.c.Nodes[0], "a leader", func(st *Status) bool { return st.Leader != "" })
}

// inject applies a fault for the given time, and waits for the cluster to recover.
func (f *faultHarness) inject(what *fault, victim *Node, lasts time.Duration) {
	f.t.Helper()
	f.prepare(what, victim)
	f.injectPrepared(lasts)
}

// prepare moves most clients away from the victim. Those that stay may get errors, but never wrong results.
func (f *faultHarness) prepare(what *fault, victim *Node) {
	f.t.Helper()
	var via []*Node
	for i, others := 0, f.others(victim); i < perVictim; i++ {
		via = append(via, others[i%len(others)])
	}
	if !what.graceful {
		via = append(via, victim)
	}
	f.load.SetNodes(via...)
	f.load.AwaitFlowing(f.t)
	f.next = &incident{fault: what, victim: victim}
}

// injectPrepared applies the prepared fault, and waits for the cluster to recover.
func (f *faultHarness) injectPrepared(lasts time.Duration) {
	f.t.Helper()
	tr := f.next
	f.next = nil
	for _, m := range f.status().Nodes {
		if m.Addr == tr.victim.Addr() {
			tr.leader, tr.primary = m.Leader, m.PrimarySlots
		}
	}
	f.alertWorkloads()
	tr.from = f.load.Now()
	f.incidents = append(f.incidents, tr)
	f.logf("%s of %s (leader: %v, %d primaries)", tr.fault.name, tr.victim.Addr(), tr.leader, tr.primary)
	tr.fault.begin(f, tr.victim)
	time.Sleep(lasts)
	f.logf("fault ended")
	tr.fault.end(f, tr.victim)
	f.settle(tr.victim)
	f.load.SetNodes(f.c.Nodes...)
	f.load.AwaitFlowing(f.t)
	tr.to = f.load.Now()
	f.logf("healthy again")
	if f.afterFault != nil {
		f.afterFault()
	}
}

// settle waits until the cluster is healthy and, if the victim is still a member, knows its current process. That must
// hold for settledFor, because a brief outage may be detected late.
func (f *faultHarness) settle(victim *Node) {
	f.t.Helper()
	var epoch uint64
	var since time.Time
	f.c.WaitStatus(f.c.Nodes[0], "the cluster to settle", func(st *Status) bool {
		if !isHealthy(st, len(f.c.Nodes)) || st.Epoch != epoch || slices.Contains(f.c.Nodes, victim) && !hasProcess(st, victim) {
			epoch, since = st.Epoch, time.Now()
			return false
		}
		return time.Since(since) >= settledFor
	})
	f.c.WaitHealthy()
}

// hasProcess reports whether st lists the node's current process.
func hasProcess(st *Status, n *Node) bool {
	return slices.ContainsFunc(st.Nodes, func(m NodeStatus) bool { return m.Addr == n.Addr() && m.PID == n.PID() })
}

// checkLoad stops the load and checks its history and errors, and records its pauses.
func (f *faultHarness) checkLoad() {
	f.t.Helper()
	for _, w := range f.runs {
		w.stopClients() // they would slow the final reads
	}
	res := f.load.Result(f.c.Nodes...)
	f.logf("the load has ended")
	for _, w := range f.runs {
		w.finish()
	}
	f.runs = nil
	f.acked += res.Count(history.Done)
	f.unknown += res.Count(history.Unknown)
	for _, u := range res.Unread {
		f.t.Errorf("a key cannot be read at the end: %s", u)
	}
	if f.evicting {
		res.Ops, res.Final = nil, nil
	}
	found := res.Check()
	for i, v := range found {
		if i < maxShownViolations {
			f.t.Errorf("seed %d: %v", f.seed, v)
		}
	}
	if len(found) > maxShownViolations {
		f.t.Errorf("and %d more keys", len(found)-maxShownViolations)
	}
	for _, s := range res.Stalls {
		f.stalled = max(f.stalled, s.To-s.From)
	}
	f.excused = !fullRun() && f.stalled >= excusingStall
	for _, c := range res.Clients {
		f.checkErrors(c.Errors)
		for _, p := range c.Pauses {
			f.recordPause(p)
		}
	}
	f.finalValues = append(f.finalValues, res.Final)
	f.past, f.incidents = append(f.past, f.incidents...), nil
}

func (f *faultHarness) checkErrors(errors []Error) {
	for _, e := range errors {
		if f.affected(e.Via, e.At, e.At) || f.allowOOM && strings.HasPrefix(e.Text, "-OOM ") {
			continue
		}
		text := maskAddrs(e.Text)
		if f.excused && isConnClosed(text) {
			f.t.Logf("client %d of %s lost its connection at %.4f, and the machine had stalled for %v: %s", e.Client, e.Via.Addr(), e.At.Seconds(),
				f.stalled, text)
			continue
		}
		if f.errors[text]++; f.errors[text] <= maxShownViolations {
			f.t.Errorf("seed %d: load %d: client %d of %s, which was healthy, got an error at %.4f: %s", f.seed, f.loads, e.Client, e.Via.Addr(),
				e.At.Seconds(), e.Text)
		}
	}
}

func (f *faultHarness) recordPause(p Pause) {
	if f.affected(p.Via[0], p.From, p.To) || f.affected(p.Via[1], p.From, p.To) {
		return
	}
	for _, tr := range f.incidents {
		if p.From <= tr.to && p.To >= tr.from && p.To-p.From > tr.worst.To-tr.worst.From {
			tr.worst = p
		}
	}
}

// affected reports whether a fault excuses errors and pauses of n's clients in the given interval.
func (f *faultHarness) affected(n *Node, from, to time.Duration) bool {
	return slices.ContainsFunc(f.incidents, func(tr *incident) bool {
		hit := (tr.victim == n || tr.peer == n) && !tr.fault.transparent
		return (hit || tr.fault.affectsAll) && from <= tr.to && to >= tr.from
	})
}

// finish rereads the final values of all loads, logs statistics, and checks the pause limits.
func (f *faultHarness) finish() {
	f.t.Helper()
	f.checkFinalValues()
	var worst []time.Duration
	for _, tr := range f.past {
		if !tr.fault.partial {
			worst = append(worst, tr.worst.To-tr.worst.From)
		}
	}
	slices.Sort(worst)
	f.t.Logf("seed %d: %d answered, %d unknown; this process stalled for %v at most", f.seed, f.acked, f.unknown, f.stalled.Round(time.Millisecond))
	f.t.Logf("errors to clients of healthy nodes: %v", f.errors)
	for _, tr := range f.past {
		p := tr.worst
		f.t.Logf("worst pause %6d ms, from %.3f, client %d: %s of %s, leader: %v, %d primaries, from %.3f to %.3f", (p.To - p.From).Milliseconds(),
			p.From.Seconds(), p.Client, tr.fault.name, tr.victim.Addr(), tr.leader, tr.primary, tr.from.Seconds(), tr.to.Seconds())
		if bound := slack(tr.bound()); p.To-p.From > bound && f.timed() {
			f.t.Errorf("%s of %s (leader: %v): a client of another node had no answer for %v; the limit is %v", tr.fault.name, tr.victim.Addr(),
				tr.leader, p.To-p.From, bound)
		}
	}
	if len(worst) == 0 {
		return
	}
	median := (worst[(len(worst)-1)/2] + worst[len(worst)/2]) / 2
	f.t.Logf("median of the worst pauses: %d ms", median.Milliseconds())
	if median > slack(medianPause) && len(worst) >= medianFrom && f.timed() {
		f.t.Errorf("the median of the worst pauses is %v; the limit is %v", median, medianPause)
	}
}

// timed reports whether the pause limits apply. The race detector makes nodes ten times slower.
func (f *faultHarness) timed() bool {
	return measured() && !testenv.Race && !f.busy && !sharedMachine()
}

// measured reports whether the machine is quiet enough for the production node timeout.
func measured() bool { return fullRun() || testenv.Soak() || sharedMachine() }

// sharedMachine reports whether several long runs share the machine, which disables the pause limits.
func sharedMachine() bool { return os.Getenv("RINGCACHE_FAULTS") == "shared" }

// slack scales a pause limit for a machine that is not dedicated to the test.
func slack(promised time.Duration) time.Duration {
	if fullRun() {
		return promised
	}
	return busySlack * promised
}

func (tr *incident) bound() time.Duration {
	switch {
	case tr.fault.graceful || tr.fault.transparent:
		return gracefulPause
	case tr.fault.partial:
		return partialPause
	case tr.leader:
		return worstPauseLeader
	default:
		return worstPause
	}
}

// checkFinalValues checks that the final values of all loads have survived the later faults.
func (f *faultHarness) checkFinalValues() {
	f.t.Helper()
	ctx := context.Background()
	cl := f.c.Nodes[len(f.c.Nodes)-1].Client()
	wrong := 0
	for _, kept := range f.finalValues {
		for key, want := range kept {
			got, err := cl.Get(ctx, key).Result()
			if err == nil && got == want {
				continue
			}
			if wrong++; wrong <= maxShownViolations {
				f.t.Errorf("seed %d: %s was %s when its load had ended, and is now %s, %v", f.seed, key, want, got, err)
			}
		}
	}
	if wrong > maxShownViolations {
		f.t.Errorf("and %d more keys", wrong-maxShownViolations)
	}
}

var addresses = regexp.MustCompile(`[0-9.]+:[0-9]+`)

func isConnClosed(text string) bool {
	return strings.Contains(text, "EOF") || strings.Contains(text, "reset by peer") || strings.Contains(text, "broken pipe")
}

// maskAddrs replaces the addresses in an error text, so that equal errors can be grouped.
func maskAddrs(text string) string { return addresses.ReplaceAllString(text, "ADDR") }

func fullRun() bool { return os.Getenv("RINGCACHE_FAULTS") == "full" }
