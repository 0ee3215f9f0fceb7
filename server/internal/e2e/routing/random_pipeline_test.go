package routing

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

var randomFor = flag.Duration("random.for", 1500*time.Millisecond, "how long TestRandomPipelines runs")

// TestRandomPipelines sends random pipelines through all nodes while maps change and links break. Each client checks
// every reply against a model of its keys, which exposes lost, duplicated or reordered replies and writes.
func TestRandomPipelines(t *testing.T) {
	nodetest.Raced(t)
	seed := testenv.Seed(t)
	nodes := nodetest.Start(t, 3, 2)
	stop := make(chan struct{})
	var load sync.WaitGroup
	var clients []*randomClient
	for i := range 8 {
		m := &randomClient{
			t: t, id: i, rnd: rand.New(rand.NewPCG(seed, uint64(i))), c: nodes[i%3].Client(t), values: map[string]string{},
		}
		clients = append(clients, m)
		load.Go(func() {
			for !t.Failed() {
				select {
				case <-stop:
					return
				default:
					m.pipeline()
				}
			}
		})
	}
	rnd := rand.New(rand.NewPCG(seed, 1000))
	// Without replicas, deduplication records do not move with an emptied slot. So the runs that break links move only
	// slots that have never had keys.
	cuts := rnd.IntN(2) == 0
	for end := time.Now().Add(*randomFor); time.Now().Before(end) && !t.Failed(); {
		switch what := rnd.IntN(4); {
		case what == 0 || what == 2 && !cuts:
			nodetest.ChangeMap(nodes, func(*ring.Map) {}) // a new epoch alone makes all sessions drain
		case what == 1:
			moveEmptySlots(nodes, rnd, !cuts)
		case what == 2:
			nd := nodes[rnd.IntN(3)]
			l := nd.Loops[rnd.IntN(len(nd.Loops))]
			n := rnd.IntN(2)
			for _, other := range nodes {
				if other != nd { // stall the peers, so that requests are in flight when the link breaks
					for _, l := range other.Loops {
						l.Events.Post(func() { time.Sleep(4 * time.Millisecond) })
					}
				}
			}
			time.Sleep(2 * time.Millisecond)
			l.Events.Post(func() {
				for i := range l.Ownership.Map.Nodes {
					k := l.Proxy.At(ring.Index(i))
					if k == nil {
						continue
					}
					if n == 0 {
						k.Disconnect(proxy.ErrPeerDown)
						return
					}
					n--
				}
			})
		default:
			nd := nodes[rnd.IntN(3)]
			nd.SetLease(0)
			time.Sleep(time.Duration(rnd.IntN(5)) * time.Millisecond)
			nd.SetLease(1 << 62)
		}
		time.Sleep(time.Duration(rnd.IntN(10)) * time.Millisecond)
	}
	close(stop)
	load.Wait()
	for _, nd := range nodes {
		nodetest.WaitFor(t, "all that was held to be answered", func() bool {
			return nd.Count(stats.Holding) == 0 && nd.Count(stats.Parked) == 0 && nd.Count(stats.InFlight) == 0 && nd.Executor.Tasks.Running() == 0
		})
		for _, l := range nd.Loops {
			nodetest.OnLoop(t, l, func() {
				if h := l.Router.HoldStats(); h.Bytes != 0 || h.Slots != 0 {
					t.Errorf("left over: %+v", h)
				}
			})
		}
	}
	requests := 0
	for _, m := range clients {
		requests += m.seq
	}
	held := int64(0)
	for _, nd := range nodes {
		held += nd.Count(stats.Held)
	}
	t.Logf("%d requests, %d held", requests, held)
	if t.Failed() {
		t.Logf("failed with seed %d", seed)
	}
}

// moveEmptySlots starts random handoffs and completes the released ones. used includes slots that have had keys.
func moveEmptySlots(nodes []*nodetest.Node, rnd *rand.Rand, used bool) {
	from, step := rnd.IntN(ring.Slots), 1+rnd.IntN(50)
	m := nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for s := from; s < ring.Slots; s += step {
			m.Slots[s].Next = ring.Index((int(m.Slots[s].Primary) + 1 + rnd.IntN(2)) % 3)
		}
	})
	nodetest.ChangeMap(nodes, func(next *ring.Map) {
		for s := range next.Slots {
			e := &next.Slots[s]
			if e.Next == ring.None {
				continue
			}
			primary := nodes[e.Primary]
			primary.Mu.Lock()
			if primary.Released[uint16(s)] && (used || primary.Replicator.Blank(uint16(s))) {
				// as ring.SetSlots: the new primary was not in sync
				e.Primary, e.Epoch, e.Fresh = e.Next, m.Epoch+1, true
			}
			delete(primary.Released, uint16(s))
			primary.Mu.Unlock()
			e.Next = ring.None
		}
	})
}

