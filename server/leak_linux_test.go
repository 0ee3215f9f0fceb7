package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// startCluster keeps the data directories in memory, where a busy disk cannot delay Raft.
func startCluster(t *testing.T, n int) *servertest.Cluster {
	t.Helper()
	return servertest.StartCluster(t, n, func(c *server.Config) { c.Dir = testenv.FastDir(t) })
}

// eventually retries try until it succeeds. The deadline only keeps a broken test from hanging.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-tick.C {
		if err := try(); err == nil || time.Now().After(deadline) {
			must(t, err)
			return
		}
	}
}

// checkLeaks fails the test if it leaves a goroutine, a file descriptor or a memory mapping behind. Call it first, so
// that the check runs after all other cleanups. It turns the garbage collector off, because finalizers would close
// leaked sockets and keyspaces.
func checkLeaks(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // makes the runtime open the descriptors of its poller
	must(t, err)
	l.Close()
	gcPercent := debug.SetGCPercent(-1)
	goroutines, before := goleak.IgnoreCurrent(), resources(t)
	t.Cleanup(func() {
		defer debug.SetGCPercent(gcPercent)
		eventually(t, func() error { return goleak.Find(goroutines) }) // a gossip probe ends only at its timeout
		for _, r := range resources(t) {
			if !slices.Contains(before, r) {
				t.Errorf("leaked: %s", r)
			}
		}
	})
}

