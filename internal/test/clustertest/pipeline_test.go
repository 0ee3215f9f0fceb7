package clustertest

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	pipelineClients    = 7 // each has two private databases, and shares database 0
	stickyClients      = 2 // clients that keep using a faulty node
	maxPipelineDepth   = 80
	pipelineKeys       = 8                // keys per client and type
	pipelineLargeValue = 20_000           // size of the occasional large value
	unsettledFor       = 80 * time.Second // how long a command may still run after its connection is lost; exceeds hold
)

// TestPipelines checks random pipelines against a model, during faults, drains and rebalances. They mix local,
// forwarded, split, blocking, cluster-wide and connection commands, and clients half-close at random points.
// RINGCACHE_FAULTS_FOR extends the run, and RINGCACHE_SEED repeats its choices.
func TestPipelines(t *testing.T) {
	if os.Getenv("RINGCACHE_FAULTS_FOR") == "" {
		longRunOnly(t, "what it finds takes minutes")
	}
	seed := testenv.Seed(t)
	f := newHarness(t, seed)
	f.c = Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	test := &pipelineTest{t: t, f: f, faultGen: map[*Node]int{}, stop: make(chan struct{})}
	for id := range pipelineClients {
		test.running.Go(func() { test.client(id, rand.New(rand.NewPCG(seed, uint64(id)))) })
	}
	rng := rand.New(rand.NewPCG(seed, pipelineClients))
	for end := time.Now().Add(scheduleDuration(t)); time.Now().Before(end) && !t.Failed(); {
		test.injectFault(rng)
	}
	close(test.stop)
	test.running.Wait()
	t.Logf("seed %d: %d pipelines, %d replies, %d pipelines interrupted by faults, %d reads that came too late", seed, test.pipelines, test.replies,
		test.broken, test.lateReads)
	if test.replies == 0 {
		t.Error("no reply has come")
	}
}

// pipelineTest is the state shared by the clients and the fault injector.
type pipelineTest struct {
	t       *testing.T
	f       *faultHarness
	stop    chan struct{}
	running sync.WaitGroup

	mu                                    sync.Mutex
	faultGen                              map[*Node]int // per node; incremented when a fault begins or ends
	avoid                                 *Node         // current victim, used only by sticky clients
	transitions                           int           // incremented when any fault begins or ends
	pipelines, replies, broken, lateReads int
}

// injectFault applies a random fault, and waits for the cluster to recover.
func (p *pipelineTest) injectFault(rng *rand.Rand) {
	f := p.f
	n := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
	other := f.others(n)[0]
	orderly := func(args ...string) {
		f.logf("%s", strings.Join(args, " "))
		Eventually(p.t, readyTimeout, strings.Join(args, " "), func() bool {
			out, err := cachectl(p.t, other, args...)
			if err != nil {
				f.logf("%v: %s", err, out)
			}
			return err == nil
		})
	}
	switch at := rng.IntN(8); at {
	case 0, 1, 2, 3, 4:
		what := []*fault{&kill, &stop, &restart, &kill, &stop}[at]
		p.setVictim(n)
		f.logf("%s of %s", what.name, n.Addr())
		what.begin(f, n)
		time.Sleep(randomDuration(rng)) // duration of the fault
		what.end(f, n)
		f.logf("fault ended")
		f.c.WaitHealthy()
		p.setVictim(nil)
	case 5:
		orderly("drain", n.Addr())
		orderly("drain", "--undo", n.Addr())
	case 6:
		orderly("rebalance", "--wait")
	default:
		f.logf("handover of %s", n.Addr())
		handover.begin(f, n)
	}
	f.c.WaitHealthy()
	f.logf("healthy")
}

// setVictim records the start of a fault on n, or its end if n is nil.
func (p *pipelineTest) setVictim(n *Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n == nil {
		n = p.avoid
		p.avoid = nil
	} else {
		p.avoid = n
	}
	p.faultGen[n]++
	p.transitions++
}

