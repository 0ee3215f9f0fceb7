package controller

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// faultSim runs a fault schedule on an unattended cluster. Semicolons separate the commands. NODES is a list of
// one-letter names, such as "ab". The first command describes a balanced cluster, whose first nodes vote and lead:
//
//	NODES [OPTION...]       replicas=1, zones=xxy (by node), full=60 (percent of maxmemory), policy=noeviction,
//	                        old=NODES (of the previous protocol level), journals, sparse (most slots are empty),
//	                        machines=AAB (by node; old nodes name none, and the first placement then ignores all),
//	                        repair=auto (--repair-after; 3s unless given, which keeps schedules short),
//	                        timeout=1s (--node-timeout, and a protocol level at which it can change)
//
//	cut|distrust NODES NODES  drops packets or rejects certificates, in both directions
//	drop|refuse NODES NODES   drops packets or rejects connections, from the first nodes to the second
//	delay NODES NODES 150ms   delays packets from the first nodes to the second
//	heal                      repairs all links
//	crash|stop|cont NODES     sends SIGKILL, SIGSTOP or SIGCONT
//	leave|shutdown NODES      starts a graceful shutdown; shutdown also waits for the exits
//	exits                     waits until the leaving nodes have exited
//	start|upgrade NODES       starts the nodes that do not run; upgrade uses the current protocol level
//	drain|undrain NODES       starts or ends an operator's drain
//	wipe NODES                deletes the journals
//	unflag                    omits --appendonly on all nodes
//	hang|resume NODES         stops or resumes the writes to their disks
//	fsync 250ms               slows all disks down
//	join NODE LIKE            starts a new node with the zone and machine of another
//	retire NODES              keeps the nodes from starting again
//	move NODES MACHINE        renames the machine of nodes that do not run, as a reboot or a scheduler does
//	shrink NODES              halves the maxmemory of nodes that do not run
//	timeout NODES 5s          sets the --node-timeout of the nodes' next processes
//	failover NODE; rebalance  run the commands of cachectl
//	mend                      ends all faults, and starts all nodes that are needed or not retired
//	lead NODE                 changes the leader, if the node can win
//	idle|write                stops or resumes the clients' writes
//	syncs 3s                  lets no full sync finish for that long
//	run 3s                    advances time
//
// The safety invariants are checked at every step. These commands check the others:
//
//	serves 10s    ready nodes serve all slots within that time
//	stable        map and leader stop changing, and ready nodes then keep serving
//	degraded 1    nodes have been degraded that many times
//	replicated    all slots have their replicas now
//	dispensable   the stopped cluster can lose any one disk
//	converges     replicas, shares and voters return, and then nothing moves
//	apart         no slot has copies on one machine that could be on two
//	unmoved       no slot has got a copy on another node
//	stored 1s-5s  the map has that range of node timeouts, or "none"
//	intact        no slot has lost its keys
//	kept          every slot still has a complete copy, possibly out of sync
type faultSim struct {
	*sim
	filled []uint16 // the slots that had keys at the start
	first  *ring.Map
	newest int // the protocol level of nodes that are not old
}

// runFaults runs a schedule to its end, and reports each invariant that it violates.
func runFaults(t *testing.T, schedule string) {
	t.Helper()
	commands := strings.Split(schedule, ";")
	s, err := newFaultSim(strings.Fields(commands[0]))
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range commands[1:] {
		args := strings.Fields(command)
		s.logf("EVENT %s", strings.Join(args, " "))
		if err = s.do(args[0], args[1:]); err != nil {
			break
		}
	}
	if err = errors.Join(err, s.verdict()); err != nil {
		t.Errorf("%v\nschedule: %s\n%s", err, schedule, strings.Join(s.log, "\n"))
	}
}