// resources lists the open descriptors of the process, and its mappings of the kinds that a node makes.
func resources(t *testing.T) (list []string) {
	t.Helper()
	fds, err := filepath.Glob("/proc/self/fd/*")
	must(t, err)
	for _, fd := range fds {
		if target, err := os.Readlink(fd); err == nil { // Glob's own descriptor is closed by now
			list = append(list, fd+" "+target)
		}
	}
	if testenv.Race { // the race detector's own mappings look like those of a keyspace
		return list
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	must(t, err)
	var mapping string
	for line := range strings.Lines(string(smaps)) {
		switch fields := strings.Fields(line); {
		case !strings.HasSuffix(fields[0], ":"):
			mapping = strings.Join(fields, " ")
		case fields[0] != "VmFlags:":
		// Raft's log and io_uring are shared mappings. The keyspace turns huge pages off for its mappings.
		case slices.Contains(fields, "ms"), slices.Contains(fields, "nh") && slices.Contains(fields, "nr"):
			list = append(list, "mapping "+mapping)
		}
	}
	return list
}

// TestLeakCheckSeesTheKeyspace guards the other tests, which would pass if resources missed the keyspace's mappings.
func TestLeakCheckSeesTheKeyspace(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil || testenv.Race {
		t.Skip("mappings cannot be recognized without huge pages, or under the race detector")
	}
	checkLeaks(t)
	rdb := connect(t, start(t, server.Config{Port: server.FreePort}), "")
	anonymous := func() int {
		return len(slices.DeleteFunc(resources(t), func(r string) bool { return !strings.HasSuffix(r, " 00:00 0") }))
	}
	before := anonymous()
	must(t, rdb.Set(t.Context(), "k", "v", 0).Err())
	if anonymous() <= before {
		t.Error("the first key added no mapping")
	}
}

// workloads use every kind of connection between nodes, and every kind of goroutine that a request can start.
var workloads = []func(ctx context.Context, rdb *redis.Client, key string) error{
	func(ctx context.Context, rdb *redis.Client, key string) error { return rdb.Set(ctx, key, key, 0).Err() },
	func(ctx context.Context, rdb *redis.Client, key string) error {
		return rdb.MSet(ctx, key+"a", 1, key+"b", 2, key+"c", 3).Err()
	},
	func(ctx context.Context, rdb *redis.Client, key string) error {
		const script = "return coroutine.wrap(function() coroutine.yield(redis.call('MSET', KEYS[1], 1, KEYS[2], 2)) end)()"
		return rdb.Eval(ctx, script, []string{key + "x", key + "y"}).Err()
	},
	func(ctx context.Context, rdb *redis.Client, key string) error {
		return errors.Join(rdb.Publish(ctx, "events", key).Err(), rdb.DBSize(ctx).Err(), rdb.Info(ctx).Err())
	},
	func(ctx context.Context, rdb *redis.Client, _ string) error {
		return errors.Join(rdb.Set(ctx, "large", make([]byte, 300<<10), 0).Err(), rdb.Get(ctx, "large").Err())
	},
}

// load runs the workloads, a subscriber and a blocked client against each node, until that node stops. It returns when
// every workload has completed some requests.
func load(t *testing.T, nodes []*server.Node) {
	ctx := t.Context()
	var running, warm sync.WaitGroup
	t.Cleanup(func() {
		for _, node := range nodes {
			node.Close()
		}
		running.Wait()
	})
	for _, node := range nodes {
		rdb := connect(t, node, "")
		sub := rdb.Subscribe(ctx, "events")
		running.Go(func() {
			defer sub.Close()
			for err := error(nil); err == nil; {
				_, err = sub.Receive(context.WithoutCancel(ctx))
			}
		})
		running.Go(func() { rdb.BLPop(ctx, 0, "empty1", "empty2", "empty3") })
		for w, workload := range workloads {
			warm.Add(1)
			running.Go(func() {
				const warmUp = 5
				for i := range warmUp {
					if err := workload(ctx, rdb, fmt.Sprint(w, ":", i)); err != nil {
						t.Errorf("workload %d: %v", w, err)
					}
				}
				warm.Done()
				for i := 0; workload(ctx, rdb, fmt.Sprint(w, ":", i%100)) == nil; i++ {
				}
			})
		}
	}
	warm.Wait()
}

func TestCloseUnderLoadLeaksNothing(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	checkLeaks(t)
	c := startCluster(t, 3)
	load(t, c.Nodes)
	for _, node := range c.Nodes {
		must(t, node.Close())
	}
}

// TestCloseOneNodeOfThree checks that a node's goroutines end although its peers keep running. A profiler label, which
// new goroutines inherit, tells them from those of the peers.
func TestCloseOneNodeOfThree(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	testenv.CheckOnly(t, "a second cluster under load")
	checkLeaks(t)
	c := startCluster(t, 2)
	var node *server.Node
	pprof.Do(t.Context(), pprof.Labels("node", "third"), func(context.Context) {
		node = start(t, server.Config{Port: server.FreePort, Join: c.Addrs(), Dir: testenv.FastDir(t), Threads: 2, Settings: servertest.Settings()})
	})
	noGoroutines := func() error {
		var profile strings.Builder
		must(t, pprof.Lookup("goroutine").WriteTo(&profile, 1))
		for stack := range strings.SplitSeq(profile.String(), "\n\n") {
			if strings.Contains(stack, `"node":"third"`) {
				return errors.New(stack)
			}
		}
		return nil
	}
	load(t, append(c.Nodes, node))
	if noGoroutines() == nil {
		t.Fatal("the running node has no labeled goroutine")
	}
	must(t, node.Close())
	eventually(t, noGoroutines)
}

func TestShutdownUnderLoadLeaksNothing(t *testing.T) {
	testenv.CheckOnly(t, "hands slots over")
	checkLeaks(t)
	c := startCluster(t, 3)
	load(t, c.Nodes)
	must(t, c.Nodes[0].Shutdown(t.Context()))

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Nodes[1].Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Shutdown with a canceled context: %v", err)
	}
}

func TestRemovedNodeStops(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	testenv.CheckOnly(t, "drains a node")
	checkLeaks(t)
	c := startCluster(t, 3)
	id := connect(t, c.Nodes[2], "").ClusterMyID(t.Context()).Val()
	rdb := connect(t, c.Nodes[0], "")
	must(t, rdb.Do(t.Context(), "CLUSTER", "DRAIN", id).Err())
	eventually(t, func() error { return rdb.ClusterForget(t.Context(), id).Err() })
	<-c.Nodes[2].Done()
	if err := c.Nodes[2].Err(); !errors.Is(err, server.ErrRemoved) {
		t.Errorf("got %v, want ErrRemoved", err)
	}
}