type pipelineClient struct {
	*pipelineTest
	id               int
	rng              *rand.Rand
	node             *Node
	faultGen         int // the node's faultGen at connect time
	w                *loadConn
	model            *clientModel
	startTransitions int // value of transitions when the pipeline began

	generation int       // part of each key; incremented to abandon keys whose state is unknown
	settled    time.Time // when the private databases are safe to use again
	own        bool      // the private databases are in use
	log        []string
}

// sentCommand is a command with its expected reply and the model state before it.
type sentCommand struct {
	args   []string
	want   expected
	before *clientModel
}

func (p *pipelineTest) client(id int, rng *rand.Rand) {
	c := &pipelineClient{pipelineTest: p, id: id, rng: rng, model: newClientModel()}
	for {
		select {
		case <-p.stop:
			if c.w != nil {
				c.w.close()
			}
			return
		default:
		}
		if p.t.Failed() || !c.connected() {
			time.Sleep(loadRetryAfter) // the node is down, or the test is ending
			continue
		}
		c.pipeline()
	}
}

// connected reconnects if necessary, and reports whether the client has a usable connection.
func (c *pipelineClient) connected() bool {
	c.mu.Lock()
	avoid := c.avoid
	c.mu.Unlock()
	if c.w != nil && (c.id < stickyClients || c.node != avoid) && c.rng.IntN(10) > 0 {
		return true
	}
	c.disconnect()
	c.node = c.f.c.Nodes[c.rng.IntN(len(c.f.c.Nodes))]
	if c.id >= stickyClients && c.node == avoid {
		return false
	}
	c.mu.Lock()
	c.faultGen = c.pipelineTest.faultGen[c.node]
	c.mu.Unlock()
	w, err := dialLoadConn(c.node.Addr(), replyTimeout)
	if err != nil {
		if !c.excused() {
			c.t.Errorf("client %d: %v", c.id, err)
		}
		return false
	}
	c.w, c.model = w, c.model.fresh()
	return true
}

// faultFree reports whether all nodes have been healthy since the pipeline began.
func (c *pipelineClient) faultFree() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.transitions == c.startTransitions && c.avoid == nil
}

func (c *pipelineClient) disconnect() {
	if c.w != nil {
		c.w.close()
		c.w = nil
	}
}

// excused reports whether the client's node has had a fault during this connection.
func (c *pipelineClient) excused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pipelineTest.faultGen[c.node] != c.faultGen || c.avoid == c.node
}

// resetModel switches to new keys after an unknown outcome.
func (c *pipelineClient) resetModel() {
	c.disconnect()
	c.generation++
	c.model, c.own = newClientModel(), false
	c.settled = time.Now().Add(unsettledFor)
}

// pipeline sends commands and checks their replies.
func (c *pipelineClient) pipeline() {
	half := c.rng.IntN(3) == 0
	c.mu.Lock()
	c.startTransitions = c.transitions
	c.mu.Unlock()
	sent, raw := c.compose(half)
	c.log = append(c.log[max(0, len(c.log)-3):], c.show(sent, half))
	c.w.nc.SetDeadline(time.Now().Add(replyTimeout))
	conn := c.w
	written := make(chan struct{})
	go func() { // write concurrently, or large replies could cause a deadlock
		defer close(written)
		for len(raw) > 0 {
			n := max(1, len(raw)/(1+len(raw)%3)) // in pieces
			if _, err := conn.nc.Write(raw[:n]); err != nil {
				return
			}
			raw = raw[n:]
		}
		if half {
			conn.nc.(*net.TCPConn).CloseWrite()
		}
	}()
	ended := c.check(sent, half)
	if ended {
		c.disconnect()
	}
	<-written
	c.mu.Lock()
	c.pipelines++
	c.mu.Unlock()
}

