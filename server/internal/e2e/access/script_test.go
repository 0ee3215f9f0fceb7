package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	// spin exceeds the memory budget of a script on an event loop, so that it restarts as a long-running one.
	spin = "local s = string.rep('x', 5e6) "
	// trespass writes its first key, and then a forbidden key of the same slot.
	trespass    = "redis.call('incr', KEYS[1]) return redis.call('set', 'no{' .. KEYS[1] .. '}', 1)"
	scriptNoKey = "-ERR ACL failure in script: No permissions to access a key"
	unknownUser = "-NOPERM the user of this script is unknown"
)

func TestScriptTouchesAForbiddenKey(t *testing.T) {
	throughEach(t, nodetest.StartReplicated(t), func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		c, k := login(t, nd), key(0, "ok")
		for _, call := range []string{
			nodetest.Eval(trespass, k),
			nodetest.Eval(trespass+" -- group commit", k, key(0, "ok-other")),
			nodetest.Eval(trespass+" -- across nodes", k, key(1, "ok")),
			nodetest.Eval(spin+trespass, k),
			nodetest.Eval("local KEYS = {'" + k + "'} " + trespass),
			nodetest.Encode("EVAL", trespass+" -- in chunks", "1", k, strings.Repeat("x", bus.LongFrame)),
		} {
			c.Send(call)
			wantIn(t, c.Reply(), scriptNoKey)
			c.SendRawMulti(call)
			wantIn(t, c.Reply(), "*1|"+scriptNoKey)
		}
		admin.Want("GET "+k, "$2|12|")
		admin.Want("DBSIZE", ":1|")
		c.Send(nodetest.Eval(trespass, "no"))
		c.WantReply(noKey)
		c.Send(nodetest.Eval("local f = redis.acl_check_cmd return {f('get', 'ok'), f('get', 'no'), f('publish', 'no', 1), f('get')}", k))
		c.WantReply("*4|:1|$-1|$-1|$-1|")
	})
}

// Node 0 coordinates a batch, and node 1 runs its script.
func TestBatchedScriptKeepsItsUser(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	grant(t, nodes, "+@all ~ok*")
	link, k, number := nodes[2].DialPeer(t, nodes[0]), key(1, "ok"), uint64(0)
	var reply string
	nodetest.WaitFor(t, "the script to run within its budget", func() bool {
		number++
		var b command.BatchBuilder
		b.Add([]byte(nodetest.Eval(fmt.Sprint(trespass, " -- ", number), k)), []uint16{0, nodetest.SlotOf(k)})
		payload := b.Append(bus.AppendUser(writeid.ID{Origin: 7, Number: number, Low: number}.Append(nil), "app"), 0)
		h := bus.Header{Type: bus.FrameUserRequest, Flags: bus.FlagWriteID, ID: 1, Hops: 1, Epoch: 1, Bytes: uint32(len(payload))}
		if _, err := link.Conn.Write(append(bus.AppendHeader(nil, h), payload...)); err != nil {
			t.Fatal(err)
		}
		_, reply = link.ReadReply()
		return reply != string(command.EmptyBatchReply)
	})
	wantIn(t, reply, "*1\r\n"+scriptNoKey)
	login(t, nodes[2]).Want("GET "+k, "$1|1|")
}

func TestScriptKeepsItsUserAfterAFailover(t *testing.T) {
	nodetest.Raced(t)
	for to := range ring.Index(2) { // the client's own node, and another
		nodes, c, link := startWithFakePrimary(t)
		c.Send(nodetest.Eval(trespass, key(2, "ok")))
		link.ReadRequest()
		failOver(nodes, link, to)
		wantIn(t, c.Reply(), scriptNoKey)
	}
}

