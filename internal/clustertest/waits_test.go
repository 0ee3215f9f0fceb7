package clustertest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/oracle"
	"github.com/ringcache/ringcache/internal/testenv"
)

// waitClients is how many clients wait or serve in the comparison, over all nodes.
const waitClients = 12

// TestWaitsOracle makes clients of three nodes wait for lists, sorted sets and streams on all nodes, and compares with a
// redis-server which client is served, when, and with what. It sends one command at a time, so that the order is the same.
func TestWaitsOracle(t *testing.T) {
	plainly(t)
	inCheck(t)
	beside(t)
	compareWaits(t, func(seed uint64) (waitCommands, []string) {
		return oracle.NewWaits(seed, "{a}", "{b}", "{c}", "{d}"), nil
	})
}

// TestWaitsApartOracle is the same for commands that wait for keys of several nodes.
func TestWaitsApartOracle(t *testing.T) {
	plainly(t)
	inCheck(t)
	beside(t)
	compareWaits(t, func(seed uint64) (waitCommands, []string) {
		gen := oracle.NewApart(seed, "{a}", "{b}", "{c}", "{d}")
		return gen, gen.Prepare()
	})
}

// waitCommands makes commands for clients that wait, and for those that serve them.
type waitCommands interface {
	Next(mayWait bool) string
	Pick(n int) int
}

// compareWaits compares clients of a cluster with those of a redis-server. commands answers what makes the commands, and what comes first.
func compareWaits(t *testing.T, commands func(seed uint64) (waitCommands, []string)) {
	redis := oracle.StartRedis(t)
	c := Start(t, Options{Args: []string{"--threads", "1"}}) // one loop, so that requests of a node reach an owner in their order
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			seed := testenv.Seed(t)
			crowd, err := oracle.NewCrowd(redis, waitClients, proto)
			if err != nil {
				t.Fatal(err)
			}
			defer crowd.Close()
			gen, first := commands(seed)
			w := &waits{t: t, gen: gen, redis: crowd}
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
			steps := testenv.Often(10_000, 1000)
			for range steps {
				w.step()
			}
			if least := steps / 200; w.served < least {
				t.Errorf("seed %d: only %d of those that waited were served", seed, w.served)
			}
			for crowd.Waiting() > 0 {
				w.unblock(crowd.Any(true, 0)) // who was served here only has another reply
			}
		})
	}
}

type waits struct {
	t       *testing.T
	gen     waitCommands
	redis   *oracle.Crowd
	clients []*oracle.Conn // of node i%3
	ids     []string       // of theirs, as CLIENT LIST has them
	watches []*oracle.Conn // of each node
	served  int            // that have waited
	before  []string
}

// step has an idle client send a command, and now and then a waiting one unblocked.
func (w *waits) step() {
	w.t.Helper()
	if i, unlike := w.redis.Unlike(); unlike {
		w.unblock(i)
	} else if w.redis.Waiting() > 0 && w.gen.Pick(60) == 0 {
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

// unblock ends the waiting of a client.
func (w *waits) unblock(i int) {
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

func (w *waits) compare(i int, want []byte) {
	w.t.Helper()
	got, err := w.clients[i].Receive()
	if err != nil || !oracle.SameButCounts(want, got) {
		w.t.Fatalf("client %d got %q, %v, want %q\nthe commands before:\n  %s", i, got, err, want, strings.Join(w.before, "\n  "))
	}
}

// awaitBlocked returns once a client's command waits at the owners of its keys: its node says that it waits, and has sent later commands there.
func (w *waits) awaitBlocked(i int, args [][]byte) {
	w.t.Helper()
	watch := w.watches[i%len(w.watches)]
	if w.clients[i].Readable(0) {
		got, err := w.clients[i].Receive()
		w.t.Fatalf("client %d got %q, %v where it is to wait\nthe commands before:\n  %s", i, got, err, strings.Join(w.before, "\n  "))
	}
	waiting := []byte("id=" + w.ids[i] + " ")
	Eventually(w.t, readyTimeout, fmt.Sprintf("client %d to wait after\n  %s", i, strings.Join(w.before, "\n  ")), func() bool {
		list, err := watch.Do([]byte("CLIENT"), []byte("LIST"))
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
