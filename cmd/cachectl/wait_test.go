package main

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Unassigned slots are not double-counted as unserved, and a node without a cluster is reported as such.
func TestWaitSaysWhatIsMissing(t *testing.T) {
	node := `[{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"}]`
	for status, want := range map[string]string{
		`{"slots":{"assigned":0,"unserved":16384},"nodes":[]}`:             "not ready: the node has not joined a cluster yet\n",
		`{"slots":{"assigned":0,"unserved":16384},"nodes":` + node + `}`:   " 1 of 1 nodes up, 0 of 16384 slots served\n",
		`{"placing":true,"slots":{"assigned":16384},"nodes":` + node + `}`: " served, slots are still being distributed\n",
		`{"slots":{"assigned":100,"unserved":16294},"nodes":` + node + `}`: " 1 of 1 nodes up, 90 of 16384 slots served\n",
		`{"slots":{"assigned":16384,"unserved":10},"nodes":` + node + `}`:  " 1 of 1 nodes up, 16374 of 16384 slots served\n",
	} {
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(status)}})
		if got := call(t, false, "-a", n.addr, "wait", "--timeout", "0"); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", status, got, want)
		}
	}
}

// A status may be stale, so wait trusts it only after all primaries have replied.
func TestWaitAsksAllPrimaries(t *testing.T) {
	now := strings.Replace(statusReady, `"epoch":7`, `"epoch":8`, 1)
	n := startNode(t, map[string][]string{
		"CLUSTER STATUS": {statusReady, statusReady, statusStarting, now},
		"RANDOMKEY":      {"-CLUSTERDOWN Hash slot not served\r\n", "$-1\r\n"},
	})
	if got := call(t, false, "-a", n.addr, "-o", "json", "wait"); !strings.Contains(got, `"epoch":8`) || !strings.HasSuffix(got, "exit 0\n") {
		t.Errorf("the wait ended by an old answer: %s", got)
	}
}

func TestWaitProbe(t *testing.T) {
	for reply, want := range map[string]string{
		"-ERR unavailable until all nodes are upgraded\r\n": "randomkey (NOPERM)",
		statusReady: "exit 0",
		"-CLUSTERDOWN a primary is not responding\r\n":                    "a primary is not responding",
		"-ERR wrong number of arguments for 'cluster|status' command\r\n": "randomkey (NOPERM)",
	} {
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}, "CLUSTER STATUS PROBE": {reply}, "RANDOMKEY": {"-NOPERM randomkey\r\n"}})
		expect(t, n, "wait --timeout 0", want)
	}
}

// A node may restart after a successful probe, so each success needs a new one.
func TestWaitProbesAgain(t *testing.T) {
	n := startNode(t, map[string][]string{
		"CLUSTER STATUS":       {statusReady, statusStarting, statusReady},
		"CLUSTER STATUS PROBE": {statusReady, "-NOPERM second probe\r\n"},
	})
	expect(t, n, "wait", "second probe")
}

func TestWaitNamesFailingDisk(t *testing.T) {
	status := `{"slots":{"assigned":16384},"nodes":[{"addr":"a:1","state":"up","pid":1,"voter":true,"disk":"hangs"}]}`
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(status)}})
	expect(t, n, "wait --timeout 0", "the voter a:1 cannot write to its disk")
}

// With old nodes, wait checks the client ports itself. A port that stays closed may be one that only it cannot reach.
func TestWaitDialsOldNodes(t *testing.T) {
	closed := "127.0.0.1:" + strconv.Itoa(testenv.FreePorts(t, 1))
	for version, waits := range map[string]bool{"0.3.0": true, "0.5.0": false} {
		s := &client.Status{Nodes: []client.NodeStatus{{Addr: closed, State: client.StateUp, Version: version}}}
		ctx, cancel := context.WithCancel(t.Context())
		tick, done := make(chan time.Time), make(chan struct{})
		go func() { defer close(done); awaitClientPorts(ctx, tick, s) }()
		select {
		case tick <- time.Time{}:
			if !waits {
				t.Errorf("%s: it waits for the port", version)
			}
		case <-done:
			if waits {
				t.Errorf("%s: it does not wait for the port", version)
			}
		}
		cancel()
		<-done
	}
}

// If the queried node replies but another primary does not, the error says so.
func TestWaitSaysWhoIsSilent(t *testing.T) {
	t.Parallel()
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}, "RANDOMKEY": {""}})
	if got, want := call(t, false, "-a", n.addr, "wait", "--timeout", "3s"), "not ready after 3s: a primary is not responding"; !strings.Contains(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// Authentication errors are not retried.
func TestWaitEndsWhereLoginIsRefused(t *testing.T) {
	for refusal, text := range map[string]string{
		"WRONGPASS invalid username-password pair or user is disabled.": "wrong password or user name (WRONGPASS): check --pass, --pass-file, --user and RINGCACHE_REQUIREPASS",
		"ERR AUTH <password> called without any password configured":    "the node has no password: omit --pass and --pass-file, and unset RINGCACHE_REQUIREPASS",
	} {
		n := startNode(t, map[string][]string{"AUTH x": {"-" + refusal + "\r\n"}})
		for _, timeout := range []string{"1h", "0"} {
			if got, want := call(t, false, "-a", n.addr, "--pass", "x", "wait", "--timeout", timeout), "--- stderr\ncachectl: "+text+"\n--- exit 1\n"; got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}
	}
}

// wait fails immediately if the server is not ringcache.
func TestWaitEndsAtAnotherServer(t *testing.T) {
	const refusal = "ERR unknown subcommand 'STATUS'. Try CLUSTER HELP."
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {"-" + refusal + "\r\n"}})
	want := "--- stderr\ncachectl: " + n.addr + " is not a ringcache node: " + strings.TrimPrefix(refusal, "ERR ") + "\n--- exit 1\n"
	if got := call(t, false, "-a", n.addr, "wait", "--timeout", "1h"); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// If the timeout left no time for the probe, no primary is reported as unresponsive.
func TestWaitWithoutTime(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}, "RANDOMKEY": {""}})
	got := call(t, false, "-a", n.addr, "wait", "--timeout", "200ms")
	// the latter if not even the status came in time
	if !strings.Contains(got, "no time was left") && !strings.Contains(got, "timed out waiting for "+n.addr) {
		t.Error(got)
	}
}

// A timeout error names the node, without socket details.
func TestNoAnswer(t *testing.T) {
	n := startNode(t, map[string][]string{"PING": {""}})
	e := &env{addr: n.addr}
	err := e.withConnTimeout(t.Context(), 50*time.Millisecond, func(ctx context.Context, c *client.Conn) error {
		_, err := c.Do(ctx, "PING")
		return err
	})
	if err == nil || err.Error() != "timed out waiting for "+n.addr || !timedOut(err) {
		t.Errorf("%v, which is a time-out: %v", err, timedOut(err))
	}
}
