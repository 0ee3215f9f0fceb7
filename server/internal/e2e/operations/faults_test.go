package operations

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestFailedJournalIsShown(t *testing.T) {
	nodetest.SkipHeavy(t)
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	parallel(t)
	nd := startCluster(t, 1, "appendonly", "yes")[0]
	c := dial(t, nd.addr())
	nd.disk.Full.Store(true)
	c.want("SAVE", "could not save on "+nd.addr(), "no space left on device")
	c.want("SHUTDOWN SAVE", "Errors trying to SHUTDOWN")
	c.want("INFO persistence", "aof_last_write_status:err", "rdb_last_bgsave_status:err")
	c.want("WAITAOF 1 0 30", "[0 0]")
	c.await("SET k v", "MISCONF")
	c.want("CLUSTER VIEW doctor", "The journal has failed")
	nd.awaitHealth("degraded: " + nd.addr() + " has a failed journal")
	s := nd.status()
	contains(t, s.Nodes[0].Journal.Problem, "no space left on device")
	nd.awaitPage("/readyz", "journal has failed")
	contains(t, nd.get("/metrics"), `ringcache_journal_state{state="failed"} 1`)
	nd.awaitReady("/readyz?scope=startup")
	if s.Settled(1) {
		t.Error("the cluster counts as settled")
	}

	nd.disk.Full.Store(false)
	c.await("SAVE", "OK")
	c.want("INFO persistence", "aof_last_write_status:ok", "rdb_last_bgsave_status:ok")
	waitFor(t, "health", func() bool { return nd.status().Health.State == client.HealthHealthy })
}

// restartAndWait restarts a node that is alone, and returns once its slots wait.
func restartAndWait(nd *node) conn {
	nd.start()
	nd.awaitServing()
	waitFor(nd.t, "waiting slots", func() bool { return nd.status().Waiting.Slots == client.TotalSlots })
	return dial(nd.t, nd.addr())
}

func TestLoadingIsShown(t *testing.T) {
	nodetest.SkipHeavy(t)
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	parallel(t)
	nodes := startCluster(t, 1, "appendonly", "yes", "hold", "100ms")
	nd := nodes[0]
	dial(t, nd.addr()).await("SET k v", "OK")
	nd.kill()

	open := nd.disk.Reads.Shut(t)
	c := restartAndWait(nd)
	for _, line := range []string{"GET k", "MSET a 1 b 2", "DBSIZE", "BGSAVE"} {
		c.want(line, "LOADING Redis is loading")
	}
	c.want("INFO persistence", "loading:1", "loading_loaded_perc:0.00", "loading_eta_seconds:1")
	nd.awaitHealth("down: 16384 slots wait to be restored from disk: journals are loading on " + nd.addr())
	nd.awaitPage("/readyz", "not ready", "loading its journal: 0%")
	nd.awaitPage("/metrics", `ringcache_journal_state{state="loading"} 1`, "ringcache_journal_loaded_ratio 0", "ringcache_cluster_slots_waiting 16384")
	nd.awaitReady("/readyz?scope=startup")
	contains(t, nd.get("/readyz?scope=node"), "not ready")
	contains(t, nd.get("/ready"), "not ready")

	open()
	awaitSettled(nodes)
	c.await("GET k", "v")
	c.want("INFO persistence", "loading:0")
}

// killedAfterWrite returns a stopped node whose journal has the key k with the value "precious".
func killedAfterWrite(t *testing.T) *node {
	nd := startCluster(t, 1, "appendonly", "yes")[0]
	c := dial(t, nd.addr())
	c.want("SET k precious", "OK")
	c.want("WAITAOF 1 0 0", "[1 0]")
	nd.kill()
	return nd
}

func TestDamageIsShownAfterRecovery(t *testing.T) {
	nodetest.SkipHeavy(t)
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	parallel(t)
	nd := killedAfterWrite(t)
	files, err := filepath.Glob(filepath.Join(string(nd.disk.Dir), "*"))
	must(t, err)
	for _, name := range files {
		data, err := os.ReadFile(name)
		must(t, err)
		must(t, os.WriteFile(name, []byte(strings.ReplaceAll(string(data), "precious", "previous")), 0o600))
	}

	c := restartAndWait(nd)
	waitFor(t, "stuck slots", func() bool { return nd.status().Waiting.Stuck > 0 })
	nd.awaitHealth("cachectl recover")
	nd.awaitPage("/readyz", "no good copy")
	waitFor(t, "a recovery", func() bool {
		plan, err := c.PlanRecovery(t.Context())
		if err == nil {
			_, err = c.Recover(t.Context(), plan.Plan)
		}
		if err != nil && !strings.Contains(err.Error(), "wait, then try again") && !strings.Contains(err.Error(), "elect a leader") {
			t.Fatal(err)
		}
		return err == nil
	})
	awaitSettled([]*node{nd})
	contains(t, nd.get("/metrics"), "ringcache_journal_damaged 1", "ringcache_cluster_slots_stuck 0")
	c.want("CLUSTER VIEW doctor", "The journal was damaged when the node started")
}

func TestTornEndIsShown(t *testing.T) {
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	parallel(t)
	nd := killedAfterWrite(t)
	files, err := filepath.Glob(filepath.Join(string(nd.disk.Dir), "*.segment"))
	must(t, err)
	last := files[len(files)-1]
	data, err := os.ReadFile(last)
	must(t, err)
	must(t, os.WriteFile(last, append(data, "RCJ"...), 0o600))

	nd.start()
	nd.awaitServing()
	dial(t, nd.addr()).await("GET k", "precious")
	contains(t, nd.get("/metrics"), "ringcache_journal_torn_bytes 3\n", "ringcache_journal_damaged 0")
}
