package clustertest

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// beforeUsers is the last commit without users and TLS.
const beforeUsers = "9eb172b2"

// BenchmarkSecurity prints what TLS and users cost. It takes about three and a half minutes, or seconds with -short,
// and needs a quiet machine and a valkey-server with TLS:
//
//	go test -run '^$' -bench Security -benchtime 1x ./internal/test/clustertest
//
// Servers take turns in short rounds, so that they see the same machine noise. A trial reduces its rounds to the median
// ratio. Each trial has new processes, because memory layout makes a process consistently faster or slower. Results are
// geometric means over the trials, with 95% confidence intervals.
func BenchmarkSecurity(b *testing.B) {
	b.Run("TLS", benchmarkTLSAgainstValkey)
	b.Run("Handshakes", benchmarkHandshakeLoad)
	b.Run("Users", benchmarkUsers)
}

// runTrials calls trial at least twice, and until the budget is spent.
func runTrials(budget time.Duration, trial func()) {
	for n, began := 0, time.Now(); n < 2 || !testing.Short() && time.Since(began) < budget; n++ {
		trial()
	}
}

func benchmarkTLSAgainstValkey(b *testing.B) {
	valkey := testenv.Tool(b, string(testenv.Valkey9))
	Binary(b)
	results := newCostTable("Valkey, TLS", "ringcache, TLS")
	runTrials(35*time.Second, func() {
		theirs, flags := newTLSTarget(b)
		cmd := testenv.Command(valkey, append(flags, "--port", "0", "--bind", "127.0.0.1", "--save", "", "--dir", b.TempDir())...)
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		defer func() { cmd.Process.Kill(); cmd.Wait() }()
		c, ours := startWithTLSPort(b, 1, "--threads", "1") // as many as Valkey has
		defer c.Nodes[0].Kill()
		results.trial(12, 50*time.Millisecond, newCostClient(b, cmd.Process.Pid, theirs.dial, ""), newCostClient(b, c.Nodes[0].PID(), ours.dial, ""))
	})
	results.print("target: throughput ratio of 1 or more")
}

func benchmarkHandshakeLoad(b *testing.B) {
	c, target := startWithTLSPort(b, 3, "--node-timeout", FailoverTimeout)
	client := newCostClient(b, c.Nodes[0].PID(), target.dial, "")
	defer client.close()
	var quiet, ratios, rates []float64
	runTrials(25*time.Second, func() {
		client.round(1, time.Second/4) // the node closes the previous trial's connections
		before := client.round(1, time.Second).opsPerSecond
		load := startHandshakeLoad(b, target, stalledHandshakes)
		defer load.stop()
		began := time.Now()
		quiet, ratios = append(quiet, before), append(ratios, client.round(1, 2*time.Second).opsPerSecond/before)
		rates = append(rates, float64(load.completed.Load())/time.Since(began).Seconds())
	})
	expectNoFailover(b, c)
	fmt.Printf("\n%d stalled and %.0f handshakes/s, %d trials; target: 0.5 or more\n", stalledHandshakes, medianCost(rates), len(ratios))
	fmt.Printf("established clients keep %s of %.0f ops/s\n", ratioInterval(ratios), medianCost(quiet))
}

func benchmarkUsers(b *testing.B) {
	baseline := buildRelease(b, beforeUsers)
	Binary(b)
	// Only the last pattern matches.
	tenPatterns := "~cart:* ~feed:* ~job:* ~lock:* ~order:* ~page:* ~rate:* ~session:* ~user:* ~key:*"
	results := newCostTable("baseline "+beforeUsers, "unrestricted user", "ten key patterns")
	runTrials(130*time.Second, func() {
		// Each has its own process, so that all have equally many connections and equally cold caches.
		old, all, ten := NewNode(b, "--threads", "1"), NewNode(b, "--threads", "1"), NewNode(b, "--threads", "1")
		old.program = baseline
		for _, n := range []*Node{old, all, ten} {
			n.Start()
			defer n.Kill()
		}
		connect := func(n *Node, user, keys string) *costClient {
			(&Cluster{t: b, Nodes: []*Node{n}}).WaitReady()
			dial := func() (net.Conn, error) { return net.Dial("tcp", n.Addr()) }
			if user == "" {
				return newCostClient(b, n.PID(), dial, "")
			}
			if err := n.Client().ACLSetUser(b.Context(), user, strings.Fields("on >secret +@all &* "+keys)...).Err(); err != nil {
				b.Fatal(err)
			}
			return newCostClient(b, n.PID(), dial, "AUTH "+user+" secret\r\n")
		}
		results.trial(18, 12*time.Millisecond, connect(old, "", ""), connect(all, "all", "~*"), connect(ten, "ten", tenPatterns))
	})
	results.print("targets: CPU ratio below 1.01 if unrestricted, below 1.10 with patterns")
}

// costClient drives 50 connections from one goroutine. Half send GET and half SET, with values of 32 bytes. Requests
// and replies are precomputed, so that the client needs less CPU time than the server.
type costClient struct {
	b     *testing.B
	pid   int
	conns []net.Conn
}

func newCostClient(b *testing.B, pid int, dial func() (net.Conn, error), login string) *costClient {
	c := &costClient{b: b, pid: pid, conns: make([]net.Conn, 50)}
	for i := range c.conns {
		var err error
		poll(replyTimeout, func() bool { c.conns[i], err = dial(); return err == nil })
		c.check(err)
		if login != "" {
			c.check(expectExchange(c.conns[i], login, "+OK\r\n"))
		}
		requests, replies := costPipeline(i, 16, true)
		c.check(expectExchange(c.conns[i], string(requests), string(replies)))
	}
	return c
}