func TestFailedStartLeaksNothing(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *server.Config) context.Context{
		"client port in use": func(t *testing.T, cfg *server.Config) context.Context {
			cfg.Port = testenv.FreePort(t)
			occupy(t, cfg.Port)
			return t.Context()
		},
		"bus port in use": func(t *testing.T, cfg *server.Config) context.Context {
			cfg.Port = testenv.FreePort(t)
			occupy(t, cfg.Port+10000)
			return t.Context()
		},
		"gossip port in use": func(t *testing.T, cfg *server.Config) context.Context {
			cfg.Port = testenv.FreePort(t)
			c, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", cfg.Port+10000))
			must(t, err)
			t.Cleanup(func() { c.Close() })
			return t.Context()
		},
		"directory in use": func(t *testing.T, cfg *server.Config) context.Context {
			cfg.Dir = testenv.FastDir(t)
			first, err := server.Start(t.Context(), *cfg)
			must(t, err)
			t.Cleanup(func() { first.Close() })
			return t.Context()
		},
		"Unix socket cannot be created": func(t *testing.T, cfg *server.Config) context.Context {
			cfg.Settings = map[string]string{"unixsocket": filepath.Join(t.TempDir(), "no", "dir")}
			return t.Context()
		},
		"canceled while joining": func(t *testing.T, cfg *server.Config) context.Context {
			// The other node's bus accepts and hangs up. The node retries, and is canceled at its third attempt.
			port := testenv.FreePort(t)
			cfg.Join = []string{fmt.Sprint("127.0.0.1:", port)}
			l := occupy(t, port+10000)
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				defer cancel()
				for range 3 {
					if c, err := l.Accept(); err == nil {
						c.Close()
					}
				}
			}()
			return ctx
		},
	} {
		t.Run(name, func(t *testing.T) {
			checkLeaks(t)
			cfg := server.Config{Port: server.FreePort, HTTPPort: server.FreePort, Threads: 1, Logger: discard}
			if node, err := server.Start(prepare(t, &cfg), cfg); err == nil {
				node.Close()
				t.Error("Start succeeded")
			}
		})
	}
}

// occupy listens at a loopback port until the test ends.
func occupy(t *testing.T, port int) net.Listener {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// TestPausedNodeIsCollected checks that the timer of a long CLIENT PAUSE does not keep a closed node reachable. The
// node's log handler stands for its whole heap.
func TestPausedNodeIsCollected(t *testing.T) {
	handler := slog.NewTextHandler(io.Discard, nil)
	reachable := weak.Make(handler)
	node, err := server.Start(t.Context(), server.Config{Port: server.FreePort, Logger: slog.New(handler)})
	must(t, err)
	must(t, node.WaitReady(t.Context()))
	err = connect(t, node, "").Do(t.Context(), "CLIENT", "PAUSE", time.Hour.Milliseconds(), "WRITE").Err()
	must(t, errors.Join(err, node.Close()))
	eventually(t, func() error {
		if runtime.GC(); reachable.Value() != nil {
			return errors.New("the closed node is still reachable")
		}
		return nil
	})
}

// TestCloseUnmapsScratchKeyspaces runs commands whose coordinator copies keys of other nodes to a scratch keyspace.
func TestCloseUnmapsScratchKeyspaces(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	checkLeaks(t)
	rdb := connect(t, startCluster(t, 2).Nodes[0], "")
	keys := make([]string, 40) // enough for both nodes to have some
	for i := range keys {
		keys[i] = fmt.Sprint("set", i)
		must(t, rdb.SAdd(t.Context(), keys[i], i).Err())
	}
	must(t, rdb.SUnionStore(t.Context(), "union", keys...).Err())
	must(t, rdb.SUnion(t.Context(), keys...).Err())
}
