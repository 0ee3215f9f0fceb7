package routing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// longSize is the smallest number of elements that is long work.
const longSize = command.OffloadThreshold

// TestRelayedLongReadLeavesTheLoop sends long reads as a third node relays them, each with a write behind it.
func TestRelayedLongReadLeavesTheLoop(t *testing.T) {
	nodes, key := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings()), nodetest.KeyOn(0, 2, "list")
	nd, p, c := nodes[0], nodes[1].DialPeer(t, nodes[0]), nodes[0].Client(t)
	admissions := make(chan command.Admission, 8)
	nodetest.OnLoop(t, nd.Loops[0], func() {
		ctx := &nd.Loops[0].Executor.Ctx
		admit := ctx.ReserveOffload
		ctx.ReserveOffload = func(bytes int64) command.Admission {
			answer := admit(bytes)
			admissions <- answer
			return answer
		}
	})
	for line, want := range map[string]command.Admission{"LRANGE " + key + " 0 -1": command.AdmitJob, "SORT_RO " + key: command.AdmitLocked} {
		c.Want("RPUSH "+key+strings.Repeat(" 1", longSize), fmt.Sprint(":", longSize, "|"))
		p.SendRequest(bus.Header{ID: 1, Hops: 2}, nodetest.Cmd(line))
		p.SendRequest(bus.Header{ID: 2, Hops: 2}, nodetest.Cmd("DEL "+key))
		if id, reply := p.ReadReply(); id != 1 || !strings.HasPrefix(reply, fmt.Sprint("*", longSize)) {
			t.Fatalf("%s: the first reply is %.20q, to request %d", line, reply, id)
		}
		if p.ReadReply(); len(admissions) != 1 || <-admissions != want {
			t.Fatalf("%s was not admitted as %d", line, want)
		}
	}
	release := exhaustBudget(t, nd)
	p.SendRequest(bus.Header{ID: 3, Hops: 2}, nodetest.Cmd("MGET"+strings.Repeat(" "+key, longSize)))
	waitQueued(t, nd, 1)
	release()
	if _, reply := p.ReadReply(); !strings.HasPrefix(reply, fmt.Sprint("*", longSize)) {
		t.Errorf("MGET: %.20q", reply)
	}
}

// waitForShortHeld waits until the node holds a request, which must not be a long one.
func waitForShortHeld(t *testing.T, nd *nodetest.Node) {
	t.Helper()
	var held router.HoldStats
	nodetest.WaitFor(t, "a held request", func() bool {
		nodetest.OnLoop(t, nd.Loops[0], func() { held = nd.Loops[0].Router.HoldStats() })
		return held.Requests > 0
	})
	if held.Bytes > 100 {
		t.Fatalf("%d bytes are held, and parsed for each retry", held.Bytes)
	}
}

func unlockSlot(t *testing.T, nd *nodetest.Node, key string) {
	t.Helper()
	nodetest.SetSlotLocked(nd, key, false)
	nodetest.OnLoop(t, nd.Loops[0], nd.Loops[0].Router.RetryHeld)
}

// TestLongMGETWaitsForLockedSlot locks the slot of few or of most keys. In a cluster, the few are read separately.
// Otherwise the MGET must start over as a job.
func TestLongMGETWaitsForLockedSlot(t *testing.T) {
	for n := 1; n <= 2; n++ {
		nodes := nodetest.Start(t, n, 1)
		nd, few, most := nodes[0], nodetest.KeyOn(0, n, "few"), nodetest.KeyOn(0, n, "most")
		for _, locked := range []string{few, most} {
			c := nodes[n-1].Client(t)
			c.Want("MSET "+few+" f "+most+" m", "+OK|")
			nodetest.SetSlotLocked(nd, locked, true)
			c.Send(nodetest.Cmd("MGET "+few+strings.Repeat(" "+most, longSize)+" "+few), nodetest.Cmd("DEL "+few+" "+most))
			waitForShortHeld(t, nd)
			if n == 1 || locked == most {
				release := exhaustBudget(t, nd)
				unlockSlot(t, nd, locked)
				waitQueued(t, nd, 1)
				release()
			} else {
				unlockSlot(t, nd, locked)
			}
			if got := c.Reply(); got != fmt.Sprint("*", longSize+2, "|$1|f|", strings.Repeat("$1|m|", longSize), "$1|f|") {
				t.Errorf("%d nodes, %s locked: %.60s", n, locked, got)
			}
			c.WantReply(":2|")
			exhaustBudget(t, nd)() // none has leaked
		}
	}
}

