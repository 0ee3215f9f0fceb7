package control

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// dnsTTL is how old a simulated DNS answer may be.
const dnsTTL = 30 * time.Second

// pod is a simulated node that runs the real formation rule, one probe at a time.
type pod struct {
	addr    string // "" until it has first started
	runs    bool
	side    int // of the network partition
	id      ring.NodeID
	cluster int // in its directory; 0 is none
	f       formation

	seeds   []seed // of the current round; nil between rounds
	todo    []string
	replies map[string]discoverReply
}

type formationSim struct {
	rng      *rand.Rand
	now      time.Duration
	pods     []*pod
	expect   int
	static   bool // --join lists fixed addresses; otherwise it is a name, and replaced pods get new addresses
	records  []dnsRecord
	addrs    int
	clusters int
	decide   func(*pod, time.Duration) bool
}

type dnsRecord struct {
	at    time.Duration
	addrs []string
}

func (s *formationSim) newAddr(p *pod) {
	s.addrs++
	p.addr = fmt.Sprintf("10.0.0.%d:7000", s.addrs)
	r := dnsRecord{at: s.now}
	for _, p := range s.pods {
		if p.addr != "" {
			r.addrs = append(r.addrs, p.addr)
		}
	}
	s.records = append(s.records, r)
}

// resolve answers from a cache of random age, so answers also go backwards.
func (s *formationSim) resolve() []seed {
	at := s.now
	if !s.static {
		at -= time.Duration(s.rng.Int64N(int64(dnsTTL)))
	}
	answer := seed{name: "cache:7000"}
	for _, r := range s.records {
		if r.at <= at {
			answer.addrs = r.addrs
		}
	}
	return []seed{answer}
}

func (s *formationSim) start(p *pod) {
	if p.id == "" {
		p.id = ring.NodeID(fmt.Sprintf("%040x", s.rng.Uint64()))
	}
	if p.addr == "" {
		s.newAddr(p)
	}
	p.runs, p.f, p.seeds = true, formation{self: p.id, expect: s.expect}, nil
}

func (s *formationSim) fault() {
	switch p := s.pods[s.rng.IntN(len(s.pods))]; s.rng.IntN(10) {
	case 0:
		p.runs = false
	case 1, 2: // some pods lose their directories at once
		for _, p := range s.pods {
			if p.addr != "" && s.rng.IntN(3) > 0 {
				if p.id, p.cluster = "", 0; !s.static {
					s.newAddr(p)
				}
				s.start(p)
			}
		}
	case 3, 4, 5:
		sides := 1 + s.rng.IntN(2)
		for _, p := range s.pods {
			p.side = s.rng.IntN(sides)
		}
	default:
		s.start(p)
	}
}

// step advances a random pod by one probe. It fails if a cluster is created while any directory belongs to another,
// reachable or not.
func (s *formationSim) step() error {
	s.now += 50 * time.Millisecond
	switch p := s.pods[s.rng.IntN(len(s.pods))]; {
	case !p.runs || p.cluster != 0:
	case p.seeds == nil:
		p.seeds, p.replies = s.resolve(), map[string]discoverReply{}
		p.todo = p.f.addrs(p.seeds, s.now)
		s.rng.Shuffle(len(p.todo), func(i, j int) { p.todo[i], p.todo[j] = p.todo[j], p.todo[i] })
	case len(p.todo) > 0:
		for _, o := range s.pods {
			if o.addr == p.todo[0] && o.runs && o.side == p.side {
				p.replies[o.addr] = discoverReply{ID: o.id, Member: o.cluster != 0, Found: o.f.found}
				if s.rng.IntN(2) == 0 { // a join fails if the cluster has no quorum
					p.cluster = o.cluster
				}
			}
		}
		p.todo = p.todo[1:]
	case !s.decide(p, s.now):
		p.seeds = nil
	case slices.ContainsFunc(s.pods, func(o *pod) bool { return o.cluster != 0 }):
		return fmt.Errorf("%v: %s creates a second cluster", s.now, p.addr)
	default:
		s.clusters++
		p.cluster = s.clusters
	}
	return nil
}

// runFormation runs one random schedule, and then checks that all pods end up in one cluster without further faults.
func runFormation(seed uint64, decide func(*pod, time.Duration) bool) error {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := &formationSim{rng: rng, expect: 2 + rng.IntN(4), static: rng.IntN(2) == 0, decide: decide}
	for range s.expect + rng.IntN(4) {
		if s.pods = append(s.pods, new(pod)); s.static {
			s.newAddr(s.pods[len(s.pods)-1])
		}
	}
	for range 40 {
		s.fault()
		for range rng.IntN(1 << rng.IntN(11)) {
			if err := s.step(); err != nil {
				return err
			}
		}
	}
	for _, p := range s.pods {
		if p.side = 0; !p.runs {
			s.start(p)
		}
	}
	for end := s.now + 5*time.Minute; slices.ContainsFunc(s.pods, func(p *pod) bool { return p.cluster == 0 }); {
		if err := s.step(); err != nil {
			return err
		}
		if s.now > end {
			return fmt.Errorf("%v: no cluster has formed", s.now)
		}
	}
	return nil
}

func TestFormationSchedules(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.Iterations(1000, 200)) {
		if err := runFormation(seed, func(p *pod, now time.Duration) bool { return p.f.endRound(p.seeds, p.replies, now) == nil }); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// TestFormationSchedulesCatchWeakRule checks the simulation itself, with a rule that ignores silent addresses.
func TestFormationSchedulesCatchWeakRule(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	for seed := range uint64(100) {
		if runFormation(seed, func(p *pod, now time.Duration) bool {
			p.f.answered = nil
			return p.f.endRound(nil, p.replies, now) == nil
		}) != nil {
			return
		}
	}
	t.Error("no schedule has created two clusters")
}

func TestSeedWithBothAddressFamilies(t *testing.T) {
	replies := map[string]discoverReply{"127.0.0.1:7000": {}}
	if err := (seed{"localhost:7000", []string{"[::1]:7000", "127.0.0.1:7000"}}).checkAnswered(replies); err != nil {
		t.Error(err)
	}
	if (seed{"cache:7000", []string{"[::1]:7000", "[::2]:7000", "127.0.0.1:7000"}}).checkAnswered(replies) == nil {
		t.Error("a host that has only an IPv6 address is ignored")
	}
}
