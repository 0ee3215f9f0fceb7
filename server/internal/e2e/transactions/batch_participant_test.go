package transactions

import (
	"context"
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// In these tests node 0 coordinates a batch, and node 1 runs the members that use "to".

func TestParticipantGuardsBatchedWrites(t *testing.T) {
	bc := startBatchCluster(t, batchLayouts[1])
	bc.nodes[1].ChangeSettings(func(s *node.Settings) { s.MinReplicas = 2 })
	bc.settle()
	refused := "-" + resp.ErrNoReplicas + "|"
	bc.wantPrefix([]string{"INCR from", "INCR to", "EVAL return(redis.pcall('INCR',KEYS[1])) 1 to", "GET to"},
		":1|", refused, refused, "$-1|")
}

// NOSCRIPT would be wrong while another node may have the script.
func TestParticipantLacksBatchedScript(t *testing.T) {
	bc := &batchCluster{tb: t, nodes: nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		nodes[1].QueryScripts = func(context.Context, ring.NodeID, *registry.Request) (*registry.Response, error) {
			return new(registry.Response), nil
		}
	})}
	nodetest.ChangeMap(bc.nodes, func(m *ring.Map) {
		for i, key := range []string{"from", "to"} {
			m.Slots[nodetest.SlotOf(key)] = ring.Slot{Primary: ring.Index(i), Next: ring.None, Epoch: m.Epoch}
		}
	})
	const source = "return(7)"
	bc.nodes[0].Executor.Scripts.Learn([]byte(source))
	members := []string{"INCR from", fmt.Sprintf("EVALSHA %x 1 to", sha1.Sum([]byte(source))), "INCR from"}
	bc.wantPrefix(members, ":1|")
	bc.nodes[1].Executor.Scripts.Learn([]byte(source))
	bc.wantPrefix(members[1:], ":7|", ":2|")
}

func TestParticipantLetsBlockedClientsGoFirst(t *testing.T) {
	bc := startBatchCluster(t, batchLayouts[1])
	for _, taker := range []string{"LPOP to", "LMOVE to from LEFT LEFT", "EVAL return(redis.call('LPOP',KEYS[2])) 2 from to"} {
		nodetest.WaitForWaiters(t, bc.nodes[1], 0)
		bc.client.Block(t, bc.nodes[1], 1, "BLPOP to 0")
		if strings.HasPrefix(taker, "EVAL") { // the time budget for scripts may end the group between two pushes
			bc.wantPrefix([]string{"RPUSH to x y", taker, "RPUSH from z"}, ":2|")
		} else {
			bc.wantPrefix([]string{"RPUSH to x", "RPUSH to y", taker, "RPUSH from z"}, ":1|", ":2|")
		}
		bc.client.WantReply("*2|$2|to|$1|x|")
		bc.client.Want("DEL from to", ":1|")
	}
}

// A read-only transaction sees the members before it in its group, and none after it.
func TestReadOnlyMembersOfGroup(t *testing.T) {
	j := startStalledAcross(t, nil)
	const read, write = "MULTI,GET {from}n,GET {to}n,EXEC", "MULTI,INCR {from}n,INCR {to}n,EXEC"
	clients := j.queueAll(read, write, read, write, read)
	j.proxies[0].allow(-1)
	for i, want := range []string{"*2|$1|1|$1|1|", "*2|:2|:2|", "*2|$1|2|$1|2|", "*2|:3|:3|", "*2|$1|3|$1|3|"} {
		clients[i].WantReply(want)
	}
}

// The coordinator's slot restarts empty. An empty reply would make the members run twice in the other slots.
func TestRetriedBatchOutlivesCoordinatorSlot(t *testing.T) {
	bc := startBatchCluster(t, batchLayouts[1])
	raw := bc.encode("INCR to", "INCR from")
	reply := bc.run(raw)
	bc.client.Want("GET to", "$1|1|")
	nodetest.ChangeMap(bc.nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf("from")] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch, Fresh: true}
	})
	bc.want(2, bus.FlagRetry, raw, reply)
	bc.number++
	bc.want(2, bus.FlagRetry, raw, declined)
}

// A member counts on its primary, whether an event loop runs it or, for a long value, the driver's goroutine.
func TestVirtualBatchedCommandsCountAsLoad(t *testing.T) {
	const batches, members = 12, 250 // enough for the sampling of hot keys
	for _, length := range []int{1, 300_000} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			bc := startBatchCluster(t, batchLayouts[1])
			bc.client.Do(fmt.Sprint("SETRANGE to ", length, " x"))
			for range batches {
				bc.wantPrefix(slices.Repeat([]string{"BITCOUNT to 0 0"}, members), slices.Repeat([]string{":0|"}, members)...)
			}
			nd := bc.nodes[1]
			nodetest.WaitFor(t, "the members to count", func() bool { return nd.Count(stats.Executed) > batches*members })
			if got := nd.SlotStats()[nodetest.SlotOf("to")].Ops; got <= batches*members {
				t.Errorf("the slot has %d operations", got)
			}
			if hot := nd.HotKeys(2); len(hot) != 1 || string(hot[0].Key) != "to" {
				t.Errorf("the hot keys are %+v", hot)
			}
		})
	}
}

// Eviction skips the slots that a batch has locked, so the batch must not go on filling them.
func TestBatchIsCutWhenEvictionFallsBehind(t *testing.T) {
	const size, limit, members = 1_000_000, 2_500_000, 12
	for name, member := range map[string]func(key, offset string) string{
		"command": func(key, offset string) string { return "SETRANGE " + key + " " + offset + " x" },
		"cross-node": func(key, offset string) string {
			return nodetest.Encode("exec-fills", "INCR", "from", "SETRANGE", key, offset, "x", "\x00\x02\x00\x04")
		},
	} {
		t.Run(name, func(t *testing.T) {
			bc := startBatchCluster(t, batchLayouts[1])
			bc.nodes[1].Keyspace.SetEviction(store.AllKeysRandom, 5)
			bc.nodes[1].ChangeSettings(func(s *node.Settings) { s.MaxMemory, s.Policy = limit, "allkeys-random" })
			bc.settle()
			var list []string
			for i := range members {
				list = append(list, member(fmt.Sprint("{to}", i), fmt.Sprint(size-1)))
			}
			reply := bc.run(bc.encode(list...))
			if ran := strings.Count(reply, fmt.Sprint(size)); ran == 0 || ran > limit/size+1 {
				t.Errorf("%d values fit: %q", ran, reply)
			}
		})
	}
}

// A coordinator learns only of the disks of its own replicas.
func TestParticipantThrottlesBatchedWrites(t *testing.T) {
	bc := &batchCluster{tb: t, nodes: nodetest.Start(t, 2, 1)}
	nodetest.ChangeMap(bc.nodes, func(m *ring.Map) {
		for i, key := range []string{"from", "to"} {
			m.Slots[nodetest.SlotOf(key)] = ring.Slot{Primary: ring.Index(i), Next: ring.None, Epoch: m.Epoch}
		}
	})
	repl := bc.nodes[1].Executor.Ownership.Replicator
	repl.HoldWrites(true)
	members := []string{"INCR from", "GET to", "INCR to", "INCR from"}
	bc.wantPrefix(members, ":1|", "$-1|")
	repl.HoldWrites(false)
	bc.wantPrefix(members[2:], ":1|", ":2|")
}
