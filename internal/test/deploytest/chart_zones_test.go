//go:build deploy && linux

package deploytest

import (
	"fmt"
	"net/http"
	"strings"
)

// chartZones upgrades a release without zones, and then turns them on. One pod cannot read its Kubernetes node.
func chartZones(n *kubeNamespace) {
	for pod, zone := range map[string]string{"ringcache-0": "east", "ringcache-1": "west"} {
		node := fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"topology.kubernetes.io/zone":%q}}}`, n.machineOf(pod), zone)
		kubeMust(n.t, n.call(http.MethodPost, "/api/v1/nodes", node, nil))
	}
	r := installChart(n, "zoneSource=none", "termination.delaySeconds=0")
	r.settle(3)
	n.kubectl("annotate statefulset/ringcache ringcache/zone-source-") // as in chart 0.3.0
	const getTemplate = "get statefulset/ringcache -o jsonpath={.spec.template}"
	before := n.kubectl(getTemplate)
	if n.helm("zoneSource="); n.kubectl(getTemplate) != before {
		n.t.Error("an upgrade turned zones on")
	}
	n.helm("zoneSource=node")
	r.settle(3)
	out, err := r.pod("ringcache-0").command(n.t.Context(), "cachectl", "status", "-o", "json").CombinedOutput()
	for _, want := range []string{`"east"`, `"west"`, "no zone is set on " + r.pod("ringcache-2").addr("redis")} {
		if !strings.Contains(string(out), want) {
			n.t.Errorf("the status lacks %s: %v: %s", want, err, out)
		}
	}
}
