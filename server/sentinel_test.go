package server_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// sentinelCluster has three nodes with sentinel ports, and a failover client.
type sentinelCluster struct {
	*servertest.Cluster
	sentinels []string
	rdb       *redis.Client
}

func startSentinelCluster(t *testing.T, nodeTimeout string) *sentinelCluster {
	t.Helper()
	c := new(sentinelCluster)
	c.Cluster = servertest.StartCluster(t, 3, func(cfg *server.Config) {
		port := strconv.Itoa(testenv.FreePort(t))
		c.sentinels = append(c.sentinels, "127.0.0.1:"+port)
		cfg.Dir, cfg.Password = testenv.FastDir(t), "data"
		cfg.Settings = map[string]string{
			"node-timeout": testenv.NodeTimeout(nodeTimeout), "sentinel-port": port, "sentinel-requirepass": "lookup", "notify-keyspace-events": "Ex",
		}
	})
	c.rdb = redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: c.sentinels, SentinelPassword: "lookup", Password: "data",
		ReadTimeout: time.Minute, DialTimeout: time.Minute, MaxRetries: 5, DialerRetries: 1,
		PoolSize: 1 << 16, // after that many failed dials, go-redis starts a goroutine that outlives Close
	})
	t.Cleanup(func() { c.rdb.Close() })
	return c
}

// master returns the index of the node that all running sentinels name.
func (c *sentinelCluster) master(t *testing.T, stopped int) (master int) {
	t.Helper()
	awaitCondition(t, "sentinels that agree", func() bool {
		var named []string
		for i, addr := range c.sentinels {
			if i != stopped {
				s := redis.NewSentinelClient(&redis.Options{Addr: addr, Password: "lookup", ReadTimeout: time.Minute})
				others := s.Sentinels(t.Context(), "mymaster").Val()
				if stopped < 0 && slices.ContainsFunc(others, func(o map[string]string) bool { return o["flags"] != "sentinel" }) || len(others) != 2 {
					named = append(named, "")
				}
				named = append(named, strings.Join(s.GetMasterAddrByName(t.Context(), "mymaster").Val(), ":"))
				s.Close()
			}
		}
		master = slices.Index(c.Addrs(), named[0])
		return master >= 0 && len(slices.Compact(named)) == 1
	})
	return master
}

// incrementDuring has some goroutines increment a key before, during and after event. It returns how many more
// increments were applied than acknowledged.
func (c *sentinelCluster) incrementDuring(t *testing.T, writers int, event func()) (repeated int64) {
	t.Helper()
	var acked atomic.Int64
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer running.Wait()
	defer stop()
	for range writers {
		running.Go(func() {
			for pace := time.Tick(2 * time.Millisecond); ctx.Err() == nil; <-pace {
				if err := c.rdb.Incr(t.Context(), "counter").Err(); err != nil {
					t.Error(err)
					return
				}
				acked.Add(1)
			}
		})
	}
	awaitProgress := func() {
		goal := acked.Load() + 100
		awaitCondition(t, "increments", func() bool { return acked.Load() > goal || t.Failed() })
	}
	awaitProgress()
	event()
	awaitProgress()
	stop()
	running.Wait()
	applied, err := c.rdb.Get(t.Context(), "counter").Int64()
	must(t, err)
	return applied - acked.Load()
}

// awaitPins waits until every node knows of the earlier lookups, so that any new leader keeps their master. A node
// reports its lookups together with its keys, so a view that has the later key "counter" has those too.
func (c *sentinelCluster) awaitPins(t *testing.T) {
	t.Helper()
	type nodeStatus struct{ Keys int64 }
	for _, node := range c.Nodes {
		conn := connect(t, node, "data")
		awaitCondition(t, "a view with the counter", func() bool {
			var status struct{ Nodes []nodeStatus }
			must(t, json.Unmarshal([]byte(fmt.Sprint(conn.Do(t.Context(), "CLUSTER", "STATUS").Val())), &status))
			return slices.ContainsFunc(status.Nodes, func(n nodeStatus) bool { return n.Keys > 0 })
		})
	}
}

func TestSentinelFailover(t *testing.T) {
	testenv.SkipUnderRace(t, "TestSentinelDrainAndShutdown runs the same goroutines")
	testenv.CheckOnly(t, "waits for a node timeout")
	t.Parallel()
	const writers = 4
	c := startSentinelCluster(t, "2s")
	master := c.master(t, -1)
	if repeated := c.incrementDuring(t, writers, func() { must(t, c.Nodes[master].Close()) }); repeated < 0 || repeated > writers {
		t.Errorf("%d more increments were applied than acknowledged", repeated)
	}
	if c.master(t, master) == master {
		t.Error("the sentinels name the failed node")
	}
}

