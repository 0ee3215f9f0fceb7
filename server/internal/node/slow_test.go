package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// toilRow is TOIL key, which works beside the loops until the key exists.
func toilRow() *command.Row {
	return &command.Row{
		Name: "toil", Arity: -2, Flags: command.ReadOnly | command.SelfLock | command.Slow, FirstKey: 1, LastKey: -1, KeyStep: 1,
		Group: "string", Since: "1.0.0", Summary: "A test",
		Specs: []command.KeySpec{{Flags: command.KeyRO, Search: command.SearchIndex, Index: 1, Find: command.FindRange, LastKey: -1, KeyStep: 1}},
		Fn: func(c *command.Ctx) {
			for {
				c.KS.LockSlot(c.Slot)
				_, it := testRef(c, 1)
				there := it.Exists()
				c.KS.UnlockSlot(c.Slot)
				if there {
					c.Out.OK()
					return
				}
				time.Sleep(time.Millisecond)
			}
		},
	}
}

func TestSlowCommandsLeaveTheLoopFree(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	a, b := nd.client(t), nd.client(t)
	a.send(cmd("TOIL k"), cmd("PING after"))
	waitFor(t, "the work to begin", func() bool { return nd.owner.Tasks.Running() == 1 })
	for range 10 {
		b.want("PING", "+PONG|")
	}
	if list := b.do("CLIENT LIST"); !strings.Contains(list, "cmd=toil") {
		t.Errorf("the client that waits is not listed: %s", list)
	}
	if nd.owner.Tasks.Running() != 1 {
		t.Error("others waited until the work had ended")
	}
	b.want("SET k v", "+OK|")
	a.wantReply("+OK|")
	a.wantReply("$5|after|")
}

// TestSlowKindsHaveTheirOwnPlaces takes all places of those that read keys, and more: what tells of the node answers, and all are served in the end.
func TestSlowKindsHaveTheirOwnPlaces(t *testing.T) {
	nd := startNodes(t, 1, 2)[0]
	var all []*tclient
	for range 2 * executor.MaxSlowTasks {
		c := nd.client(t)
		c.send(cmd("TOIL k"), cmd("PING"))
		all = append(all, c)
	}
	waitFor(t, "all places to be taken", func() bool {
		return nd.owner.Tasks.Running() == executor.MaxSlowTasks && nd.count(stats.Parked) == executor.MaxSlowTasks
	})
	other := nd.client(t)
	for _, line := range []string{"INFO", "CLUSTER SLOTS", "CLUSTER STATUS", "CLIENT LIST"} {
		if reply := other.do(line); reply == "" || reply[0] == '-' {
			t.Errorf("%s: %q", line, reply)
		}
	}
	other.want("SET k v", "+OK|")
	for _, c := range all {
		c.wantReply("+OK|")
		c.wantReply("+PONG|")
	}
	waitFor(t, "the tasks to end", func() bool { return nd.owner.Tasks.Running() == 0 })
}

func TestSleepersTakeNoPlace(t *testing.T) {
	nd := startNodes(t, 1, 2)[0]
	for range 2 * executor.MaxSlowTasks {
		nd.client(t).send(cmd("DEBUG SLEEP 600"))
	}
	other := nd.client(t)
	waitFor(t, "all to sleep", func() bool {
		return strings.Count(other.do("CLIENT LIST"), "cmd=debug|sleep") == 2*executor.MaxSlowTasks && nd.owner.Tasks.Running() == 0 && nd.count(stats.Parked) == 0
	})
	other.want("DEBUG SLEEP 0.001", "+OK|")
}

// TestVirtualSleepHoldsItsClientBack has a client sleep for longer than it is looked after at a time.
func TestVirtualSleepHoldsItsClientBack(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd := startNodes(t, 1, 1)[0]
		a := nd.client(t)
		began := time.Now()
		a.send(cmd("DEBUG SLEEP 1.2"), cmd("PING"))
		a.wantReply("+OK|")
		a.wantReply("+PONG|")
		if took := time.Since(began); took < 1200*time.Millisecond {
			t.Errorf("it slept for %v", took)
		}
	})
}

func TestWhoMayDebug(t *testing.T) {
	for _, tc := range []struct {
		setting string
		may     bool
	}{{"", true}, {"local", true}, {"yes", true}, {"no", false}} {
		settings := testSettings
		settings.Debug = tc.setting
		nodes := startSome(t, 2, 2, 1, settings)
		c := nodes[0].client(t)
		for _, key := range []string{"a", "b", "c", "d", "e"} { // of both nodes
			c.want("SET "+key+" v", "+OK|")
			if reply := c.do("DEBUG OBJECT " + key); strings.HasPrefix(reply, "+Value") != tc.may || !tc.may && reply != "-"+session.ErrDebug+"|" {
				t.Errorf("enable-debug-command %q: DEBUG OBJECT %s: %s", tc.setting, key, reply)
			}
		}
		if reply := c.do("DEBUG SLEEP 0"); (reply == "+OK|") != tc.may {
			t.Errorf("enable-debug-command %q: DEBUG SLEEP: %s", tc.setting, reply)
		}
	}
}

// TestKeysBeginsAnew has a slot move, and leave nothing behind, while KEYS waits for room after it has seen the slot: the next owner is asked.
func TestKeysBeginsAnew(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	key := keyOn(0, 2, "moves")
	c, ks := nodes[0].client(t), nodes[0].opt.Keyspace
	c.want("SET "+key+" v", "+OK|")
	const all = 1 << 60
	if !nodes[0].owner.Workroom.Try(all) {
		t.Fatal("there is no room for who is alone")
	}
	c.send(cmd("KEYS *"))
	waitFor(t, "KEYS to wait for room", func() bool { _, waiting := nodes[0].owner.Workroom.Taken(); return waiting == 1 })
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = 1, m.Epoch })
	nodes[1].client(t).want("SET "+key+" v", "+OK|")
	ks.LockSlot(slotOf(key))
	ks.FlushSlot(slotOf(key))
	ks.UnlockSlot(slotOf(key))
	nodes[0].owner.Workroom.Give(all)
	c.wantReply(fmt.Sprintf("*1|$%d|%s|", len(key), key))
}
