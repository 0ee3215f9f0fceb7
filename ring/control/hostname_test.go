package control

import "testing"

// A hostname follows the node's reports, and outlives both the node and a restart of the leader.
func TestHostnameIsKept(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a := newTestNode(t).mustStart()
		ready(t, a)
		b := newTestNode(t, a.addr())
		b.tune = func(c *Config) {
			c.Report = func() Report {
				r := b.report()
				r.Hostname = "b.test"
				return r
			}
		}
		ready(t, b.mustStart())
		id := b.node.Self()
		wait(t, "the hostname to be saved", func() bool { return (*a.node.shards.names.Load())[id] == "b.test" })
		b.stop()
		a.stop()
		a.mustStart()
		wait(t, "the node to be down", func() bool { return a.node.View().Nodes[id].State == StateDown })
		if got := a.node.View().Nodes[id].Hostname; got != "b.test" {
			t.Errorf("got hostname %q, want b.test", got)
		}
	})
}