// TestLongMGETTimesOut leaves the slot of few or of most keys without a primary.
func TestLongMGETTimesOut(t *testing.T) {
	few, most := nodetest.KeyOn(0, 2, "few"), nodetest.KeyOn(0, 2, "most")
	for _, lost := range []string{few, most} {
		nodes := nodetest.Start(t, 2, 1)
		nodes[0].SetHold(time.Millisecond)
		c, release := nodes[0].Client(t), exhaustBudget(t, nodes[0])
		c.Send(nodetest.Cmd("MGET " + few + strings.Repeat(" "+most, longSize)))
		waitQueued(t, nodes[0], 1)
		setPrimaries(nodes, map[string]int{lost: int(ring.None)})
		release()
		if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN") {
			t.Errorf("%s lost: %.60s", lost, got)
		}
		exhaustBudget(t, nodes[0])() // none has leaked
	}
}

// TestLongMGETFollowsItsSlot moves the slot of a queued MGET, local or forwarded. The new primary must queue it too.
func TestLongMGETFollowsItsSlot(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "key")
	for via := range 2 {
		primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
		nodes := []*nodetest.Node{primary, replica}
		c := nodes[via].Client(t)
		c.Want("SET "+key+" v", "+OK|")
		releaseOld, releaseNew := exhaustBudget(t, primary), exhaustBudget(t, replica)
		c.Send(nodetest.Cmd("MGET"+strings.Repeat(" "+key, longSize)), nodetest.Cmd("DEL "+key))
		waitQueued(t, primary, 1)
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
			m.Slots[nodetest.SlotOf(key)].Epoch = m.Epoch
		})
		releaseOld()
		waitQueued(t, replica, 1)
		releaseNew()
		if got := c.Reply(); got != fmt.Sprint("*", longSize, "|", strings.Repeat("$1|v|", longSize)) {
			t.Errorf("through node %d: %.60s", via, got)
		}
		c.WantReply(":1|")
	}
}

func replyTo(t *testing.T, what string, c *nodetest.ReplyCollector) string {
	t.Helper()
	nodetest.WaitFor(t, "the reply to "+what, func() bool { return len(c.Replies) > 0 })
	return <-c.Replies
}

// TestFieldExpiryRestartsIncrementalRead removes an expired field between two steps. The reply must stay well-formed.
func TestFieldExpiryRestartsIncrementalRead(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, l, reader := nd.Client(t), nd.Loops[0], nodetest.NewReplyCollector()
	fillHash(c, "h", longSize+1)
	c.Want("HEXPIRE h 1000 FIELDS 1 f7", "*1|:1|")
	nodetest.OnLoop(t, l, func() {
		l.Router.Dispatch(reader.NewRequest(l, "HKEYS h"))
		slot := nodetest.SlotOf("h")
		nd.Keyspace.LockSlot(slot)
		defer nd.Keyspace.UnlockSlot(slot)
		r, later := nd.Keyspace.Ref(slot, 0, []byte("h")), time.Now().Add(time.Hour).UnixMilli()
		h := nd.Keyspace.Hash(r, nd.Keyspace.Lookup(r, later, 0), later, false)
		h.ExpireFields()
	})
	if got := replyTo(t, "HKEYS", reader); !strings.HasPrefix(got, fmt.Sprint("*", longSize, "\r")) || strings.Count(got, "$") != longSize {
		t.Errorf("HKEYS: %.20q with %d fields", got, strings.Count(got, "$"))
	}
}

