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

	"github.com/ringcache/ringcache/internal/oracle"
	"github.com/ringcache/ringcache/internal/testenv"
)

// Sizes of the random pipelines.
const (
	talkers      = 7                // clients; each has two databases of its own besides the first, which all share
	boldTalkers  = 2                // of them: these stay with nodes that get into trouble
	talkDeepest  = 80               // commands of a pipeline
	talkKeys     = 8                // of a client and a type
	talkLong     = 20_000           // bytes of some values
	unsettledFor = 80 * time.Second // how long a command may go on for a client that has lost its connection; longer than hold
)

// TestPipelines makes clients send random pipelines through all nodes. They mix commands that are local, remote, split,
// blocking, cluster-wide, and about the connection itself, and clients close their sending side at random places.
// Meanwhile nodes are killed, stopped, restarted and drained, and slots move. Each reply must be right.
// RINGCACHE_FAULTS_FOR makes it go on for longer, and RINGCACHE_SEED repeats the choices of a run.
func TestPipelines(t *testing.T) {
	plainly(t)
	if os.Getenv("RINGCACHE_FAULTS_FOR") == "" {
		atLength(t, "what it finds takes minutes")
	}
	seed := testenv.Seed(t)
	f := newFaulty(t, seed)
	f.c = Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	talk := &talk{t: t, f: f, ill: map[*Node]int{}, stop: make(chan struct{})}
	for id := range talkers {
		talk.running.Go(func() { talk.client(id, rand.New(rand.NewPCG(seed, uint64(id)))) })
	}
	rng := rand.New(rand.NewPCG(seed, talkers))
	for end := time.Now().Add(scheduleLasts(t)); time.Now().Before(end) && !t.Failed(); {
		talk.trouble(rng)
	}
	close(talk.stop)
	talk.running.Wait()
	t.Logf("seed %d: %d pipelines, %d replies, %d pipelines broken off by nodes in trouble, %d reads that came too late", seed, talk.pipelines, talk.replies,
		talk.broken, talk.lateReads)
	if talk.replies == 0 {
		t.Error("no reply has come")
	}
}

// talk is what clients and the troubles of nodes share.
type talk struct {
	t       *testing.T
	f       *faulty
	stop    chan struct{}
	running sync.WaitGroup

	mu                                    sync.Mutex
	ill                                   map[*Node]int // how often each has been in trouble
	avoid                                 *Node         // which only bold clients use
	turns                                 int           // grows when a node gets into trouble, and when it is well again
	pipelines, replies, broken, lateReads int
}

// trouble has a node get into trouble, and waits until the cluster is whole.
func (k *talk) trouble(rng *rand.Rand) {
	f := k.f
	n := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
	other := f.others(n)[0]
	orderly := func(args ...string) {
		f.note("%s", strings.Join(args, " "))
		Eventually(k.t, readyTimeout, strings.Join(args, " "), func() bool {
			out, err := cachectl(k.t, other, args...)
			if err != nil {
				f.note("%v: %s", err, out)
			}
			return err == nil
		})
	}
	switch at := rng.IntN(8); at {
	case 0, 1, 2, 3, 4:
		what := []*fault{&kill, &stop, &restart, &kill, &stop}[at]
		k.count(n)
		f.note("%s of %s", what.name, n.Addr())
		what.begin(f, n)
		time.Sleep(randomLasting(rng)) // the trouble itself
		what.end(f, n)
		f.note("its end")
		f.c.WaitWhole()
		k.count(nil)
	case 5:
		orderly("drain", n.Addr())
		orderly("drain", "--undo", n.Addr())
	case 6:
		orderly("rebalance", "--wait")
	default:
		f.note("handover of %s", n.Addr())
		handover.begin(f, n)
	}
	f.c.WaitWhole()
	f.note("whole")
}

// count notes that a node gets into trouble, or that the last one is well again.
func (k *talk) count(n *Node) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if n == nil {
		n = k.avoid
		k.avoid = nil
	} else {
		k.avoid = n
	}
	k.ill[n]++
	k.turns++
}