func newFaultSim(args []string) (*faultSim, error) {
	options := map[string]string{"replicas": "1", "policy": "noeviction", "repair": "3s"}
	for _, option := range args[1:] {
		key, value, _ := strings.Cut(option, "=")
		options[key] = cmp.Or(value, "yes")
	}
	specs := strings.Split(args[0], "")
	for i, zone := range options["zones"] {
		specs[i] += ":zone=" + string(zone)
	}
	replicas, _ := strconv.Atoi(options["replicas"])
	base, err := newSim(replicas, specs...)
	if err != nil {
		return nil, err
	}
	s := &faultSim{sim: base, filled: slices.Collect(ring.EverySlot().All()), newest: simLevel}
	if timeout, _ := time.ParseDuration(options["timeout"]); timeout != 0 {
		s.newest, s.NodeTimeout = feature.MixedTimeouts, timeout
		for _, n := range s.nodes {
			n.setTimeout(timeout)
			n.former = timeout
		}
	}
	s.unattended, s.policy, s.gossip, s.replicaTimeout = true, options["policy"], 3*time.Second, s.NodeTimeout*3/4
	s.ReplicasFlag, s.MinSpreadSlots, s.Wall = replicas, MinSpreadSlots, 1e6
	s.LostSlotsAuto, s.auto.Mode = true, AutoReturned
	s.RepairAfter, _ = time.ParseDuration(options["repair"]) // 0 for auto
	s.slots = slices.DeleteFunc(slices.Clone(s.filled), func(slot uint16) bool { return slot%(ring.Slots/65-1) != 0 })
	if options["sparse"] != "" {
		s.filled = s.slots
	}
	if full, _ := strconv.Atoi(options["full"]); full > 0 {
		s.memoryLimit = simSlotBytes * int64(len(s.filled)*(1+replicas)*100/full/len(specs))
	}
	if s.journals = options["journals"] != ""; s.journals {
		s.Flags = map[string]string{AppendOnlySetting: "yes"}
	}
	for i, n := range s.sorted() {
		s.Voters[n.id], n.level, n.limit = i < voterCount(len(specs)), s.newest, s.memoryLimit
	}
	for i, machine := range options["machines"] {
		s.sorted()[i].machine = string(machine)
	}
	for _, n := range s.named(options["old"]) {
		n.level = feature.PartialFailures - 1
	}
	if err := s.populate(); err != nil {
		return nil, err
	}
	return s, s.pass(2 * s.NodeTimeout)
}

// populate balances the slots, and gives all their copies a first write.
func (s *faultSim) populate() error {
	m, err := ring.Target(s.Map, ring.Goal{Replicas: s.Replicas, Machines: s.namedMachines()})
	if err != nil {
		return err
	}
	for i := range m.Slots {
		e := &m.Slots[i]
		e.InSync, e.Fresh, e.Epoch = 1<<e.ReplicaCount-1, false, m.Epoch
	}
	s.Map, s.first, s.writes, s.terms = m, m, 1, []uint64{m.Epoch}
	for _, slot := range s.filled {
		s.acked[slot] = 1
		for _, n := range s.membersOf(slot) {
			n.m = m
			n.put(slot, 1)
		}
	}
	return nil
}