// check reads the replies. It reports whether the connection has ended.
func (c *pipelineClient) check(list []sentCommand, half bool) (ended bool) {
	sure := true    // all earlier commands have certainly run
	replied := true // the previous command got a reply
	for _, s := range list {
		if s.want.none {
			sure, replied = sure && !cancelable(s.args), false
			continue
		}
		raw, err := oracle.ReadReply(c.w.r, nil)
		if err != nil {
			return c.handleClose(s, half, sure, err)
		}
		sure, replied = true, true
		c.mu.Lock()
		c.replies++
		c.mu.Unlock()
		if s.want.fits != nil && s.want.fits(string(raw)) || s.want.fits == nil && string(raw) == s.want.raw {
			continue
		}
		switch {
		case strings.HasPrefix(string(raw), "-ERR the node that owns this key failed before it answered, and a later write"):
			c.mu.Lock()
			c.lateReads++
			c.mu.Unlock()
			continue
		case raw[0] == '-' && c.excused():
			c.t.Logf("client %d of %s, which has a fault: %q to %.200q", c.id, c.node.Addr(), raw, s.args)
			c.resetModel()
			return true
		}
		c.fail(fmt.Sprintf("%.200q was answered %.300q, want %.300q", s.args, raw, s.want.raw))
		return true
	}
	if !half && !c.model.quit {
		return false
	}
	// Data after QUIT may reach a closed socket and cause a reset.
	if rest, err := io.ReadAll(c.w.r); (err != nil && !c.model.quit || len(rest) > 0) && !c.excused() {
		c.fail(fmt.Sprintf("after the last reply came %.300q, %v", rest, err))
	} else if err != nil || half && !sure || !replied && c.excused() {
		c.resetModel() // a dying node also closes the connection, and may have skipped commands without replies
	}
	return true
}

// handleClose handles a connection that ended before the reply to s.
func (c *pipelineClient) handleClose(s sentCommand, half, sure bool, err error) bool {
	switch {
	case c.excused(), half && errors.Is(err, io.EOF) && !sure:
		c.mu.Lock()
		c.broken++
		c.mu.Unlock()
		c.resetModel()
	case half && errors.Is(err, io.EOF) && cancelable(s.args) && c.faultFree():
		c.model = s.before // s was canceled, and no later command ran
	case half && errors.Is(err, io.EOF) && cancelable(s.args):
		c.resetModel() // the failed node may have run s
	default:
		c.fail(fmt.Sprintf("the connection ended before the reply to %.200q: %v", s.args, err))
	}
	return true
}

func (c *pipelineClient) show(list []sentCommand, half bool) string {
	b := fmt.Appendf(nil, "%s to %s, half-closed: %v", time.Now().Format("15:04:05.000"), c.node.Addr(), half)
	for _, s := range list {
		b = append(b, " |"...)
		for _, a := range s.args {
			b = fmt.Appendf(b, " %.14s", a)
		}
	}
	return string(b)
}

func (c *pipelineClient) fail(what string) {
	c.t.Errorf("%s client %d of %s: %s\n%s", time.Now().Format("15:04:05.000"), c.id, c.node.Addr(), what, strings.Join(c.log, "\n"))
}

// cancelable reports whether a half-close cancels the command if it cannot run immediately.
func cancelable(args []string) bool {
	switch args[0] {
	case "GETDEL", "LPOP", "RPOP", "BLPOP", "BLMOVE", "LMOVE":
		return true
	}
	return false
}

// compose generates a pipeline and applies it to the model.
func (c *pipelineClient) compose(half bool) (list []sentCommand, raw []byte) {
	m := c.model
	say := func(args ...string) {
		s := sentCommand{args: args, before: m.snapshot()}
		s.want = m.apply(args)
		list = append(list, s)
		if args[len(args)-1] == "-" {
			args = args[:len(args)-1]
		}
		raw = appendCommand(raw, args)
	}
	a, b := strconv.Itoa(1+2*c.id), strconv.Itoa(2+2*c.id)
	if !c.own && time.Now().After(c.settled) {
		c.own = true
		for _, db := range []string{a, b, "0"} {
			say("SELECT", db)
			if db != "0" {
				say("FLUSHDB")
			}
		}
	}
	for range 1 + c.rng.IntN(maxPipelineDepth) {
		say(c.choose(m, a, b)...)
		if m.quit {
			raw = appendCommand(raw, []string{"MSET", c.key("s"), "behind QUIT", c.key("s"), "behind QUIT"})
			return list, raw
		}
	}
	if half {
		part := appendCommand(nil, []string{"SET", c.key("s"), "partial"})
		return list, append(raw, part[:c.rng.IntN(len(part))]...)
	}
	if m.off || m.skip {
		say("CLIENT", "REPLY", "ON")
	}
	say("PING", fmt.Sprintf("end of %d", c.rng.Uint64()))
	return list, raw
}

