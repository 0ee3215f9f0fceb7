//go:build linux

package clustertest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// scriptWarns makes a node log a warning.
func scriptWarns(t *testing.T, c *redis.Client, text string) {
	t.Helper()
	if err := c.Eval(t.Context(), "redis.log(redis.LOG_WARNING, ARGV[1]) return 1", nil, text).Err(); err != nil {
		t.Fatal(err)
	}
}

func logsCommand(t *testing.T, at *Node, args ...string) *exec.Cmd {
	return testenv.CommandContext(t.Context(), Tool(t, "cachectl"), append([]string{"-a", at.Addr(), "--pass", at.password(), "logs"}, args...)...)
}

// mergedLog returns the output of `cachectl logs`.
func mergedLog(t *testing.T, at *Node, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := logsCommand(t, at, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("cachectl logs %v: %v: %s", args, err, &stderr)
	}
	return string(out)
}

// awaitBackedUp waits until peer has a copy of a node's warning. It pauses that node, so that only peer can supply it.
func awaitBackedUp(t *testing.T, peer, of *Node, text string) {
	t.Helper()
	Eventually(t, readyTimeout, "the warning to be backed up", func() bool {
		mergedLog(t, of) // lets the node run between pauses
		of.Signal(syscall.SIGSTOP)
		defer of.Signal(syscall.SIGCONT)
		return strings.Contains(mergedLog(t, peer), text)
	})
}

// cachectl shows a killed node's last warnings, also after its restart, without secrets or escape sequences. `logs -f`
// fails over from that node to another, and shows each line once.
func TestLogsOfKilledNode(t *testing.T) {
	parallel(t)
	const password = "hunter2"
	c := Start(t, Options{Args: []string{"--requirepass", password}})
	login := func(o *redis.Options) { o.Password = password }
	victim, others := c.Nodes[2], c.Nodes[:2]
	var followed tailBuffer
	follow := logsCommand(t, victim, "-f", "--level", "warn")
	follow.Stdout = &followed
	if err := follow.Start(); err != nil {
		t.Fatal(err)
	}
	follows := func(text string) {
		t.Helper()
		Eventually(t, readyTimeout, "logs -f to show "+text, func() bool { return strings.Contains(followed.String(), text) })
	}

	scriptWarns(t, victim.Client(login), "last words \x1b[2J\n"+password)
	const want = ` WARN  a script logs: last words \x1b[2J\x0a(hidden)` + "\n"
	follows(want)
	awaitBackedUp(t, others[0], victim, want)
	victim.Kill()
	shown := func(nodes []*Node) {
		t.Helper()
		for _, n := range nodes {
			if text := mergedLog(t, n, "--since", "1h", "--level", "warn", "--node", victim.Addr()); strings.Count(text, want) != 1 || !strings.Contains(text, victim.Addr()) {
				t.Errorf("at %s:\n%s", n.Addr(), text)
			}
		}
	}
	shown(others)
	scriptWarns(t, others[0].Client(login), "meanwhile")
	follows("meanwhile")

	victim.Start()
	c.WaitHealthy()
	shown(c.Nodes)
	scriptWarns(t, victim.Client(login), "back again")
	follows("back again")
	follow.Process.Signal(syscall.SIGINT)
	if err := follow.Wait(); err != nil {
		t.Errorf("logs -f after Ctrl-C: %v", err)
	}
	if text := followed.String(); strings.Count(text, "a script logs") != 3 || strings.Contains(victim.Log(), password) {
		t.Errorf("logs -f has shown:\n%s", text)
	}
}

// A node that shuts down without a quorum exits with an error, which the surviving node can show.
func TestLogsShowExitError(t *testing.T) {
	parallel(t)
	// An exiting node waits only briefly for its peers, which occasionally fails on a busy machine.
	const tries = 3
	var text string
	for range tries {
		c := Start(t, Options{Args: []string{"--shutdown-timeout", "1"}})
		ending, last := c.Add(), c.Add()
		c.WaitHealthy()
		for _, n := range c.Nodes[:3] {
			n.Kill()
		}
		ending.Signal(syscall.SIGTERM)
		ending.wait()
		if text = mergedLog(t, last, "--level", "error", "--node", ending.Addr()); strings.Contains(text, `the node is exiting err="graceful shutdown timed out after 1s`) {
			return
		}
		last.Kill()
	}
	t.Errorf("the errors of the node that has ended:\n%s", text)
}

// Go's crash output appears in the merged log after the restart.
func TestLogsShowCrash(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 1})
	n := c.Nodes[0]
	n.Signal(syscall.SIGABRT)
	n.wait()
	n.Start()
	c.WaitReady()
	if text := mergedLog(t, n, "--level", "error"); !strings.Contains(text, "previous process crashed") || !strings.Contains(text, "SIGABRT") {
		t.Error(text)
	}
}

// A failover produces only a few log lines in the whole cluster, in causal order.
func TestFailoverLogIsShortAndOrdered(t *testing.T) {
	parallel(t)
	for _, leader := range []bool{true, false} {
		t.Run(fmt.Sprint("leader=", leader), func(t *testing.T) {
			story, want := failoverStory(t, leader)
			rest := want
			for _, message := range story {
				if len(rest) > 0 && message == rest[0] {
					rest = rest[1:]
				}
			}
			const most = 5 // a busy machine may add valid warnings about late nodes
			if len(rest) > 0 || testenv.Soak() && len(story) > most {
				t.Errorf("want %d lines at most, among them %q; got:\n%s", most, want, strings.Join(story, "\n"))
			}
		})
	}
}

// failoverStory kills one of three nodes. It returns the messages logged afterwards, and those expected among them.
func failoverStory(t *testing.T, leader bool) (story, want []string) {
	timeout, _ := time.ParseDuration(FailoverTimeout)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	st := c.WaitBalanced()
	i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return statusOf(st, n).Leader == leader })
	victim, reader := c.Nodes[i], c.Nodes[(i+1)%3]
	for _, n := range c.Nodes { // exercise all links and replication streams
		defer n.Kill()
		for k, client := 0, n.Client(); k < 30; k++ {
			if err := client.Set(t.Context(), fmt.Sprint("key", k), "value", 0).Err(); err != nil {
				t.Fatal(err)
			}
		}
	}
	Eventually(t, readyTimeout, "all nodes to vote", func() bool {
		text := mergedLog(t, reader)
		return strings.Contains(text, "op=add-voter node="+c.Nodes[1].Addr()) && strings.Contains(text, "op=add-voter node="+c.Nodes[2].Addr())
	})
	want = []string{"a node is down", "failover: replicas promoted", "all slots are served and fully replicated again"}
	if leader {
		want = slices.Insert(want, 0, "this node is the leader now")
	}
	killed := time.Now()
	victim.Kill()
	var pairs []any // a transaction keeps calling the dead node
	for k := range 30 {
		pairs = append(pairs, fmt.Sprint("key", k), "other")
	}
	if err := reader.Client().MSet(t.Context(), pairs...).Err(); err != nil {
		t.Fatal(err)
	}
	Eventually(t, readyTimeout, "the end of the story", func() bool { return strings.Contains(reader.Log()+c.Nodes[(i+2)%3].Log(), want[len(want)-1]) })
	// warnings about lost connections are held back for three timeouts
	<-time.After(time.Until(killed.Add(4 * timeout)))
	for text := range strings.Lines(mergedLog(t, reader, "-o", "json", "--since", killed.Format(time.RFC3339Nano))) {
		var line client.LogLine
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			t.Fatal(err)
		}
		story = append(story, line.Message)
	}
	return story, want
}
