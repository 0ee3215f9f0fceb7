package routing

import (
	"crypto/sha512"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Long removals, local and forwarded, keep their position in a pipeline, and survive a failover.
func TestSlicedWrites(t *testing.T) {
	nodetest.SkipHeavy(t)
	const size, part = 72000, 17000
	key := nodetest.KeyOn(0, 2, "k")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	nodes, tag := []*nodetest.Node{primary, replica}, "{"+key+"}"
	var members, pairs strings.Builder
	for i := range size {
		fmt.Fprint(&members, " member", strings.Repeat("-", 56), i)
		fmt.Fprint(&pairs, " ", i, " m", i)
	}
	c := primary.Client(t)
	c.Do("SADD " + tag + "s" + members.String())
	c.Do("RPUSH " + tag + "l" + members.String())
	c.Do("ZADD " + tag + "z" + pairs.String())
	for i, nd := range nodes {
		c := nd.Client(t)
		run := func(line, count string, left int) string {
			t.Helper()
			c.Send(nodetest.Cmd(count), nodetest.Cmd(line), nodetest.Cmd(count))
			c.WantReply(fmt.Sprint(":", left+part, "|"))
			defer c.WantReply(fmt.Sprint(":", left, "|"))
			return c.Reply()
		}
		if got := run("SPOP "+tag+"s 17000", "SCARD "+tag+"s", size-(i+1)*part); strings.Count(got, "member") != part {
			t.Errorf("SPOP: %.80s", got)
		}
		if want := c.Do("LRANGE " + tag + "l 0 16999"); run("LPOP "+tag+"l 17000", "LLEN "+tag+"l", size-(i+1)*part) != want {
			t.Error("LPOP differs from LRANGE")
		}
		if want := c.Do("ZREVRANGE " + tag + "z 0 16999 WITHSCORES"); run("ZPOPMAX "+tag+"z 17000", "ZCARD "+tag+"z", size-(2*i+1)*part) != want {
			t.Error("ZPOPMAX differs from ZREVRANGE")
		}
		run(fmt.Sprint("ZREMRANGEBYSCORE ", tag, "z 1 ", (i+1)*part), "ZCARD "+tag+"z", size-(2*i+2)*part)
	}
	c = replica.Client(t)
	c.Want("ZRANGE "+tag+"z 0 1", "*2|$2|m0|$6|m34001|")
	c.Do("RPUSH " + tag + "l" + strings.Repeat(" x 1 y", 20000))
	c.Want("LREM "+tag+"l 0 1", ":20000|")
	c.Want("LREM "+tag+"l -19999 x", ":19999|")
	if list := c.Do("LRANGE " + tag + "l -20001 -1"); list != "*20001|$1|x|"+strings.Repeat("$1|y|", 20000) {
		t.Errorf("after LREM: %.80s", list)
	}
	c.Multi("SPOP " + tag + "s 17000") // runs in one piece on the primary
	state := func() string {
		return c.Do("SORT_RO "+tag+"s ALPHA") + c.Do("LRANGE "+tag+"l 0 -1") + c.Do("ZRANGE "+tag+"z 0 -1")
	}
	before := state()
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
		m.Slots[nodetest.SlotOf(key)].Epoch = m.Epoch
	})
	if state() != before {
		t.Error("the promoted replica differs")
	}
	if got := c.Do("SPOP " + tag + "s 99999"); strings.Count(got, "member") != size-3*part {
		t.Errorf("SPOP of all members: %.80s", got)
	}
	c.Want("EXISTS "+tag+"s", ":0|")
}

// The driver interleaves the slices of two removals, so the shorter one ends first.
func TestSlicedWriteYieldsDriver(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodetest.Raced(t)
	nd := nodetest.Start(t, 1, 1)[0]
	c, l, replies := nd.Client(t), nd.Loops[0], nodetest.NewReplyCollector()
	c.Do("RPUSH long" + strings.Repeat(" abcd", 300_000))
	c.Do("RPUSH short" + strings.Repeat(" abcd", 70_000))
	nodetest.OnLoop(t, l, func() {
		l.Router.Dispatch(replies.NewRequest(l, "LREM long 0 abcd"))
		nd.Keyspace.LockSlot(nodetest.SlotOf("long")) // gives it no head start
		l.Router.Dispatch(replies.NewRequest(l, "LREM short 0 abcd"))
		nd.Keyspace.UnlockSlot(nodetest.SlotOf("long"))
	})
	replies.Want(t, ":70000\r\n")
	replies.Want(t, ":300000\r\n")
	c.Want("EXISTS long short", ":0|")
}

// The payload of a RESTORE and the effects of an SPOP cross the replication stream once, pre-sent or not.
func TestLongEffectsAreSentOnce(t *testing.T) {
	nodetest.SkipHeavy(t)
	key := nodetest.KeyOn(0, 2, "k")
	add := []string{"SADD", key}
	for i := range 18000 {
		add = append(add, fmt.Sprintf("%x", sha512.Sum512([]byte(strconv.Itoa(i)))))
	}
	for _, level := range []int{feature.OneRound - 1, feature.OneRound} {
		primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
		primary.SetLevel(level)
		replica.SetLevel(level)
		c := primary.Client(t)
		c.Send(nodetest.Encode(add...), nodetest.Cmd("DUMP "+key))
		c.WantReply(":18000|")
		size, _ := strconv.Atoi(strings.Trim(c.ReadLine(), "$|\r\n"))
		payload := make([]byte, size+2)
		if _, err := nodetest.ReadFull(c.Reader, payload); err != nil {
			t.Fatal(err)
		}
		c.Want("DEL "+key, ":1|")
		for _, raw := range []string{nodetest.Encode("RESTORE", key, "0", string(payload[:size])), nodetest.Cmd("SPOP " + key + " 17000")} {
			before := primary.Count(stats.ReplOut)
			c.Send(raw)
			reply := c.Reply()
			if sent := primary.Count(stats.ReplOut) - before; reply[0] == '-' || sent > int64(size)*3/2 {
				t.Errorf("level %d: %.20q replied %.40q, and sent %d bytes for a set of %d", level, raw, reply, sent, size)
			}
		}
		left := c.Do("SORT_RO " + key + " ALPHA")
		nodetest.ChangeMap([]*nodetest.Node{primary, replica}, func(m *ring.Map) {
			nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
			m.Slots[nodetest.SlotOf(key)].Epoch = m.Epoch
		})
		replica.Client(t).Want("SORT_RO "+key+" ALPHA", left)
	}
}