// randomClient is a client with a model of its own keys.
type randomClient struct {
	t      *testing.T
	id     int
	rnd    *rand.Rand
	c      *nodetest.Client
	seq    int
	values map[string]string // expected value of each existing key
	gen    [40]int           // name suffix of each key
}

// expectation checks one reply. It returns "", or a description of the wanted reply.
type expectation func(reply string) string

func (m *randomClient) key() string {
	n := m.rnd.IntN(len(m.gen))
	return fmt.Sprintf("r%d:%d:%d", m.id, n, m.gen[n])
}

func bulk(v string, ok bool) string {
	if !ok {
		return "$-1|"
	}
	return fmt.Sprintf("$%d|%s|", len(v), v)
}

// pipeline sends some commands at once and checks their replies.
func (m *randomClient) pipeline() {
	var raw strings.Builder
	var wants []expectation
	var names []string
	for range 1 + m.rnd.IntN(60) {
		line, want := m.next()
		names = append(names, line)
		wants = append(wants, want)
		switch {
		case m.rnd.IntN(8) == 0:
			raw.WriteString(line + "\r\n")
		default:
			raw.WriteString(nodetest.Cmd(line))
		}
	}
	full := raw.String()
	for len(full) > 0 { // in pieces, so that requests are cut in two
		n := min(len(full), 1+m.rnd.IntN(2000))
		m.c.Send(full[:n])
		full = full[n:]
	}
	for i, want := range wants {
		got, err := m.c.TryReply()
		if err != nil {
			m.t.Errorf("client %d, %s: %v", m.id, names[i], err)
			return
		}
		if problem := want(got); problem != "" {
			m.t.Errorf("client %d, reply %d, %s: got %q, want %s", m.id, i, names[i], got, problem)
			return
		}
	}
}

// reads is like is, but also accepts ErrLostRead, which a later write on a broken link can cause.
func (m *randomClient) reads(want string) expectation {
	is := m.is(want)
	return func(got string) string {
		if got == "-"+request.ErrLostRead+"|" {
			return ""
		}
		return is(got)
	}
}

// is expects a reply.
func (m *randomClient) is(want string) expectation {
	return func(got string) string {
		if got != want {
			return fmt.Sprintf("%q", want)
		}
		return ""
	}
}

// next generates a command, applies it to the model, and returns it with its expected reply.
func (m *randomClient) next() (string, expectation) {
	m.seq++
	key := m.key()
	old, had := m.values[key]
	switch m.rnd.IntN(16) {
	case 0, 1, 2:
		v := fmt.Sprintf("v%d.%d", m.id, m.seq)
		m.values[key] = v
		return "SET " + key + " " + v, m.is("+OK|")
	case 3, 4, 5:
		return "GET " + key, m.reads(bulk(old, had))
	case 6:
		m.values[key] = old + "x"
		return "APPEND " + key + " x", m.is(fmt.Sprintf(":%d|", len(old)+1))
	case 7:
		other := m.key()
		_, hadOther := m.values[other]
		n := 0
		if had {
			n++
		}
		if hadOther && other != key {
			n++
		}
		delete(m.values, key)
		delete(m.values, other)
		return "DEL " + key + " " + other, m.is(fmt.Sprintf(":%d|", n))
	case 8:
		other, third := m.key(), m.key()
		v2, ok2 := m.values[other]
		v3, ok3 := m.values[third]
		return "MGET " + key + " " + other + " " + third,
			m.reads("*3|" + bulk(old, had) + bulk(v2, ok2) + bulk(v3, ok3))
	case 9:
		other := m.key()
		a, b := fmt.Sprintf("a%d", m.seq), fmt.Sprintf("b%d", m.seq)
		m.values[key] = a
		m.values[other] = b
		return "MSET " + key + " " + a + " " + other + " " + b, m.is("+OK|")
	case 10:
		msg := fmt.Sprintf("echo%d.%d", m.id, m.seq)
		return "ECHO " + msg, m.is(bulk(msg, true))
	case 11:
		name := fmt.Sprintf("NOSUCH%d", m.seq)
		return name, func(got string) string {
			if !strings.HasPrefix(got, "-ERR unknown command '"+name+"'") {
				return "an unknown command"
			}
			return ""
		}
	case 12:
		return "DBSIZE", func(got string) string {
			if got[0] != ':' {
				return "an integer"
			}
			return ""
		}
	case 13:
		n := len(m.values)
		return fmt.Sprintf("KEYS r%d:*", m.id), func(got string) string {
			if !strings.HasPrefix(got, fmt.Sprintf("*%d|", n)) {
				return fmt.Sprintf("%d keys", n)
			}
			return ""
		}
	case 14:
		other := m.key()
		return "LCS " + key + " " + other + " LEN", func(got string) string {
			if got[0] != ':' && got != "-"+request.ErrLostRead+"|" {
				return "an integer"
			}
			return ""
		}
	default:
		return "DEBUG SLEEP 0.001", m.is("+OK|")
	}
}
