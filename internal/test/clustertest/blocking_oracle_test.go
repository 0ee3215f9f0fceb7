package clustertest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// waitClients is the total number of clients, over all nodes.
const waitClients = 12

// TestBlockingOracle compares blocking commands with redis-server: which client wakes, when, and with what reply. It
// sends one command at a time, so that both see the same order.
func TestBlockingOracle(t *testing.T) {
	parallel(t)
	compareBlocking(t, func(seed uint64) (blockingGenerator, []string) {
		return oracle.NewBlockingGen(seed, "{a}", "{b}", "{c}", "{d}"), nil
	})
}

// The same comparison, for commands that block on keys of several nodes.
func TestCrossSlotBlockingOracle(t *testing.T) {
	parallel(t)
	compareBlocking(t, func(seed uint64) (blockingGenerator, []string) {
		gen := oracle.NewCrossSlotGen(seed, "{a}", "{b}", "{c}", "{d}")
		return gen, gen.Prepare()
	})
}

type blockingGenerator interface {
	Next(mayWait bool) string
	Pick(n int) int
}

// compareBlocking runs the comparison. commands returns a generator and its setup commands.
func compareBlocking(t *testing.T, commands func(seed uint64) (blockingGenerator, []string)) {
	redis := testenv.TargetRedisServer(t)
	c := Start(t, Options{Args: []string{"--threads", "1"}}) // a single event loop forwards a node's requests in order
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			seed := testenv.Seed(t)
			crowd, err := oracle.NewClientGroup(redis, waitClients, proto)
			if err != nil {
				t.Fatal(err)
			}
			defer crowd.Close()
			gen, first := commands(seed)
			w := &blockingComparison{t: t, gen: gen, redis: crowd}
			for i := range waitClients {
				conn := connect(t, c.Nodes[i%len(c.Nodes)].Addr(), fmt.Sprint(proto))
				id, err := conn.Do([]byte("CLIENT"), []byte("ID"))
				if err != nil {
					t.Fatal(err)
				}
				w.clients, w.ids = append(w.clients, conn), append(w.ids, strings.Trim(string(id), ":\r\n"))
			}
			for _, n := range c.Nodes {
				w.watches = append(w.watches, connect(t, n.Addr(), "2"))
			}
			must(t, w.watches[0], "FLUSHALL")
			model := connect(t, redis, "2")
			must(t, model, "FLUSHALL")
			for _, line := range first {
				must(t, w.watches[0], strings.Fields(line)...)
				must(t, model, strings.Fields(line)...)
			}
			steps := testenv.Iterations(10_000, 500)
			for range steps {
				w.step()
			}
			if least := steps / 200; w.served < least {
				t.Errorf("seed %d: only %d of those that waited were served", seed, w.served)
			}
			for crowd.Waiting() > 0 {
				w.unblock(crowd.Any(true, 0)) // exposes a client that only ringcache has woken
			}
		})
	}
}

type blockingComparison struct {
	t       *testing.T
	gen     blockingGenerator
	redis   *oracle.ClientGroup
	clients []*oracle.Conn // client i uses node i%3
	ids     []string       // from CLIENT ID
	watches []*oracle.Conn // an admin connection per node
	served  int            // number of wake-ups
	before  []string
}

// step sends a command from an idle client, and occasionally unblocks another.
func (w *blockingComparison) step() {
	w.t.Helper()
	if w.redis.Waiting() > 0 && w.gen.Pick(60) == 0 {
		w.unblock(w.redis.Any(true, w.gen.Pick(waitClients)))
	}
	i := w.redis.Any(false, w.gen.Pick(waitClients))
	line := w.gen.Next(w.gen.Pick(waitClients) > w.redis.Waiting())
	args := bytes.Fields([]byte(line))
	w.before = append(w.before, fmt.Sprintf("%d: %s", i, line))
	w.before = w.before[max(0, len(w.before)-80):]
	want, err := w.redis.Do(i, args...)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := w.clients[i].Send(args...); err != nil {
		w.t.Fatal(err)
	}
	if want[i] == nil {
		w.awaitBlocked(i, args)
		return
	}
	for j, reply := range want {
		w.compare(j, reply)
	}
	w.served += len(want) - 1
}

// unblock runs CLIENT UNBLOCK on both servers and compares the client's replies.
func (w *blockingComparison) unblock(i int) {
	w.t.Helper()
	reason := []string{"TIMEOUT", "ERROR"}[w.gen.Pick(2)]
	w.before = append(w.before, fmt.Sprintf("%d is unblocked: %s", i, reason))
	want, err := w.redis.Unblock(i, reason)
	if err != nil {
		w.t.Fatal(err)
	}
	must(w.t, w.watches[i%len(w.watches)], "CLIENT", "UNBLOCK", w.ids[i], reason)
	w.compare(i, want)
}

func (w *blockingComparison) compare(i int, want []byte) {
	w.t.Helper()
	got, err := w.clients[i].Receive()
	if err != nil || !oracle.EqualIgnoringLag(want, got) {
		w.t.Fatalf("client %d got %q, %v, want %q\nthe commands before:\n  %s", i, got, err, want, strings.Join(w.before, "\n  "))
	}
}

// awaitBlocked waits until a command is blocked on its keys' primaries: its node reports it as blocked, and later
// commands from that node have reached them.
func (w *blockingComparison) awaitBlocked(i int, args [][]byte) {
	w.t.Helper()
	watch := w.watches[i%len(w.watches)]
	if w.clients[i].Readable(0) {
		got, err := w.clients[i].Receive()
		w.t.Fatalf("client %d got %q, %v where it is to wait\nthe commands before:\n  %s", i, got, err, strings.Join(w.before, "\n  "))
	}
	waiting := []byte("id=" + w.ids[i] + " ")
	Eventually(w.t, readyTimeout, fmt.Sprintf("client %d to wait after\n  %s", i, strings.Join(w.before, "\n  ")), func() bool {
		list, err := watch.Do([]byte("CLIENT"), []byte("LIST"), []byte("ID"), []byte(w.ids[i]))
		if err != nil {
			w.t.Fatal(err)
		}
		for line := range bytes.SplitSeq(list, []byte("\n")) {
			if bytes.HasPrefix(line, waiting) {
				return bytes.Contains(line, []byte(" flags=b "))
			}
		}
		return false
	})
	for _, arg := range args {
		if arg[0] == '{' {
			must(w.t, watch, "EXISTS", string(arg))
		}
	}
}
