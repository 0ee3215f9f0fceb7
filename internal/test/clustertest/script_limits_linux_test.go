package clustertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// badScripts must fail with an error that contains want. The test kills the infinite loop.
var badScripts = []struct{ name, source, want string }{
	{"loops for ever", `while true do end`, "killed"},
	{"allocates strings for ever", `local t = {} while true do t[#t + 1] = ("x"):rep(1000) .. #t end`, "memory"},
	{"allocates tables for ever", `local t = {} while true do t = {t} end`, "memory"},
	{"returns a gigabyte", `return ("x"):rep(2^30)`, "memory"},
	{"returns a gigabyte in pieces", `local s, t = ("x"):rep(2^20), {} for i = 1, 1024 do t[i] = s end return t`, "ERR"},
	{"nests a million tables", `local t = {} for i = 1, 1e6 do t = {t} end return t`, "stack limit"},
}

// Limits on the impact of a bad script.
const (
	badScriptBytes = 1 << 30 // of the node's resident memory
	badScriptP99   = 10 * time.Millisecond
)

// TestBadScripts runs scripts that exhaust time or memory, while another client reads a key every millisecond. Latency
// counts from each read's scheduled time.
func TestBadScripts(t *testing.T) {
	longRunOnly(t, "it measures how long others wait")
	n := Start(t, Options{Nodes: 1}).Nodes[0]
	ctx := context.Background()
	runner := connect(t, n.Addr(), "3") // go-redis refuses a reply that nests as deep as a script's may
	other := n.Client()
	if err := other.Set(ctx, "other", 1, 0).Err(); err != nil {
		t.Fatal(err)
	}
	for _, bad := range badScripts {
		ended := make(chan error, 1)
		go func() { ended <- innermost(runner.Do(byteArgs("EVAL", bad.source, "1", "own")...)) }()
		if bad.want == "killed" {
			defer time.AfterFunc(2*time.Second, func() { other.ScriptKill(ctx) }).Stop()
		}
		var waits []time.Duration
		var peak int64
		tick := time.NewTicker(time.Millisecond)
		for len(ended) == 0 || len(waits) < 1000 { // also cover the cleanup after the script
			due := <-tick.C
			if err := other.Get(ctx, "other").Err(); err != nil {
				t.Fatalf("%s: %v", bad.name, err)
			}
			for wait := time.Since(due); wait > 0; wait -= time.Millisecond { // correct for coordinated omission
				waits = append(waits, wait)
			}
			peak = max(peak, rss(t, n.PID()))
		}
		tick.Stop()
		slices.Sort(waits)
		err, p99 := <-ended, waits[len(waits)*99/100]
		t.Logf("%s: p99 %v, longest %v of %d reads; %d MB; %.60v", bad.name, p99, waits[len(waits)-1], len(waits), peak>>20, err)
		tooCostly := (peak > badScriptBytes || p99 > badScriptP99) && !testenv.Race // which adds to both
		if err == nil || !strings.Contains(err.Error(), bad.want) || tooCostly {
			t.Errorf("%s: want an error with %q, at most %d MB, and a p99 of at most %v", bad.name, bad.want, badScriptBytes>>20, badScriptP99)
		}
	}
}

// innermost returns the error in a reply. As in Redis, a nesting error appears at the depth where the reply ends.
func innermost(reply []byte, err error) error {
	for line := range strings.Lines(string(reply)) {
		if text, ok := strings.CutPrefix(line, "-"); ok {
			return errors.New(strings.TrimSpace(text))
		}
	}
	return err
}