// TestCrowdTakesTurns sends three commands that copy their input in one batch, in which only the first may run.
func TestCrowdTakesTurns(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	l, members := nd.Loops[0], new(strings.Builder)
	for i := range longSize {
		fmt.Fprint(members, " ", i)
	}
	nd.Client(t).Want("SADD {t}s"+members.String(), fmt.Sprint(":", longSize, "|"))
	for _, line := range []string{"SUNION {t}s {t}none", "SORT_RO {t}s", "SORT_RO {t}s GET {t}*", "SORT {t}s GET {t}* STORE {t}out"} {
		crowd := []*nodetest.ReplyCollector{nodetest.NewReplyCollector(), nodetest.NewReplyCollector(), nodetest.NewReplyCollector()}
		nodetest.OnLoop(t, l, func() {
			for _, c := range crowd {
				l.Router.DispatchOrHold(*c.NewRequest(l, line))
			}
			l.Executor.StartQueued()
			if waiting := nd.Executor.QueuedWork() + l.Router.Held(); waiting != 2 {
				t.Errorf("%s: %d of 3 wait", line, waiting)
			}
		})
		for _, c := range crowd {
			if got := replyTo(t, line, c); !strings.HasPrefix(got[1:], fmt.Sprint(longSize, "\r")) {
				t.Errorf("%s: %.20q", line, got)
			}
		}
	}
}

// TestMultiWithLongReadRunsOnce has such a MULTI wait for its turn. It must keep its watches and its place in the
// pipeline, and repeat no write.
func TestMultiWithLongReadRunsOnce(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "t")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	list, counter, other := "{"+key+"}l", "{"+key+"}n", primary.Client(t)
	count, all := 0, fmt.Sprint("*", longSize+1, "|", strings.Repeat("$1|1|", longSize+1))
	for _, nd := range []*nodetest.Node{primary, replica} {
		for read, want := range map[string]string{"LRANGE " + list + " 0 -1": all, "SORT_RO " + list: all} {
			c := nd.Client(t)
			c.Want("RPUSH "+list+strings.Repeat(" 1", longSize), fmt.Sprint(":", longSize, "|"))
			c.Want("WATCH "+list, "+OK|")
			release := exhaustBudget(t, primary)
			count++
			for _, line := range []string{"MULTI", "INCR " + counter, "RPUSH " + list + " 1", read, "DEL " + list} {
				c.Do(line)
			}
			c.Send(nodetest.Cmd("EXEC"), nodetest.Cmd("INCR "+counter))
			waitQueued(t, primary, 1)
			other.Want("SET "+key+" unwatched", "+OK|")
			other.Want("LLEN "+list, fmt.Sprint(":", longSize, "|"))
			release()
			if got := c.Reply(); got != fmt.Sprint("*4|:", count, "|:", longSize+1, "|", want, ":1|") {
				t.Fatalf("%s: %.60s", read, got)
			}
			count++
			c.WantReply(fmt.Sprint(":", count, "|"))
		}
	}
}

// TestWaitingLongMGETYieldsItsBudget lets the missing keys wait for long. They may be held behind a request in the work
// queue, which would never start if it needs the budget that the MGET holds.
func TestWaitingLongMGETYieldsItsBudget(t *testing.T) {
	nd, few, most := nodetest.Start(t, 2, 1)[0], nodetest.KeyOn(0, 2, "few"), nodetest.KeyOn(0, 2, "most")
	nd.SetHold(time.Hour)
	c := nd.Client(t)
	c.Want("MSET "+few+" f "+most+" m", "+OK|")
	nodetest.SetSlotLocked(nd, few, true)
	c.Send(nodetest.Cmd("MGET " + few + strings.Repeat(" "+most, longSize)))
	waitForShortHeld(t, nd)
	exhaustBudget(t, nd)()
	unlockSlot(t, nd, few)
	if got := c.Reply(); got != fmt.Sprint("*", longSize+1, "|$1|f|", strings.Repeat("$1|m|", longSize)) {
		t.Errorf("MGET: %.60s", got)
	}
	exhaustBudget(t, nd)() // none has leaked
}

// TestRolledBackMultiCountsOnce checks the statistics of a MULTI that has waited for its turn.
func TestRolledBackMultiCountsOnce(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("RPUSH l"+strings.Repeat(" 1", longSize), fmt.Sprint(":", longSize, "|"))
	release := exhaustBudget(t, nd)
	c.SendMulti("INCR {l}n", "SORT_RO l LIMIT 0 1")
	waitQueued(t, nd, 1)
	release()
	c.WantReply("*2|:1|*1|$1|1|")
	info := c.Do("INFO commandstats")
	for _, name := range []string{"incr", "sort_ro", "exec"} {
		if !strings.Contains(info, "cmdstat_"+name+":calls=1,") {
			t.Errorf("%s is not counted once: %s", name, info)
		}
	}
}
