package transactions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// slowIncr runs too long for an event loop, so it needs a permit.
const slowIncr = "for i = 1, 2e6 do end return redis.call('incr', KEYS[1])"

func TestScriptsWaitForLocksWithoutPermit(t *testing.T) {
	nodes := startPatient(t, 2)
	nd, hot := nodes[0], nodetest.KeyOn(0, 2, "hot")
	for range registry.MaxLongScripts - 2 {
		nd.Executor.Scripts.WaitPermit(nil)
	}
	long := nd.Client(t)
	long.Send(nodetest.Eval("while true do redis.call('get', KEYS[1]) end", hot))
	nodetest.WaitFor(t, "the script to have its slot", nd.Keyspace.AnyTxnLocked)
	waiters := []*nodetest.Client{nd.Client(t), nd.Client(t)}
	for i, c := range waiters {
		c.SendAndWaitForRead(t, nd, nodetest.Eval(slowIncr, hot, nodetest.KeyOn(1, 2, fmt.Sprint("far", i))))
	}
	other := nd.Client(t)
	other.Send(nodetest.Eval(slowIncr, nodetest.KeyOn(0, 2, "other"), nodetest.KeyOn(1, 2, "other")))
	other.WantReply(":1|")
	nodetest.WaitFor(t, "the script to be killed", func() bool { return nd.Executor.Scripts.KillLocal(registry.KindScript) == nil })
	long.Reply()
	if got := waiters[0].Reply() + waiters[1].Reply(); got != ":1|:2|" && got != ":2|:1|" {
		t.Errorf("the waiting scripts got %q", got)
	}
}

// The scripts that hold all permits may be waiting for a failover. The next one has its locks, but has not run, so the
// clients of its slots wait too.
func TestVirtualQueuedScriptIsNotBusy(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const threshold = 2 * time.Second
		settings := nodetest.DefaultSettings()
		settings.BusyAfter = threshold.Milliseconds()
		nd := nodetest.StartWithNodeTimeout(t, 2, 2, 1, settings)[0]
		for range registry.MaxLongScripts {
			nd.Executor.Scripts.WaitPermit(nil)
		}
		local, remote := nodetest.KeyOn(0, 2, "local"), nodetest.KeyOn(1, 2, "remote")
		nd.Client(t).SendRawMulti(nodetest.Eval("redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", local, remote))
		nodetest.WaitFor(t, "the script to have its slot", nd.Keyspace.AnyTxnLocked)
		reader := nd.Client(t)
		reader.Send(nodetest.Cmd("GET " + local))
		if <-time.After(2 * threshold); !reader.Silent() {
			t.Fatalf("the reader got %s", reader.Reply())
		}
		nd.Executor.Scripts.ReleasePermit()
		reader.WantReply("$1|1|")
	})
}

// Behind a busy script, a permit may take a minute. The clients of the queued script's slots must not wait that long.
func TestScriptQueuedBehindBusyScriptIsBusy(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 50
	nd := nodetest.StartWithNodeTimeout(t, 2, 2, 1, settings)[0]
	for range registry.MaxLongScripts - 1 {
		nd.Executor.Scripts.WaitPermit(nil)
	}
	reader := nd.Client(t)
	wantBusy := func(key string) {
		t.Helper()
		nodetest.WaitFor(t, "BUSY for "+key, func() bool { return strings.HasPrefix(reader.Do("GET "+key), "-BUSY") })
	}
	hot, local, remote := nodetest.KeyOn(0, 2, "hot"), nodetest.KeyOn(0, 2, "local"), nodetest.KeyOn(1, 2, "remote")
	endless := nd.Client(t)
	endless.Send(nodetest.Eval("while true do redis.call('get', KEYS[1]) end", hot))
	wantBusy(hot)

	nd.Client(t).SendRawMulti(nodetest.Eval("redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", local, remote))
	wantBusy(local)
	wantBusy(remote)
	if err := nd.Executor.Scripts.KillLocal(registry.KindScript); err != nil {
		t.Fatal(err)
	}
	endless.Reply()
}