func (s *faultSim) named(names string) (nodes []*simNode) {
	for _, n := range names {
		if node := s.nodes[id(string(n))]; node != nil { // it may have failed to join
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// pass advances time.
func (s *faultSim) pass(d time.Duration) error {
	for end := s.Now + d; s.Now < end; {
		s.Wall += simStep.Milliseconds()
		s.Level = s.newest
		for _, n := range s.nodes {
			s.Level = min(s.Level, n.level)
		}
		for ends, l := range s.network {
			if l.delay == 0 {
				ends[0].cutAt, ends[1].cutAt = s.Now, s.Now
			}
		}
		if err := s.advanceStep(); err != nil {
			return err
		}
		s.violated(invWrites, errors.Join(s.checkLeases(), s.checkCovered(), s.checkServed()))
	}
	return nil
}

// await advances time until check passes, and records a violation if that takes longer than limit.
func (s *faultSim) await(inv simInvariant, limit time.Duration, check func() error) error {
	for end := s.Now + limit; ; {
		if err := s.pass(s.NodeTimeout); err != nil {
			return err
		}
		if err := check(); err == nil || s.Now >= end {
			s.violated(inv, err)
			return nil
		}
	}
}

// awaitService allows a new leader further time if nodes may be full. It fills none beyond its limit for a cut until it
// can tell that cut from a node's recent absence.
func (s *faultSim) awaitService(limit time.Duration) error {
	began, grace := s.Now, staleLinksFor*LinkTimeout(s.NodeTimeout)
	for s.Now < began+limit {
		if err := s.pass(s.NodeTimeout); err != nil || s.checkService() == nil {
			return err
		}
	}
	if s.memoryLimit > 0 && s.LeaderSince > began {
		return s.await(invStable, grace, s.checkService)
	}
	s.violated(invStable, s.checkService())
	return nil
}

// steadily returns a check that passes once check has passed for a period, with one map and one leader.
func (s *faultSim) steadily(period time.Duration, check func() error) func() error {
	m, term, since := s.Map, s.LeaderSince, s.Now
	return func() error {
		err := check()
		if err != nil || m != s.Map || term != s.LeaderSince {
			m, term, since = s.Map, s.LeaderSince, s.Now
		}
		if err == nil && s.Now-since < period {
			return fmt.Errorf("the map, the leader or the service changed at %v", since)
		}
		return err
	}
}

func (s *faultSim) do(command string, args []string) error {
	s.active = s.Now
	var d time.Duration
	if len(args) > 0 {
		d, _ = time.ParseDuration(args[len(args)-1])
	}
	switch command {
	case "cut", "distrust":
		l := simLink{drops: command == "cut", distrusts: command == "distrust"}
		s.impair(s.named(args[0]), s.named(args[1]), l)
		s.impair(s.named(args[1]), s.named(args[0]), l)
	case "drop", "refuse", "delay":
		s.impair(s.named(args[0]), s.named(args[1]), simLink{drops: command == "drop", refuses: command == "refuse", delay: d})
	case "unflag":
		s.Flags = nil
	case "heal":
		clear(s.network)
	case "idle", "write":
		s.idle = command == "idle"
	case "fsync":
		s.fsync = d
	case "join":
		if like := s.named(args[1]); len(like) > 0 {
			return s.join(id(args[0]), like[0])
		}
	case "move":
		for _, n := range s.named(args[0]) {
			if !n.runs {
				n.machine = args[1]
			}
		}
	case "timeout":
		for _, n := range s.named(args[0]) {
			n.flag = d
		}
	case "stored":
		s.violated(invConverges, s.checkStoredTimeouts(args[0]))
	case "apart":
		s.violated(invConverges, s.checkApart())
	case "rebalance":
		return s.rebalanceAll()
	case "mend":
		return s.mend()
	case "syncs":
		s.syncBlockedUntil = s.Now + d
	case "run":
		return s.pass(d)
	case "serves":
		return s.awaitService(d)
	case "stable": // for longer than a degraded node takes to return
		return s.await(invStable, 90*time.Second, s.steadily(20*time.Second, s.checkService))
	case "converges":
		return s.await(invConverges, 12*time.Minute, s.steadily(2*autoRebalanceDelay, s.checkConverged))
	case "exits":
		return s.awaitExits()
	case "degraded":
		if strconv.Itoa(s.degradations) != args[0] {
			s.violated(invStable, fmt.Errorf("nodes were degraded %d times", s.degradations))
		}
	case "replicated":
		s.violated(invConverges, s.checkSettled())
	case "dispensable":
		s.violated(invDisks, s.checkDisks())
	case "unmoved":
		s.violated(invConverges, s.checkUnmoved())
	case "intact":
		s.violated(invLastCopy, s.checkKept(s.membersOf))
	case "kept":
		nodes := s.sorted()
		s.violated(invLastCopy, s.checkKept(func(uint16) []*simNode { return nodes }))
	default:
		return s.doNodes(command, s.named(args[0]))
	}
	return nil
}

func (s *faultSim) doNodes(command string, nodes []*simNode) (err error) {
	for _, n := range nodes {
		switch command {
		case "upgrade":
			n.level = s.newest
			fallthrough
		case "start":
			if !n.runs && !n.retired {
				n.hungAt = 0
				n.inc = max(n.inc, uint64(s.Wall)<<RandomBits)
				if s.boot(n, s.NodeTimeout/2); s.leader == n {
					s.leader = nil
				}
			}
		case "hang", "resume":
			s.hang(n, command == "hang")
		case "undrain":
			err = errors.Join(err, s.commit(ring.SetDraining{ID: n.id}))
		case "retire":
			n.retired = true
		case "shrink":
			if !n.runs {
				n.limit /= 2
			}
		case "failover":
			err = errors.Join(err, s.failover(n))
		case "wipe":
			n.exists = false
		case "lead":
			s.campaign(n)
		case "shutdown":
			err = errors.Join(err, s.event("leave", n))
		default:
			err = errors.Join(err, s.event(command, n))
		}
	}
	if err == nil && command == "shutdown" {
		return s.awaitExits()
	}
	return err
}

func (s *faultSim) awaitExits() (err error) {
	for err == nil && slices.ContainsFunc(s.sorted(), func(n *simNode) bool { return n.on() && n.leaving }) {
		err = s.pass(simStep)
	}
	return err
}

// checkKept checks that no slot was emptied, and that one of its holders has every acknowledged write.
func (s *faultSim) checkKept(holders func(slot uint16) []*simNode) error {
	lost := 0
	for _, slot := range s.filled {
		if s.acked[slot] == 0 || !slices.ContainsFunc(holders(slot), func(n *simNode) bool { return s.complete(n, slot) }) {
			lost++
		}
	}
	if lost > 0 {
		return fmt.Errorf("%d of %d slots have lost their keys", lost, len(s.filled))
	}
	return nil
}

// checkUnmoved checks that the copies of each slot with keys are on the nodes that had them at the start.
func (s *faultSim) checkUnmoved() error {
	for _, slot := range s.filled {
		e := &s.Map.Slots[slot]
		if slices.ContainsFunc(append([]ring.Index{e.Primary}, e.Copies()...), func(i ring.Index) bool { return !simLists(&s.first.Slots[slot], i) }) {
			return fmt.Errorf("slot %d has moved: %s", slot, showSlot(s.Map, int(slot)))
		}
	}
	return nil
}