func TestScriptKeepsItsUserWhenRelayedAndHeld(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	grant(t, nodes, "+@all ~*")
	c, k := login(t, nodes[0]), key(1, "ok")
	nodetest.ChangeMap(nodes[1:], func(m *ring.Map) { m.Slots[nodetest.SlotOf(k)].Primary = 2 })
	nodes[2].SetLease(0)
	c.Send(nodetest.Eval(trespass, k))
	nodetest.WaitForHeld(t, nodes[2], 1, 0)
	grant(t, nodes, "+@all ~ok*")
	nodes[2].SetLease(forever)
	wantIn(t, c.Reply(), scriptNoKey)
}

func TestScriptWithoutAKnownUser(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	c, call := nodes[0].Client(t), nodetest.Eval("return redis.call('incr', KEYS[1])", key(1, "ok"))
	run := func(want string) {
		t.Helper()
		c.Send(call)
		wantIn(t, c.Reply(), want)
	}
	nodes[0].SetLevel(feature.Users - 1) // names no user, like an older node
	run(":1|")
	setUsers(t, nodes[1:])
	run(unknownUser)
	nodes[0].SetLevel(feature.Users) // not having heard of the cluster's first users is no reason to fail
	run(":2|")
	grant(t, nodes[:1], "+@all ~* &*")
	c.Want("AUTH app secret", "+OK|")
	run(unknownUser)

	grant(t, nodes[:1], "+@all ~ok*")
	if err := nodes[0].InstallUsers(t.Context(), nodes[0].Users(), false); err != nil { // as from its own ACL file
		t.Fatal(err)
	}
	nodes[0].SetLevel(feature.Users - 1)
	run("until all nodes are upgraded")
}

func TestFunctionTouchesAForbiddenKey(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	for _, nd := range nodes { // these nodes share no catalogue
		admin := nd.Client(t)
		admin.Send(nodetest.Encode("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\n"+
			"redis.register_function('short', function(KEYS) "+trespass+" end)\n"+
			"redis.register_function('long', function(KEYS) "+spin+trespass+" end)\n"+
			"redis.register_function{function_name='read', flags={'no-writes'}, callback=function() return redis.call('get', 'no') end}"))
		admin.WantReply("$1|l|")
	}
	throughEach(t, nodes, func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		c, k := login(t, nd), key(0, "ok")
		for _, line := range []string{"FCALL short 1 " + k, "FCALL short 2 " + k + " " + key(1, "ok"), "FCALL long 1 " + k, "FCALL_RO read 0", "FCALL_RO read 1 " + k} {
			wantIn(t, c.Do(line), scriptNoKey)
			wantIn(t, c.Multi(line), "*1|"+scriptNoKey)
		}
		c.Want("FCALL short 1 no", noKey)
		admin.Want("GET "+k, "$1|6|")
		admin.Want("DBSIZE", ":1|")
	})
}

// TestVirtualScriptGroupKeepsItsUser pipelines calls of a cross-node script, which travel as one request.
func TestVirtualScriptGroupKeepsItsUser(t *testing.T) {
	for source, shared := range map[string]bool{"cluster": true, "ACL file": false} {
		t.Run(source, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := nodetest.Start(t, 3, 1)
				grant(t, nodes, "+@all ~ok*")
				for _, nd := range nodes {
					if err := nd.InstallUsers(t.Context(), nd.Users(), shared); err != nil {
						t.Fatal(err)
					}
				}
				c, k := login(t, nodes[2]), key(0, "ok")
				c.Send(strings.Repeat(nodetest.Eval(trespass, k, key(1, "ok")), 4) + nodetest.Eval(trespass, k, key(1, "no")))
				for range 4 {
					wantIn(t, c.Reply(), scriptNoKey)
				}
				c.WantReply(noKey)
				c.Want("PING", "+PONG|")
				if n := nodes[2].Count(stats.Forwarded); netloop.Portable && n != 1 { // groups end after 10 ms
					t.Errorf("%d requests were forwarded", n)
				}
				c.Want("GET "+k, "$1|4|")
				c.Want("DBSIZE", ":1|")
			})
		})
	}
}
