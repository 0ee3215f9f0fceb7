package transactions

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// watchFixture is a test fixture whose client watches a key on node 0, and a second key.
type watchFixture struct {
	*testing.T
	nodes     []*nodetest.Node
	c, other  *nodetest.Client
	key, more string
}

// watch creates the key with the given command, and watches both keys.
func (w *watchFixture) watch(line string) {
	w.other.Do("DEL " + w.key)
	w.other.Do(line)
	w.c.Want("WATCH "+w.more+" "+w.key, "+OK|")
}

// expire lets the key or a field expire after WATCH, without any access that would delete it.
func (w *watchFixture) expire(create, expire, isThere string) {
	for ms := 10; ; ms *= 2 {
		w.other.Do("DEL " + w.key)
		w.other.Do(create)
		w.other.Do(fmt.Sprintf(expire, ms))
		end := time.Now().Add(time.Duration(ms+2) * time.Millisecond)
		if w.c.Want("WATCH "+w.more+" "+w.key, "+OK|"); w.other.Do(isThere) == ":1|" {
			nodetest.WaitFor(w, "the time to pass", func() bool { return time.Now().After(end) })
			return
		}
		w.c.Want("UNWATCH", "+OK|")
	}
}

// swap swaps the primary and the replica of the key's slot.
func (w *watchFixture) swap(from, to ring.Index) {
	slot := nodetest.SlotOf(w.key)
	nodetest.WaitFor(w, "the replica to have everything", func() bool {
		w.nodes[from].Ownership.WakeAll()
		return w.nodes[from].Replicator.Quiescent(slot)
	})
	nodetest.ChangeMap(w.nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, to, from) })
	nodetest.WaitFor(w, "the replicas to sync", func() bool { return w.nodes[to].ReplicaIsLive(w.nodes[from], slot) })
}

// watchedChanges each watch the key and then change it. The returned cleanup, if any, runs after the transaction.
var watchedChanges = []struct {
	name string
	do   func(w *watchFixture) (after func())
}{
	{"it expires", func(w *watchFixture) func() {
		w.expire("SET "+w.key+" 1", "PEXPIRE "+w.key+" %d", "EXISTS "+w.key)
		return nil
	}},
	{"a field expires", func(w *watchFixture) func() {
		w.expire("HSET "+w.key+" f 1 g 2", "HPEXPIRE "+w.key+" %d FIELDS 1 f", "HEXISTS "+w.key+" f")
		return nil
	}},
	{"it is removed when it has expired", func(w *watchFixture) func() {
		w.watch("SET " + w.key + " 1 EX 1000")
		w.remove(func(nd *nodetest.Node) {
			nd.Keyspace.ExpireSlice(time.Now().Add(time.Hour).UnixMilli(), time.Second, w.isSlot)
		})
		return nil
	}},
	{"it is evicted", func(w *watchFixture) func() {
		w.watch("SET " + w.key + " 1")
		w.nodes[0].Keyspace.SetEviction(store.AllKeysRandom, 5)
		w.remove(func(nd *nodetest.Node) { nd.Keyspace.Evict(time.Now().UnixMilli(), 1, 10*time.Millisecond, w.isSlot) })
		return nil
	}},
	{"FLUSHALL", func(w *watchFixture) func() { return w.by("FLUSHALL") }},
	{"FLUSHDB", func(w *watchFixture) func() { return w.by("FLUSHDB") }},
	{"SWAPDB", func(w *watchFixture) func() { return w.by("SWAPDB 0 1") }},
	{"a command with keys of one primary", func(w *watchFixture) func() { return w.by("RENAME " + w.key + " " + nodetest.KeyOn(0, 3, "new")) }},
	{"a command with keys of two primaries", func(w *watchFixture) func() { return w.by("RENAME " + w.key + " " + nodetest.KeyOn(2, 3, "new")) }},
	{"a script that has not declared it", func(w *watchFixture) func() {
		return w.by("EVAL return(redis.call('INCR','" + w.key + "')) 1 " + nodetest.KeyOn(2, 3, "new"))
	}},
	{"its replica takes over, and changes it", func(w *watchFixture) func() {
		w.watch("SET " + w.key + " 1")
		w.swap(0, 1)
		w.other.Want("INCR "+w.key, ":2|")
		return func() { w.swap(1, 0) }
	}},
	{"it changes while its slot is elsewhere", func(w *watchFixture) func() {
		w.watch("SET " + w.key + " 1")
		w.swap(0, 1)
		w.other.Want("INCR "+w.key, ":2|")
		w.swap(1, 0)
		return nil
	}},
}

func (w *watchFixture) by(line string) func() {
	w.watch("SET " + w.key + " 1")
	if reply := w.other.Do(line); reply[0] == '-' {
		w.Fatalf("%s: %s", line, reply)
	}
	return nil
}

func (w *watchFixture) isSlot(slot uint16) bool { return slot == nodetest.SlotOf(w.key) }

// remove repeats background work on the primary until the key's slot is empty.
func (w *watchFixture) remove(work func(nd *nodetest.Node)) {
	nodetest.WaitFor(w, "the key to be removed", func() bool {
		work(w.nodes[0])
		return w.nodes[0].Keyspace.SlotKeys(nodetest.SlotOf(w.key)) == 0
	})
}

// TestWatchMissesNothing changes a watched key by expiry, eviction, flushes, failovers and indirect writes. It tries
// reads, writes and scripts, in one slot, on one primary and on two.
func TestWatchMissesNothing(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.StartReplicated(t)
	key := nodetest.KeyOn(0, 3, "watched")
	turn := 0
	for _, where := range []struct{ name, more string }{
		{"one slot", "{" + key + "}"}, {"one primary", nodetest.KeyOn(0, 3, "more")}, {"two primaries", nodetest.KeyOn(1, 3, "more")},
	} {
		for _, line := range []string{"SET " + where.more + " 1", "EXISTS " + where.more, "EVAL return(redis.call('DEL',KEYS[1])) 1 " + where.more} {
			for _, change := range watchedChanges {
				turn++
				t.Run(where.name+"/"+line[:3]+"/"+change.name, func(t *testing.T) {
					w := &watchFixture{T: t, nodes: nodes, c: nodes[(turn+turn/3)%3].Client(t), other: nodes[2].Client(t), key: key, more: where.more}
					w.other.Want("FLUSHALL", "+OK|")
					after := change.do(w)
					w.c.WantMulti("*-1|", line)
					if after != nil {
						after()
					}
					w.watch("SET " + key + " 1")
					if reply := w.c.Multi(line); reply[:3] != "*1|" {
						t.Errorf("without a change: %q", reply)
					}
				})
			}
		}
	}
}