func TestSentinelDrainAndShutdown(t *testing.T) {
	testenv.CheckOnly(t, "moves a third of the slots")
	t.Parallel()
	ctx, c := t.Context(), startSentinelCluster(t, "5s") // a failover on a busy machine would move the clients
	master := c.master(t, -1)

	// One subscription at the master gets the expiry events of all nodes.
	const keys = 30
	events := c.rdb.Subscribe(ctx, "__keyevent@0__:expired")
	_, err := events.Receive(ctx)
	must(t, err)
	for i := range keys {
		must(t, c.rdb.Set(ctx, strconv.Itoa(i), "", time.Millisecond).Err())
	}
	for range keys {
		_, err := events.ReceiveTimeout(ctx, time.Minute)
		must(t, err)
	}
	must(t, events.Close())

	repeated := c.incrementDuring(t, 8, func() {
		c.awaitPins(t)
		admin := connect(t, c.Nodes[master], "data")
		id, err := admin.Do(ctx, "CLUSTER", "ADMIN", "MYID").Text()
		must(t, err)
		must(t, admin.Do(ctx, "CLUSTER", "DRAIN", id).Err())
		if c.master(t, -1) != master {
			t.Error("a drain moved the clients")
		}
		if role := c.rdb.Do(ctx, "ROLE").String(); !strings.Contains(role, "master") {
			t.Errorf("the drained node has %s", role)
		}
		must(t, c.Nodes[master].Shutdown(ctx))
	})
	if repeated != 0 || c.master(t, master) == master {
		t.Errorf("%d increments were repeated, or the sentinels name the stopped node", repeated)
	}
}

func TestSentinelTLS(t *testing.T) {
	t.Parallel()
	certs, port := testenv.NewCerts(t), strconv.Itoa(testenv.FreePort(t))
	node := servertest.StartCluster(t, 1, func(cfg *server.Config) {
		cfg.TLSPort = server.FreePort
		cfg.Settings = map[string]string{
			"tls-cert-file": certs.CertFile, "tls-key-file": certs.KeyFile, "tls-ca-cert-file": certs.CAFile, "sentinel-tls-port": port,
			"cluster-announce-hostname": "localhost", "cluster-preferred-endpoint-type": "hostname", "sentinel-master-names": "a,b",
		}
	}).Nodes[0]
	lookUp := func(config *tls.Config) ([]string, error) {
		s := redis.NewSentinelClient(&redis.Options{
			Addr: "127.0.0.1:" + port, TLSConfig: config, MaxRetries: -1, DialTimeout: time.Minute, ReadTimeout: time.Minute,
		})
		defer s.Close()
		return s.GetMasterAddrByName(t.Context(), "b").Result()
	}
	_, tlsPort, _ := net.SplitHostPort(node.TLSAddr())
	if addr, err := lookUp(certs.Client()); err != nil || !slices.Equal(addr, []string{"localhost", tlsPort}) {
		t.Errorf("the master is %v, %v", addr, err)
	}
	anonymous := certs.Client()
	anonymous.Certificates, anonymous.GetClientCertificate = nil, nil
	for _, config := range []*tls.Config{nil, anonymous} {
		if addr, err := lookUp(config); err == nil {
			t.Errorf("a client without a certificate got %v", addr)
		}
	}
}

func TestSentinelImpliesModeOnlyWhereSafe(t *testing.T) {
	t.Parallel()
	dir, port, sentinel := testenv.FastDir(t), testenv.FreePort(t), strconv.Itoa(testenv.FreePort(t))
	must(t, os.MkdirAll(filepath.Join(dir, "sentinel", "left-by-redis"), 0o700))
	implied := map[string]string{"sentinel-port": sentinel}
	for i, step := range []struct {
		settings map[string]string
		refused  bool
	}{
		{implied, false},
		{implied, false},
		{nil, false},
		{implied, true},
		{map[string]string{"sentinel-port": sentinel, "client-mode": "standalone"}, false},
	} {
		node, err := server.Start(t.Context(), server.Config{Port: port, Dir: dir, Threads: 1, Settings: step.settings, Logger: slog.New(slog.DiscardHandler)})
		if err == nil {
			must(t, node.WaitReady(t.Context()))
			must(t, node.Close())
		}
		if (err != nil) != step.refused || err != nil && !strings.Contains(err.Error(), "shard port") {
			t.Fatalf("start %d: %v", i, err)
		}
	}
}

func TestAvailabilityZone(t *testing.T) {
	t.Parallel()
	node := servertest.StartCluster(t, 1, func(cfg *server.Config) { cfg.Settings = map[string]string{"availability-zone": "az1"} }).Nodes[0]
	rdb := connect(t, node, "")
	for command, want := range map[[3]any]string{
		{"INFO", "server"}:                     "availability_zone:az1",
		{"HELLO", "3"}:                         "availability_zone:az1",
		{"CONFIG", "GET", "availability-zone"}: "availability-zone:az1",
		{"CONFIG", "GET", "zone"}:              "zone:az1",
		{"CLUSTER", "SLOTS"}:                   "availability-zone:az1",
		{"CLUSTER", "SHARDS"}:                  "availability-zone:az1",
	} {
		reply, err := rdb.Do(t.Context(), slices.DeleteFunc(command[:], func(arg any) bool { return arg == nil })...).Result()
		if err != nil || !strings.Contains(fmt.Sprint(reply), want) {
			t.Errorf("%v: %v, %v; want %s", command, reply, err, want)
		}
	}
}
