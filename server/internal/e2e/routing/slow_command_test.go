package routing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestSlowCommandsLeaveTheLoopFree(t *testing.T) {
	nodetest.Raced(t)
	nd := nodetest.Start(t, 1, 1)[0]
	a, b := nd.Client(t), nd.Client(t)
	a.Send(nodetest.Cmd("TOIL k"), nodetest.Cmd("PING after"))
	nodetest.WaitFor(t, "the work to begin", func() bool { return nd.Executor.Tasks.Running() == 1 })
	for range 10 {
		b.Want("PING", "+PONG|")
	}
	if list := b.Do("CLIENT LIST"); !strings.Contains(list, "cmd=toil") {
		t.Errorf("the client that waits is not listed: %s", list)
	}
	if nd.Executor.Tasks.Running() != 1 {
		t.Error("others waited until the work had ended")
	}
	b.Want("SET k v", "+OK|")
	a.WantReply("+OK|")
	a.WantReply("$5|after|")
}

// TestSlowKindsHaveSeparatePermits checks that INFO and the like still run when slow reads have used up their permits.
func TestSlowKindsHaveSeparatePermits(t *testing.T) {
	nd := nodetest.Start(t, 1, 2)[0]
	var all []*nodetest.Client
	for range 2 * executor.MaxSlowTasks {
		c := nd.Client(t)
		c.Send(nodetest.Cmd("TOIL k"), nodetest.Cmd("PING"))
		all = append(all, c)
	}
	nodetest.WaitFor(t, "all permits to be in use", func() bool {
		return nd.Executor.Tasks.Running() == executor.MaxSlowTasks && nd.Count(stats.Parked) == executor.MaxSlowTasks
	})
	other := nd.Client(t)
	for _, line := range []string{"INFO", "CLUSTER SLOTS", "CLUSTER STATUS", "CLIENT LIST"} {
		if reply := other.Do(line); reply == "" || reply[0] == '-' {
			t.Errorf("%s: %q", line, reply)
		}
	}
	other.Want("SET k v", "+OK|")
	for _, c := range all {
		c.WantReply("+OK|")
		c.WantReply("+PONG|")
	}
	nodetest.WaitFor(t, "the tasks to end", func() bool { return nd.Executor.Tasks.Running() == 0 })
}

func TestDebugSleepTakesNoPermit(t *testing.T) {
	nd := nodetest.Start(t, 1, 2)[0]
	for range 2 * executor.MaxSlowTasks {
		nd.Client(t).Send(nodetest.Cmd("DEBUG SLEEP 600"))
	}
	other := nd.Client(t)
	nodetest.WaitFor(t, "all to sleep", func() bool {
		return strings.Count(other.Do("CLIENT LIST"), "cmd=debug|sleep") == 2*executor.MaxSlowTasks && nd.Executor.Tasks.Running() == 0 && nd.Count(stats.Parked) == 0
	})
	other.Want("DEBUG SLEEP 0.001", "+OK|")
}

// TestVirtualSleepHoldsItsClientBack sleeps for longer than one timer period of DEBUG SLEEP.
func TestVirtualSleepHoldsItsClientBack(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		a := nd.Client(t)
		began := time.Now()
		a.Send(nodetest.Cmd("DEBUG SLEEP 1.2"), nodetest.Cmd("PING"))
		a.WantReply("+OK|")
		a.WantReply("+PONG|")
		if took := time.Since(began); took < 1200*time.Millisecond {
			t.Errorf("it slept for %v", took)
		}
	})
}

func TestEnableDebugCommand(t *testing.T) {
	for _, tc := range []struct {
		setting string
		may     bool
	}{{"", true}, {"local", true}, {"yes", true}, {"no", false}} {
		settings := nodetest.DefaultSettings()
		settings.Debug = tc.setting
		nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
		c := nodes[0].Client(t)
		for _, key := range []string{"a", "b", "c", "d", "e"} { // of both nodes
			c.Want("SET "+key+" v", "+OK|")
			if reply := c.Do("DEBUG OBJECT " + key); strings.HasPrefix(reply, "+Value") != tc.may || !tc.may && reply != "-"+session.ErrDebug+"|" {
				t.Errorf("enable-debug-command %q: DEBUG OBJECT %s: %s", tc.setting, key, reply)
			}
		}
		if reply := c.Do("DEBUG SLEEP 0"); (reply == "+OK|") != tc.may {
			t.Errorf("enable-debug-command %q: DEBUG SLEEP: %s", tc.setting, reply)
		}
	}
}

// TestKeysRetriesMovedSlot moves and empties a slot while KEYS waits for its work budget. The new primary must be
// asked.
func TestKeysRetriesMovedSlot(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeyOn(0, 2, "moves")
	c, ks := nodes[0].Client(t), nodes[0].Options.Keyspace
	c.Want("SET "+key+" v", "+OK|")
	const all = 1 << 60
	if !nodes[0].Executor.WorkBudget.TryAcquire(all) {
		t.Fatal("the work budget rejects its only user")
	}
	c.Send(nodetest.Cmd("KEYS *"))
	nodetest.WaitFor(t, "KEYS to wait for the work budget", func() bool { _, waiting := nodes[0].Executor.WorkBudget.Usage(); return waiting == 1 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 1, m.Epoch
	})
	nodes[1].Client(t).Want("SET "+key+" v", "+OK|")
	ks.LockSlot(nodetest.SlotOf(key))
	ks.FlushSlot(nodetest.SlotOf(key))
	ks.UnlockSlot(nodetest.SlotOf(key))
	nodes[0].Executor.WorkBudget.Release(all)
	c.WantReply(fmt.Sprintf("*1|$%d|%s|", len(key), key))
}
