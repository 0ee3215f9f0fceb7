package transactions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// startStalledAcross is like startStalled, with the slot of "to" on node 1. It first runs the given commands.
func startStalledAcross(t *testing.T, before func(j *stalledCluster), lines ...string) *stalledCluster {
	j := &stalledCluster{T: t}
	j.nodes, j.proxies = startProxiedWith(t, layouts[2], [2]string{"from", "to"}, 100*nodetest.Timeout, 10*time.Second)
	for _, nd := range j.nodes {
		nd.SetHold(100 * nodetest.Timeout)
	}
	j.first = j.nodes[0].Client(t)
	for _, line := range lines {
		j.first.Do(line)
	}
	if before != nil {
		before(j)
	}
	j.proxies[0].allow(0)
	j.first.SendMulti("INCR {from}n", "INCR {to}n")
	nodetest.WaitFor(t, "the first transaction to wait", j.proxies[0].isCut)
	return j
}

// queueAll queues requests, whose commands are separated by commas, through nodes 1 and 2.
func (sc *stalledCluster) queueAll(requests ...string) (clients []*nodetest.Client) {
	for i, r := range requests {
		clients = append(clients, sc.queue(sc.nodes[1+i%2].Client(sc), strings.Split(r, ",")...))
	}
	return clients
}

const moveLeft, moveRight = "LMOVE from to LEFT RIGHT", "RPOPLPUSH from to"

// A group's replies and effects equal those of its members in sequence on one slot.
func TestCrossNodeGroupIsSerial(t *testing.T) {
	nodetest.Raced(t)
	requests := []string{
		moveLeft, moveLeft, moveRight, moveRight, "MULTI,LPUSH from x,INCR to,EXEC", moveLeft, moveLeft, moveLeft, moveLeft,
		"MULTI,RPUSH from y,SET to text,EXEC", moveLeft, moveLeft, "MULTI,DEL from,TYPE to,EXEC", moveLeft, moveLeft,
		"MULTI,SET from text,DEL to,EXEC", moveRight, moveRight, "LMOVE from to UP DOWN", "LMOVE from to UP DOWN",
		"MULTI,DEL from,RPUSH from 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19,LLEN to,EXEC",
	}
	for range 10 { // more rounds than one group takes
		requests = append(requests, moveLeft, moveRight)
	}
	requests = append(requests, "MULTI,DEL from,LRANGE to 0 -1,EXEC")
	j := startStalledAcross(t, nil, "RPUSH from a b c d e", "RPUSH {m}from a b c d e")
	clients := j.queueAll(requests...)
	j.proxies[0].allow(-1)
	model, tagged := j.nodes[2].Client(t), strings.NewReplacer("from", "{m}from", "to", "{m}to")
	for i, c := range clients {
		var want string
		for line := range strings.SplitSeq(requests[i], ",") {
			want = model.Do(tagged.Replace(line))
		}
		if got := c.Reply(); got != want {
			t.Errorf("request %d, %s: got %q, want %q", i, requests[i], got, want)
		}
	}
}

// The coordinator dies before it replies, with or without the group's prepare record on its replica.
func TestCrossNodeGroupAppliesOnce(t *testing.T) {
	for _, frames := range []int{4, 5} { // three for the first transaction, and two for the group
		j := startStalledAcross(t, nil, "RPUSH from a b c d e")
		clients := j.queueAll(moveLeft, moveLeft, moveLeft)
		j.proxies[0].dropAcksAfter(2)
		j.proxies[0].allow(2)
		j.first.WantReply("*2|:1|:1|")
		j.proxies[0].Lock()
		j.proxies[0].allowed = frames - 2
		j.proxies[0].healed.Broadcast()
		j.proxies[0].Unlock()
		nodetest.WaitFor(t, "the group to prepare", func() bool { return j.proxies[0].passed() >= frames })
		killFirst(j.nodes, j.proxies, layouts[2], [2]string{"from", "to"})
		seen := map[string]bool{}
		for _, c := range clients {
			seen[c.Reply()] = true
		}
		if !seen["$1|a|"] || !seen["$1|b|"] || !seen["$1|c|"] {
			t.Errorf("%d frames: the replies are %v", frames, seen)
		}
		j.nodes[2].Client(t).WantMulti("*2|:2|*3|$1|a|$1|b|$1|c|", "LLEN from", "LRANGE to 0 -1")
	}
}

// A group serves blocked clients and invalidates watched keys. If it is rolled back, its events appear only once.
func TestCrossNodeGroupObservers(t *testing.T) {
	for _, size := range []int{1, 800 << 10} { // the long reply rolls the group back
		var sub, blocked, watcher *nodetest.Client
		j := startStalledAcross(t, func(j *stalledCluster) {
			j.nodes[1].SetNotifications("Kl")
			sub, blocked, watcher = j.nodes[1].Subscriber(t, "__keyspace@0__:to"), j.nodes[2].Client(t), j.nodes[2].Client(t)
			blocked.Block(t, j.nodes[1], 1, "BLPOP {to}other 0")
			watcher.Want("WATCH to", "+OK|")
		}, "RPUSH from a a a", fmt.Sprint("SETRANGE {to}long ", size-1, " x"))
		clients := j.queueAll(moveLeft, moveLeft, "RPOPLPUSH from {to}other", "MULTI,INCR {from}n,GET {to}long,EXEC")
		j.proxies[0].allow(-1)
		for _, c := range clients[:3] {
			c.WantReply("$1|a|")
		}
		if got := clients[3].Reply(); !strings.HasPrefix(got, fmt.Sprintf("*2|:2|$%d|", size)) {
			t.Errorf("got %.40q", got)
		}
		blocked.WantReply("*2|$9|{to}other|$1|a|")
		watcher.WantMulti("*-1|", "DEL from", "DEL to")
		watcher.Want("LPUSH to b", ":3|")
		for _, event := range []string{"rpush", "rpush", "lpush"} {
			sub.WantReply(nodetest.Push("*", "message", "__keyspace@0__:to", event))
		}
	}
}
