//go:build linux

package clustertest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// giantCluster is a three-node cluster for very large collections. `make soak` uses 10 million members and the default
// --node-timeout. Other runs use just enough members to take the same code paths. So do those under the race detector,
// where one command on 10 million takes a minute.
type giantCluster struct {
	*Cluster
	t       *testing.T
	members int
	primary *Node     // primary of tags[0] and tags[1]
	other   *Node     // primary of tags[2]
	tags    [3]string // hash tags whose slots have different latches
}

func startGiantCluster(t *testing.T, kind string) *giantCluster {
	t.Helper()
	if kind != "set" && kind != "list" {
		testenv.SoakOnly(t, "sets and lists take the same code paths")
	}
	g := &giantCluster{t: t, members: 100_000}
	args := []string{"--auto-colocate", "no"}
	if testenv.Soak() && !testenv.Race {
		g.members, args = 10_000_000, append(args, "--node-timeout", defaultNodeTimeout)
	} else {
		parallel(t)
	}
	if os.Getenv("RINGCACHE_MEMBERS") != "" {
		g.members = members(t)
	}
	g.Cluster = Start(t, Options{Args: args})
	g.WaitBalanced()
	g.primary, g.other = g.Nodes[1], g.Nodes[2]
	var locks []uint16
	for i, n := 0, 0; n < len(g.tags); i++ {
		tag := fmt.Sprintf("{%d}", i)
		lock := ring.SlotOf([]byte(tag)) % 64
		if g.holders(tag)[0] == []*Node{g.primary, g.primary, g.other}[n] && !slices.Contains(locks, lock) {
			g.tags[n], locks = tag, append(locks, lock)
			n++
		}
	}
	return g
}

func longTimeoutClient(n *Node) *redis.Client {
	return n.Client(func(o *redis.Options) { o.ReadTimeout, o.WriteTimeout = 5*time.Minute, 5*time.Minute })
}

// withBackgroundWrites runs fn while a client of each node writes to unrelated slots, and one more to the slots of
// tags. It logs the maximum latency of both kinds.
func (g *giantCluster) withBackgroundWrites(what string, nodes []*Node, fn func()) {
	g.t.Helper()
	var wg sync.WaitGroup
	var over atomic.Bool
	worst := make([]time.Duration, len(nodes)+1)
	for k, n := range append(slices.Clone(nodes), nodes[0]) {
		c := n.Client()
		wg.Go(func() {
			tick := time.NewTicker(loadPace() / 5)
			defer tick.Stop()
			for i := 0; !over.Load(); i++ {
				key := strconv.Itoa(i % 50_000)
				near := slices.ContainsFunc(g.tags[:], func(tag string) bool { return ring.SlotOf([]byte(tag)) == ring.SlotOf([]byte(key)) })
				if k == len(nodes) {
					key = g.tags[i%len(g.tags)] + "neighbour"
				} else if near {
					continue
				}
				began := time.Now()
				if err := c.Set(context.Background(), key, i, 0).Err(); err != nil {
					g.t.Errorf("%s: another client: %v", what, err)
					return
				}
				worst[k] = max(worst[k], time.Since(began))
				<-tick.C
			}
		})
	}
	began := time.Now()
	defer func() {
		over.Store(true)
		wg.Wait()
		ms := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
		g.t.Logf("%-28s took %7v; longest wait of others %6v, in the same slots %6v", what, ms(time.Since(began)), ms(slices.Max(worst[:len(nodes)])), ms(worst[len(nodes)]))
	}()
	fn()
}

// expectNoWarnings fails on any warning or error since the given time, such as a lost lease or replication stream.
func (g *giantCluster) expectNoWarnings(nodes []*Node, since time.Time) {
	g.t.Helper()
	for _, n := range nodes {
		for line := range strings.Lines(n.Log()) {
			if (strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR")) && !happenedBefore(line, since) {
				g.t.Errorf("the node at %s: %s", n.Addr(), line)
			}
		}
	}
}

