// Package operations tests what clients and operators see of persistence and health: commands, status, readiness and
// metrics. The tests boot whole nodes in this process, on disks that they can stall and break. The package must contain
// only tests.
package operations

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

func TestMain(m *testing.M) {
	testenv.RunAndCheckLeaks(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// parallel calls t.Parallel, except under the race detector. There a node takes seconds of CPU time to
// start, and other tests' nodes would miss their lease renewals.
func parallel(t *testing.T) {
	if !testenv.Race {
		t.Parallel()
	}
}

// node is a node that can be started again.
type node struct {
	*boottest.Process // the latest one

	t    *testing.T
	cfg  config.Config
	disk *boottest.StallingDisk
	boot boottest.Gate // stalls the node after it has begun to join, and before it opens its ports
	log  nodetest.LogBuffer
}

// startCluster returns n nodes once they have settled. settings are pairs of name and value.
func startCluster(t *testing.T, n int, settings ...string) (nodes []*node) {
	for range n {
		nd := newNode(t, nodes, settings...)
		nd.start()
		nd.awaitServing()
		nodes = append(nodes, nd)
	}
	awaitSettled(nodes)
	return nodes
}

// newNode returns a node that joins the others, if there are any, once it is started.
func newNode(t *testing.T, others []*node, settings ...string) *node {
	dir, port := testenv.FastDir(t), testenv.FreePorts(t, 2)
	values := map[string]string{"dir": dir, "port": strconv.Itoa(port), "http-port": strconv.Itoa(port + 1), "node-timeout": testenv.NodeTimeout("3s")}
	for at := 0; at < len(settings); at += 2 {
		values[settings[at]] = settings[at+1]
	}
	if len(others) > 0 {
		values["join"] = others[0].addr()
	}
	cfg, err := config.FromValues(values)
	must(t, err)
	return &node{t: t, cfg: cfg, disk: &boottest.StallingDisk{Dir: journal.Dir(filepath.Join(dir, "journal"))}}
}

// waitFor is [nodetest.WaitFor] with backoff. A status scans all slots, so constant polling would starve the nodes.
func waitFor(t *testing.T, what string, cond func() bool) {
	t.Helper()
	const slowestPoll = 200 * time.Millisecond
	began := time.Now()
	nodetest.WaitFor(t, what, func() bool {
		<-time.After(min(time.Since(began)/2, slowestPoll))
		return cond()
	})
}

func awaitSettled(nodes []*node) {
	for _, nd := range nodes {
		waitFor(nd.t, "a settled cluster", func() bool { return nd.status().Settled(len(nodes)) })
	}
}

func (n *node) start() {
	p := boottest.StartProcess(boottest.ProcessOptions{Config: n.cfg, Log: &n.log, Journal: n.disk, OnStarted: n.boot.Pass})
	n.Process = p
	n.t.Cleanup(func() {
		p.Abort()
		if err := p.Wait(); err != nil {
			n.t.Error(err)
		}
	})
}

// kill stops the node without a handoff.
func (n *node) kill() {
	n.Abort()
	must(n.t, n.Wait())
}

func (n *node) awaitServing() {
	if !n.AwaitServing() {
		n.t.Fatal("the node has exited")
	}
}

func (n *node) addr() string { return "127.0.0.1:" + strconv.Itoa(n.cfg.Port) }

func (n *node) status() *client.Status {
	c, err := client.Dial(n.t.Context(), n.addr(), client.Options{})
	must(n.t, err)
	defer c.Close()
	s, err := c.Status(n.t.Context())
	must(n.t, err)
	return s
}

// get returns the body of a reply from the HTTP port.
func (n *node) get(path string) string {
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", n.cfg.HTTPPort, path), nil)
	must(n.t, err)
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	must(n.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	must(n.t, err)
	return string(body)
}

// awaitPage waits until a reply from the HTTP port contains all parts.
func (n *node) awaitPage(path string, parts ...string) {
	n.t.Helper()
	await(n.t, path, func() string { return n.get(path) }, parts...)
}

// awaitReady waits until a readiness probe succeeds.
func (n *node) awaitReady(path string) {
	n.t.Helper()
	await(n.t, path, func() string { return "[" + n.get(path) + "]" }, "[ready\n]")
}

// awaitHealth waits until the node's verdict, as "state: reason", contains part.
func (n *node) awaitHealth(part string) {
	n.t.Helper()
	await(n.t, "the status", func() string { h := n.status().Health; return h.State + ": " + h.Reason }, part)
}

// await waits until one result of read contains all parts. Whatever depends on the leader's view needs it, because a
// late lease renewal briefly shows as a lost quorum.
func await(t *testing.T, what string, read func() string, parts ...string) {
	t.Helper()
	var got string
	defer func() {
		if t.Failed() {
			t.Logf("last reply from %s: %q", what, got)
		}
	}()
	waitFor(t, fmt.Sprintf("%q from %s", parts, what), func() bool {
		got = read()
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got, part) })
	})
}

// conn is a client connection.
type conn struct {
	t *testing.T
	*client.Conn
}

func dial(t *testing.T, addr string) conn {
	c, err := client.Dial(t.Context(), addr, client.Options{})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return conn{t, c}
}

// do returns a reply or an error as text.
func (c conn) do(line string) string {
	v, err := c.Do(c.t.Context(), strings.Fields(line)...)
	if err != nil {
		return err.Error()
	}
	return text(v)
}

func text(v client.Value) string {
	if list, err := v.Array(); err == nil {
		parts := make([]string, len(list))
		for i := range list {
			parts[i] = text(list[i])
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	if n, err := v.Int64(); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return v.Str
}

// want checks that the reply contains all parts.
func (c conn) want(line string, parts ...string) {
	c.t.Helper()
	contains(c.t, c.do(line), parts...)
}

func (c conn) await(line, part string) {
	c.t.Helper()
	await(c.t, line, func() string { return c.do(line) }, part)
}

// writeEverywhere writes to enough slots to reach every primary.
func (c conn) writeEverywhere() {
	c.t.Helper()
	for i := range 50 {
		c.want("SET k"+strconv.Itoa(i)+" v", "OK")
	}
}

func contains(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("no %q in %q", part, got)
		}
	}
}
