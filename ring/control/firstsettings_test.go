package control

import (
	"testing"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The defaults of the node that creates a cluster apply. Those of a node that joins or restarts change nothing.
func TestNewClusterSettings(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		founder := newTestNode(t)
		founder.tune = func(c *Config) {
			c.NewClusterSettings = map[string]string{"a": "first", controller.AppendOnlySetting: "yes"}
		}
		founder.mustStart()
		ready(t, founder)
		joiner := newTestNode(t, founder.addr())
		joiner.tune = func(c *Config) { c.NewClusterSettings = map[string]string{"a": "second", "b": "second"} }
		joiner.mustStart()
		ready(t, founder, joiner)
		founder.stop()
		founder.tune = joiner.tune
		founder.mustStart()
		ready(t, founder, joiner)
		for _, x := range []*testNode{founder, joiner} {
			if pl := x.node; pl.Setting("a") != "first" || pl.Setting("b") != "" || !pl.AppendOnly() {
				t.Errorf("%s has %+v", x.addr(), pl.Map().Settings)
			}
		}
	})
}
