package operations

import (
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A new node has its slots before it accepts clients. The probe of cachectl wait must not succeed in between.
func TestProbeAwaitsClientPorts(t *testing.T) {
	testenv.CheckOnly(t, "the probe gives up after 4 s")
	parallel(t)
	nodes := startCluster(t, 1)
	late := newNode(t, nodes)
	proceed := late.boot.Shut(t)
	late.start()
	waitFor(t, "a settled cluster", func() bool { return nodes[0].status().Settled(2) })
	c := dial(t, nodes[0].addr())
	c.await("CLUSTER STATUS PROBE", "CLUSTERDOWN a node does not accept clients")
	proceed()
	c.await("CLUSTER STATUS PROBE", `"epoch"`)
	dial(t, late.addr()).want("SET k v", "OK")
}

// A node stays open although REDIS_PASSWORD is set. That is a problem even on loopback.
func TestIgnoredPassword(t *testing.T) {
	testenv.CheckOnly(t, "each step waits for lease renewals")
	parallel(t)
	nd := newNode(t, nil)
	nd.cfg.ForeignPassword = true
	nd.start()
	nd.awaitServing()
	c := dial(t, nd.addr())
	c.await("CLUSTER STATUS PROBE", "no password is required on "+nd.addr())
	c.want("CONFIG SET requirepass pw", "OK")
	c.await("CLUSTER STATUS", `"state":"healthy"`)
}

// Nodes that disagree on the password are not healthy, but a rolling restart that changes it can go on.
func TestPasswordMismatch(t *testing.T) {
	testenv.CheckOnly(t, "each step waits for lease renewals")
	parallel(t)
	nodes := startCluster(t, 2, "node-timeout", testenv.NodeTimeout("2s"))
	a, b := dial(t, nodes[0].addr()), dial(t, nodes[1].addr()) // they stay logged in
	a.want("CONFIG SET requirepass first", "OK")
	b.await("CLUSTER STATUS", "no password is set on "+nodes[1].addr())
	nodes[1].awaitPage("/metrics", `ringcache_cluster_problems{kind="password-mismatch"} 1`, "ringcache_cluster_healthy 0")
	waitFor(t, "a settled cluster", func() bool { return nodes[1].status().Settled(2) })
	b.await("CLUSTER STATUS PROBE", client.ProblemPasswordMismatch)
	nodes[1].awaitReady("/readyz")

	b.want("CONFIG SET requirepass second", "OK")
	b.await("CLUSTER STATUS", "differs from that of other nodes")
	b.want("CONFIG SET requirepass first", "OK")
	b.await("CLUSTER STATUS", `"state":"healthy"`)

	b.want("CONFIG SET requirepass second", "OK")
	b.await("CLUSTER STATUS", client.ProblemPasswordMismatch)
	a.want("ACL SETUSER default on", "OK") // all nodes now go by the cluster's user
	a.await("CLUSTER STATUS", `"state":"healthy"`)
}