// talker is one client.
type talker struct {
	*talk
	id   int
	rng  *rand.Rand
	node *Node
	ill  int // of node, when the connection was made
	w    *wire
	mind *mind
	turn int // talk.turns when the pipeline began

	life    int       // keys of another life are not looked at again: what became of them is not known
	settled time.Time // when its own databases may be used again
	own     bool      // they are
	log     []string
}

// said is a command, and what is known of its reply.
type said struct {
	args   []string
	want   expected
	before *mind
}

func (k *talk) client(id int, rng *rand.Rand) {
	c := &talker{talk: k, id: id, rng: rng, mind: newMind()}
	for {
		select {
		case <-k.stop:
			if c.w != nil {
				c.w.close()
			}
			return
		default:
		}
		if k.t.Failed() || !c.connected() {
			time.Sleep(loadRetryAfter) // the node is not there, or the test is about to end
			continue
		}
		c.pipeline()
	}
}

// connected reports whether the client has a connection to a node that it may use.
func (c *talker) connected() bool {
	c.mu.Lock()
	avoid := c.avoid
	c.mu.Unlock()
	if c.w != nil && (c.id < boldTalkers || c.node != avoid) && c.rng.IntN(10) > 0 {
		return true
	}
	c.hangUp()
	c.node = c.f.c.Nodes[c.rng.IntN(len(c.f.c.Nodes))]
	if c.id >= boldTalkers && c.node == avoid {
		return false
	}
	c.mu.Lock()
	c.ill = c.talk.ill[c.node]
	c.mu.Unlock()
	w, err := dialWire(c.node.Addr(), replyTimeout)
	if err != nil {
		if !c.excused() {
			c.t.Errorf("client %d: %v", c.id, err)
		}
		return false
	}
	c.w, c.mind = w, c.mind.fresh()
	return true
}

// calm reports whether all nodes have been well since the pipeline began.
func (c *talker) calm() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.turns == c.turn && c.avoid == nil
}

func (c *talker) hangUp() {
	if c.w != nil {
		c.w.close()
		c.w = nil
	}
}

// excused reports whether the node has been in trouble since the connection was made, or is.
func (c *talker) excused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.talk.ill[c.node] != c.ill || c.avoid == c.node
}

// forget begins a new life: a node has left the client without a word.
func (c *talker) forget() {
	c.hangUp()
	c.life++
	c.mind, c.own = newMind(), false
	c.settled = time.Now().Add(unsettledFor)
}

// pipeline sends commands and checks their replies.
func (c *talker) pipeline() {
	half := c.rng.IntN(3) == 0
	c.mu.Lock()
	c.turn = c.turns
	c.mu.Unlock()
	said, raw := c.compose(half)
	c.log = append(c.log[max(0, len(c.log)-3):], c.show(said, half))
	c.w.nc.SetDeadline(time.Now().Add(replyTimeout))
	conn := c.w
	written := make(chan struct{})
	go func() { // large replies may have to be read before all is sent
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
	ended := c.check(said, half)
	if ended {
		c.hangUp()
	}
	<-written
	c.mu.Lock()
	c.pipelines++
	c.mu.Unlock()
}

// check reads the replies. It reports whether the connection has ended.
func (c *talker) check(list []said, half bool) (ended bool) {
	sure := true  // every command before this one has been run
	heard := true // the command before this one was answered
	for _, s := range list {
		if s.want.none {
			sure, heard = sure && !takes(s.args), false
			continue
		}
		raw, err := oracle.ReadReply(c.w.r, nil)
		if err != nil {
			return c.cut(s, half, sure, err)
		}
		sure, heard = true, true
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
			c.t.Logf("client %d of %s, which is in trouble: %q to %.200q", c.id, c.node.Addr(), raw, s.args)
			c.forget()
			return true
		}
		c.fail(fmt.Sprintf("%.200q was answered %.300q, want %.300q", s.args, raw, s.want.raw))
		return true
	}
	if !half && !c.mind.quit {
		return false
	}
	// What is sent behind QUIT may come when the connection is closed already, which resets it.
	if rest, err := io.ReadAll(c.w.r); (err != nil && !c.mind.quit || len(rest) > 0) && !c.excused() {
		c.fail(fmt.Sprintf("after the last reply came %.300q, %v", rest, err))
	} else if err != nil || half && !sure || !heard && c.excused() {
		c.forget() // a node that ends closes the connection, too, and may not have run what it owed no reply to
	}
	return true
}

