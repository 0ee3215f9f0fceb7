//go:build linux

package clustertest

import (
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// awaitHTTP waits until a path answers with a status, and with a body that contains text.
func awaitHTTP(t *testing.T, n *Node, path string, want int, text string) {
	t.Helper()
	var status int
	var body string
	if !poll(readyTimeout, func() bool {
		status, body = n.Get(path)
		return status == want && strings.Contains(body, text)
	}) {
		t.Fatalf("%s answers %d %q, want %d with %q", n.URL(path), status, body, want, text)
	}
}

// A rolling restart that is gated on /readyz loses no writes, even with SIGKILL, which allows no handoff. The test
// polls either the restarted node or another one, whose map is initially stale.
func TestRollingRestartByReadyz(t *testing.T) {
	parallel(t)
	c := Start(t, Options{HTTP: true, Args: []string{"--node-timeout", FailoverTimeout}})
	fillKeys(t, c.Nodes[0])
	load := StartLoad(t, LoadOptions{Clients: 6, Keys: 30, Prefix: "roll", Via: c.Nodes})
	awaitHTTP(t, c.Nodes[0], "/readyz", http.StatusOK, "")
	for _, round := range []struct {
		end func(*Node)
		ask int // offset of the polled node from the restarted one
	}{{(*Node).Stop, 0}, {(*Node).Kill, 0}, {(*Node).Kill, 1}} {
		for i, n := range c.Nodes[:testenv.Iterations(3, 2)] { // some slots have no other copy than on these two
			round.end(n)
			n.Start()
			awaitHTTP(t, c.Nodes[(i+round.ask)%len(c.Nodes)], "/readyz", http.StatusOK, "")
		}
	}
	load.AwaitFlowing(t)
	result := load.Result(c.Nodes...)
	for _, violation := range result.Check() {
		t.Error(violation)
	}
	if len(result.Unread) > 0 {
		t.Errorf("keys that cannot be read: %v", result.Unread)
	}
	checkKeys(t, c.Nodes[0])
	t.Logf("%d operations during the restarts", len(result.Ops))
}

// TestReadyzReportsReason checks the reasons that /readyz gives as nodes fail one by one.
func TestReadyzReportsReason(t *testing.T) {
	parallel(t)
	const no = http.StatusServiceUnavailable
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	others := slices.Clone(c.Nodes) // /readyz covers them although they have no HTTP port
	n := NewNode(t, "--node-timeout", FailoverTimeout, "--join", others[0].Addr())
	n.UseHTTP()
	n.Start()
	awaitHTTP(t, n, "/readyz", http.StatusOK, "ready")

	others[0].Signal(syscall.SIGSTOP)
	if status, body := n.Get("/readyz"); status != no {
		t.Errorf("just after a node has begun to hang: %d %s", status, body)
	}
	others[0].Signal(syscall.SIGCONT)
	awaitHTTP(t, n, "/readyz", http.StatusOK, "ready")

	others[0].Kill()
	if status, body := n.Get("/readyz"); status != no {
		t.Errorf("just after a node was killed: %d %s", status, body)
	}
	awaitHTTP(t, n, "/readyz", no, "nodes that are not up: 1")
	awaitHTTP(t, n, "/readyz?scope=node", http.StatusOK, "ready")

	others[1].Kill()
	others[2].Kill()
	awaitHTTP(t, n, "/readyz?scope=node", no, "no lease")
	awaitHTTP(t, n, "/readyz", no, "no lease")
	awaitHTTP(t, n, "/healthz", http.StatusOK, "ok")
	awaitHTTP(t, n, "/metrics", http.StatusOK, "\nringcache_node_serving 0\n")
}

// Before joining, a node passes /healthz and serves /metrics, but is not ready. After its removal it exits, unless
// a supervisor would restart it.
func TestReadyzOutsideACluster(t *testing.T) {
	parallel(t)
	first := NewNode(t)
	n := NewNode(t, "--join", first.Addr())
	n.UseHTTP()
	outside := func(why string) {
		t.Helper()
		awaitHTTP(t, n, "/readyz", http.StatusServiceUnavailable, why)
		awaitHTTP(t, n, "/healthz", http.StatusOK, "ok")
		awaitHTTP(t, n, "/metrics", http.StatusOK, "\nringcache_node_serving 0\n")
	}
	n.Start()
	outside("has not joined")
	first.Start()
	remove := func() {
		awaitHTTP(t, n, "/readyz", http.StatusOK, "ready")
		for _, step := range []string{"drain", "remove"} {
			tool(t, "", Tool(t, "cachectl"), "-a", first.Addr(), step, n.Addr())
		}
	}
	remove()
	n.awaitStop()
	n.launch = []string{"env", "SUPERVISOR_ENABLED=1"}
	n.Start()
	remove()
	Eventually(t, readyTimeout, "the node to ask for its stop", func() bool { return strings.Contains(n.Log(), "stop its service") })
	outside("has been removed")
	n.Stop()
}
