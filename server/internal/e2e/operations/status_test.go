package operations

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A new node has its slots before it accepts clients. The probe of cachectl wait must not succeed in between.
func TestProbeAwaitsClientPorts(t *testing.T) {
	testenv.CheckOnly(t, "the probe gives up after 4 s")
	parallel(t)
	nodes := startCluster(t, 1)
	late := newNode(t, nodes)
	proceed := late.boot.shut(t)
	late.start()
	waitFor(t, "a settled cluster", func() bool { return nodes[0].status().Settled(2) })
	c := dial(t, nodes[0].addr())
	c.await("CLUSTER STATUS PROBE", "CLUSTERDOWN a node does not accept clients")
	proceed()
	c.await("CLUSTER STATUS PROBE", `"epoch"`)
	dial(t, late.addr()).want("SET k v", "OK")
}