func appendCommand(raw []byte, args []string) []byte { return append(raw, bulks(args)...) }

// key returns one of the client's keys. Its lists share a hash tag.
func (c *pipelineClient) key(kind string) string {
	n := c.rng.IntN(pipelineKeys)
	if kind == "l" {
		return fmt.Sprintf("{%d.%d}l%d", c.id, c.generation, n/2)
	}
	return fmt.Sprintf("%d.%d:%s%d", c.id, c.generation, kind, n)
}

func (c *pipelineClient) choose(m *clientModel, a, b string) []string {
	rng := c.rng
	value := strconv.FormatUint(rng.Uint64(), 36)
	if rng.IntN(100) == 0 {
		value = strings.Repeat(value, pipelineLargeValue/len(value))
	}
	s, l := c.key("s"), c.key("l")
	if rng.IntN(30) == 0 {
		l = s
	}
	switch rng.IntN(48) {
	case 0, 1, 2, 3, 4, 5:
		return []string{"SET", s, value}
	case 6, 7, 8, 9, 10, 11:
		return []string{"GET", s}
	case 12, 13:
		return []string{"MSET", s, value, c.key("s"), "2" + value, c.key("s"), "3" + value}
	case 14, 15, 16:
		return []string{"MGET", s, c.key("s"), c.key("s"), l}
	case 17:
		return []string{"DEL", s, c.key("s"), l}
	case 18:
		return []string{"EXISTS", s, c.key("s"), l}
	case 19:
		return []string{"APPEND", s, value[:min(len(value), 9)]}
	case 20:
		return []string{"GETDEL", s}
	case 21, 22, 23:
		return []string{[]string{"RPUSH", "LPUSH"}[rng.IntN(2)], l, value, "2" + value}
	case 24, 25:
		return []string{[]string{"LPOP", "RPOP"}[rng.IntN(2)], l}
	case 26:
		return []string{"LRANGE", l, "0", "-1"}
	case 27, 28:
		return []string{"BLPOP", l, "0.01"}
	case 29:
		return []string{"LMOVE", c.key("l"), c.key("l"), "LEFT", "RIGHT"}
	case 30:
		return []string{"BLMOVE", c.key("l"), c.key("l"), "LEFT", "RIGHT", "0.01"}
	case 31, 32:
		if c.own {
			return []string{"SELECT", []string{a, b}[rng.IntN(2)]}
		}
		return []string{"SELECT", "16"}
	case 33:
		return []string{"HELLO", []string{"2", "3", "3", "9"}[rng.IntN(4)]}
	case 34:
		if rng.IntN(3) == 0 {
			return []string{"RESET"}
		}
		return []string{"CLIENT", "REPLY", "ON"}
	case 35:
		return []string{"CLIENT", "REPLY", []string{"SKIP", "SKIP", "OFF"}[rng.IntN(3)]}
	case 36:
		return []string{"CLIENT", "SETNAME", value[:5]}
	case 37:
		return []string{"CLIENT", "GETNAME", "-"}
	case 38:
		if rng.IntN(20) == 0 {
			return []string{"QUIT"}
		}
		return []string{"NOSUCH", value}
	case 39:
		return []string{"WAIT", "0", "0"}
	case 40, 41:
		return []string{"KEYS", fmt.Sprintf("%d.%d:*", c.id, c.generation)}
	case 42, 43:
		if m.db != 0 {
			return [][]string{{"DBSIZE"}, {"DBSIZE"}, {"FLUSHDB"}, {"SWAPDB", a, b}}[rng.IntN(4)]
		}
	}
	return []string{"PING", value}
}