// happenedBefore reports whether a logged event preceded t. A delayed warning gives its age in the ago attribute.
func happenedBefore(line string, t time.Time) bool {
	at, err := timeOfLine(line)
	_, held, _ := strings.Cut(line, " ago=")
	ago, _ := time.ParseDuration(strings.TrimSpace(held))
	return err == nil && at.Add(-ago).Before(t)
}

func timeOfLine(line string) (time.Time, error) {
	stamp, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
	return time.Parse(time.RFC3339, stamp)
}

// readyAgain returns the time at which a restarted node logged that it is ready.
func readyAgain(t *testing.T, n *Node) (at time.Time) {
	t.Helper()
	Eventually(t, readyTimeout, "the new process to be ready", func() bool {
		_, log, _ := strings.Cut(n.Log(), "-- the process has ended")
		for line := range strings.Lines(log) {
			if stamp, err := timeOfLine(line); err == nil && strings.Contains(line, " msg=ready ") {
				at = stamp
			}
		}
		return !at.IsZero()
	})
	return at
}

// sizeCommands count the members of each type.
var sizeCommands = map[string]string{"set": "SCARD", "hash": "HLEN", "zset": "ZCARD", "list": "LLEN"}

// Building a very large collection, locally or across nodes, must not cost any node its lease, slots or in-sync status.
// Other clients keep running, and the collection survives an immediate failover.
func TestGiantCollections(t *testing.T) {
	parallel(t)
	for _, kind := range collectionKinds[:4] {
		t.Run(kind.name, func(t *testing.T) {
			g, ctx := startGiantCluster(t, kind.name), context.Background()
			here, far := longTimeoutClient(g.primary), longTimeoutClient(g.other)
			from, near, away := g.tags[0]+"from", g.tags[1]+"to", g.tags[2]+"to"
			fillCollection(ctx, t, here, from, g.members, kind.args, kind.more)
			before, since := g.WaitBalanced(), time.Now()
			var payload string
			run := func(name string, c *redis.Client, key string, args ...any) {
				t.Run(name, func(t *testing.T) {
					g := *g
					g.t = t
					g.withBackgroundWrites(kind.name+" "+name, g.Nodes, func() {
						reply, err := c.Do(ctx, args...).Result()
						if err != nil {
							t.Fatal(err)
						}
						if args[0] == "DUMP" {
							payload = reply.(string)
						}
						if n, err := c.Do(ctx, sizeCommands[kind.name], key).Int(); args[0] != "SORT" && n != g.members {
							t.Errorf("%s has %d members: %v", key, n, err)
						}
						g.awaitReplica(key)
					})
				})
			}
			run("DUMP", here, from, "DUMP", from)
			run("DUMP-far", far, from, "DUMP", from)
			run("RESTORE", here, near, "RESTORE", near, 0, payload, "REPLACE")
			run("RESTORE-far", far, near, "RESTORE", near, 0, payload, "REPLACE")
			run("COPY-far", far, near, "COPY", from, near, "REPLACE")
			run("RENAME", here, from, "RENAME", near, from)
			run("COPY-across", here, away, "COPY", from, away, "REPLACE")
			run("RENAME-across", far, from, "RENAME", away, from)
			switch kind.name {
			case "set":
				run("SUNIONSTORE-far", far, near, "SUNIONSTORE", near, from)
				run("SUNIONSTORE-across", here, away, "SUNIONSTORE", away, from)
				run("SUNIONSTORE-of-both", here, near, "SUNIONSTORE", near, from, away)
			case "zset":
				run("ZUNIONSTORE", here, near, "ZUNIONSTORE", near, 1, from)
			case "list":
				run("SORT-far", far, near, "SORT", from, "ALPHA", "STORE", near)
				run("SORT-across", here, away, "SORT", from, "ALPHA", "STORE", away)
			}
			g.expectNoWarnings(g.Nodes, since)
			if after := g.WaitBalanced(); after.Epoch != before.Epoch || after.Leader != before.Leader {
				t.Errorf("epoch %d and leader %.8s before, %d and %.8s after", before.Epoch, before.Leader, after.Epoch, after.Leader)
			}
			t.Run("killed", func(t *testing.T) {
				if err := here.Copy(ctx, from, near, 0, true).Err(); err != nil {
					t.Fatal(err)
				}
				if err := here.Do(ctx, kind.args(near, -1)...).Err(); err != nil {
					t.Fatal(err)
				}
				g.primary.Kill()
				if n, err := far.Do(ctx, sizeCommands[kind.name], near).Int(); n != g.members+1 {
					t.Errorf("after the failover the replica has %d members: %v", n, err)
				}
			})
		})
	}
}