func costPipeline(conn, depth int, set bool) (requests, replies []byte) {
	value := "$32\r\n" + strings.Repeat("v", 32) + "\r\n"
	for i := range depth {
		key := fmt.Sprintf("$10\r\nkey:%03d%03d\r\n", conn, i)
		request, reply := "*2\r\n$3\r\nGET\r\n"+key, value
		if set {
			request, reply = "*3\r\n$3\r\nSET\r\n"+key+value, "+OK\r\n"
		}
		requests, replies = append(requests, request...), append(replies, reply...)
	}
	return requests, replies
}

func (c *costClient) check(err error) {
	if err != nil {
		c.b.Fatal(err)
	}
}

func (c *costClient) close() {
	for _, nc := range c.conns {
		nc.Close()
	}
}

// serverCPU returns the server's CPU time in nanoseconds. The kernel's figure lags for a running thread, so it first
// lets the server go to sleep.
func (c *costClient) serverCPU() float64 {
	ts := unix.NsecToTimespec(int64(200 * time.Microsecond))
	unix.Nanosleep(&ts, nil)
	c.check(unix.ClockGettime(int32(^c.pid<<3|2), &ts)) // the clock that clock_getcpuclockid(3) returns
	return float64(ts.Nano())
}

// roundCost is the result of one round.
type roundCost struct{ opsPerSecond, cpuNanos float64 }

// round keeps one pipeline in flight on each connection for about d.
func (c *costClient) round(depth int, d time.Duration) roundCost {
	requests, replies, buf := make([][]byte, len(c.conns)), make([][]byte, len(c.conns)), make([]byte, 4<<10)
	for i, nc := range c.conns {
		requests[i], replies[i] = costPipeline(i, depth, i%2 == 0)
		nc.SetDeadline(time.Now().Add(replyTimeout))
	}
	cpu, began, ops := c.serverCPU(), time.Now(), 0.0
	for first, last := true, false; !last; first = false {
		last = !first && time.Since(began) > d
		for i, nc := range c.conns {
			if got := buf[:len(replies[i])]; !first {
				if _, err := io.ReadFull(nc, got); err != nil || !bytes.Equal(got, replies[i]) {
					c.b.Fatalf("got %q, %v", got, err)
				}
				ops += float64(depth)
			}
			if !last {
				_, err := nc.Write(requests[i])
				c.check(err)
			}
		}
	}
	return roundCost{ops / time.Since(began).Seconds(), (c.serverCPU() - cpu) / ops}
}

// costTable compares servers with the first one, at pipeline depths 1 and 16.
type costTable struct {
	names []string
	rows  map[int][]costSeries // by depth and server; one value per trial
}

type costSeries struct{ ops, opsRatio, cpu, cpuRatio []float64 }

func (s *costSeries) add(ops, opsRatio, cpu, cpuRatio float64) {
	s.ops, s.opsRatio = append(s.ops, ops), append(s.opsRatio, opsRatio)
	s.cpu, s.cpuRatio = append(s.cpu, cpu), append(s.cpuRatio, cpuRatio)
}

func newCostTable(names ...string) *costTable {
	return &costTable{names, map[int][]costSeries{1: make([]costSeries, len(names)), 16: make([]costSeries, len(names))}}
}

// trial gives each client the same number of rounds, in rotating order, and closes the clients.
func (t *costTable) trial(rounds int, d time.Duration, clients ...*costClient) {
	for depth, rows := range t.rows {
		series, costs := make([]costSeries, len(clients)), make([]roundCost, len(clients))
		for round := range rounds {
			for turn := range clients {
				i := (round + turn) % len(clients)
				clients[i].round(depth, 0) // warms the CPU caches
				costs[i] = clients[i].round(depth, d)
			}
			for i, c := range costs {
				series[i].add(c.opsPerSecond, c.opsPerSecond/costs[0].opsPerSecond, c.cpuNanos, c.cpuNanos/costs[0].cpuNanos)
			}
		}
		for i, s := range series {
			rows[i].add(medianCost(s.ops), medianCost(s.opsRatio), medianCost(s.cpu), medianCost(s.cpuRatio))
		}
	}
	for _, c := range clients {
		c.close()
	}
}

func (t *costTable) print(target string) {
	fmt.Printf("\n%d trials; %s\n", len(t.rows[1][0].ops), target)
	fmt.Printf("pipeline  %-18s %8s  %-22s  %s  %s\n", "server", "ops/s", "throughput ratio", "CPU ns/op", "CPU ratio")
	for _, depth := range []int{1, 16} {
		for i, s := range t.rows[depth] {
			fmt.Printf("%8d  %-18s %8.0f  %-22s  %9.0f  %s\n", depth, t.names[i], medianCost(s.ops), ratioInterval(s.opsRatio), medianCost(s.cpu), ratioInterval(s.cpuRatio))
		}
	}
}

func medianCost(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return math.Sqrt(sorted[len(sorted)/2] * sorted[(len(sorted)-1)/2])
}

// ratioInterval formats the geometric mean of two or more ratios, and its 95% confidence interval.
func ratioInterval(ratios []float64) string {
	n, mean, variance := float64(len(ratios)), 0.0, 0.0
	for _, r := range ratios {
		mean += math.Log(r) / n
	}
	for _, r := range ratios {
		variance += (math.Log(r) - mean) * (math.Log(r) - mean) / (n - 1)
	}
	df := n - 1
	student := 1.96 + (2.37+(2.82+5.56/df)/df)/df // approximates the 97.5% quantile of Student's t
	margin := student * math.Sqrt(variance/n)
	return fmt.Sprintf("%.3f (%.3f to %.3f)", math.Exp(mean), math.Exp(mean-margin), math.Exp(mean+margin))
}