// cut follows a connection that has ended before the reply to a command.
func (c *talker) cut(s said, half, sure bool, err error) bool {
	switch {
	case c.excused(), half && errors.Is(err, io.EOF) && !sure:
		c.mu.Lock()
		c.broken++
		c.mu.Unlock()
		c.forget()
	case half && errors.Is(err, io.EOF) && takes(s.args) && c.calm():
		c.mind = s.before // it was withdrawn, and nothing behind it is run
	case half && errors.Is(err, io.EOF) && takes(s.args):
		c.forget() // the node that has ended may have run it before
	default:
		c.fail(fmt.Sprintf("the connection ended before the reply to %.200q: %v", s.args, err))
	}
	return true
}

// show is a pipeline as text.
func (c *talker) show(list []said, half bool) string {
	b := fmt.Appendf(nil, "%s to %s, half-closed: %v", time.Now().Format("15:04:05.000"), c.node.Addr(), half)
	for _, s := range list {
		b = append(b, " |"...)
		for _, a := range s.args {
			b = fmt.Appendf(b, " %.14s", a)
		}
	}
	return string(b)
}

func (c *talker) fail(what string) {
	c.t.Errorf("%s client %d of %s: %s\n%s", time.Now().Format("15:04:05.000"), c.id, c.node.Addr(), what, strings.Join(c.log, "\n"))
}

// takes reports whether a command is withdrawn where its client sends no more and it could not be run at once.
func takes(args []string) bool {
	switch args[0] {
	case "GETDEL", "LPOP", "RPOP", "BLPOP", "BLMOVE", "LMOVE":
		return true
	}
	return false
}

// compose makes a pipeline.
func (c *talker) compose(half bool) (list []said, raw []byte) {
	m := c.mind
	say := func(args ...string) {
		s := said{args: args, before: m.copied()}
		s.want = m.hear(args)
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
	for range 1 + c.rng.IntN(talkDeepest) {
		say(c.choose(m, a, b)...)
		if m.quit {
			raw = appendCommand(raw, []string{"MSET", c.key("s"), "behind QUIT", c.key("s"), "behind QUIT"})
			return list, raw
		}
	}
	if half {
		part := appendCommand(nil, []string{"SET", c.key("s"), "cut off"})
		return list, append(raw, part[:c.rng.IntN(len(part))]...)
	}
	if m.off || m.skip {
		say("CLIENT", "REPLY", "ON")
	}
	say("PING", fmt.Sprintf("end of %d", c.rng.Uint64()))
	return list, raw
}

func appendCommand(raw []byte, args []string) []byte { return append(raw, bulks(args)...) }

// key is one of the client's keys. Lists have a tag in common.
func (c *talker) key(kind string) string {
	n := c.rng.IntN(talkKeys)
	if kind == "l" {
		return fmt.Sprintf("{%d.%d}l%d", c.id, c.life, n/2)
	}
	return fmt.Sprintf("%d.%d:%s%d", c.id, c.life, kind, n)
}

func (c *talker) choose(m *mind, a, b string) []string {
	rng := c.rng
	value := strconv.FormatUint(rng.Uint64(), 36)
	if rng.IntN(100) == 0 {
		value = strings.Repeat(value, talkLong/len(value))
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
		return []string{"KEYS", fmt.Sprintf("%d.%d:*", c.id, c.life)}
	case 42, 43:
		if m.db != 0 {
			return [][]string{{"DBSIZE"}, {"DBSIZE"}, {"FLUSHDB"}, {"SWAPDB", a, b}}[rng.IntN(4)]
		}
	}
	return []string{"PING", value}
}