// awaitReplica waits until the replica serves reads of key locally, which means that it has applied all writes.
func (g *giantCluster) awaitReplica(key string) {
	g.t.Helper()
	ctx := context.Background()
	replica := g.holders(key)[1]
	// on the shard port, INFO covers only this node
	c := replica.Client(func(o *redis.Options) { o.PoolSize, o.Addr = 1, shardAddrOf(replica) })
	defer c.Close()
	if err := c.ReadOnly(ctx).Err(); err != nil {
		g.t.Fatal(err)
	}
	calls := func() string { // counts TYPE, which no other client sends
		_, stats, _ := strings.Cut(c.Info(ctx, "commandstats").Val(), "cmdstat_type:")
		stats, _, _ = strings.Cut(stats, ",")
		return stats
	}
	before := calls()
	Eventually(g.t, readyTimeout, "the replica to have "+key, func() bool {
		return g.t.Failed() || c.Type(ctx, key).Err() == nil && calls() != before
	})
}

// A restarted node syncs a very large collection while clients change it. No other node loses a lease or a stream.
func TestGiantCollectionsAreSynced(t *testing.T) {
	parallel(t)
	removes := map[string]string{"set": "SREM", "hash": "HDEL", "zset": "ZREM"}
	for _, kind := range collectionKinds[:4] {
		t.Run(kind.name, func(t *testing.T) {
			g, ctx := startGiantCluster(t, kind.name), context.Background()
			key, c := g.tags[0]+"giant", longTimeoutClient(g.primary)
			g.members = max(g.members, 400_000) // a smaller list is sent in one piece
			fillCollection(ctx, t, c, key, g.members, kind.args, kind.more)
			replica := g.holders(key)[1]
			rest := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *Node) bool { return n == replica })
			replica.Kill()
			replica.Start()
			Eventually(t, readyTimeout, "the failover", func() bool {
				return strings.Contains(rest[0].Log()+rest[1].Log()+replica.Log(), "replicas promoted")
			})
			g.WaitStatus(g.primary, "the new process", func(st *Status) bool { return statusOf(st, replica).PID == replica.PID() })
			since, changes := time.Now(), 0
			g.withBackgroundWrites("the sync of a "+kind.name, rest, func() {
				g.WaitStatus(g.primary, "all replicas", func(st *Status) bool {
					pipe := c.Pipeline()
					for range 20 {
						changes++
						pipe.Do(ctx, kind.args(key, -changes)...)
						if old := kind.args(key, changes); kind.name == "list" {
							pipe.LPop(ctx, key)
						} else {
							pipe.Do(ctx, removes[kind.name], key, old[len(old)-1-strings.Count(kind.name, "hash")])
						}
						pipe.Expire(ctx, key, time.Hour)
					}
					if _, err := pipe.Exec(ctx); err != nil {
						t.Fatal(err)
					}
					return isHealthy(st, len(g.Nodes))
				})
			})
			if ready := readyAgain(t, replica); ready.After(since) {
				since = ready // until then, primaries may replace their streams to the new process
			}
			g.expectNoWarnings(rest, since)
			g.WaitHealthy() // holders asks a node whose map may not have the replica in sync yet
			have := g.holders(key)
			have[0].Kill()
			if n, err := longTimeoutClient(have[1]).Do(ctx, sizeCommands[kind.name], key).Int(); n != g.members {
				t.Errorf("after %d changes the replica has %d members, not %d: %v", changes, n, g.members, err)
			}
		})
	}
}
