//go:build linux

package clustertest

import (
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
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

// TestRollingRestartByReadyz: while clients write, each node is ended and started again, and the next one as soon as /readyz allows it. The
// nodes are also killed, so that they can hand nothing over: then only the copies in sync keep the keys. Either the node that was
// restarted is asked, or another one, whose map is out of date at first.
func TestRollingRestartByReadyz(t *testing.T) {
	inCheck(t)
	plainly(t)
	beside(t)
	c := Start(t, Options{HTTP: true, Args: []string{"--node-timeout", FailoverTimeout}})
	fillKeys(t, c.Nodes[0])
	load := StartLoad(t, LoadOptions{Clients: 6, Keys: 30, Prefix: "roll", Via: c.Nodes})
	awaitHTTP(t, c.Nodes[0], "/readyz", http.StatusOK, "")
	for _, round := range []struct {
		end func(*Node)
		ask int // how many nodes after the one that was restarted
	}{{(*Node).Stop, 0}, {(*Node).Kill, 0}, {(*Node).Kill, 1}} {
		for i, n := range c.Nodes {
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
	t.Logf("%d operations during 9 restarts", len(result.Ops))
}

// TestReadyzSaysWhy follows a cluster that loses one node after the other.
func TestReadyzSaysWhy(t *testing.T) {
	inCheck(t)
	plainly(t)
	beside(t)
	const no = http.StatusServiceUnavailable
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	others := slices.Clone(c.Nodes) // they have no HTTP port, and are asked all the same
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

// TestReadyzOutsideACluster: a node that has not joined yet, and one that has been removed, are healthy and can be scraped, but are not ready.
func TestReadyzOutsideACluster(t *testing.T) {
	inCheck(t)
	plainly(t)
	beside(t)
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
	awaitHTTP(t, n, "/readyz", http.StatusOK, "ready")
	for _, step := range []string{"drain", "remove"} {
		tool(t, "", Tool(t, "cachectl"), "-a", first.Addr(), step, n.Addr())
	}
	outside("has been removed")
}
