//go:build deploy && linux

package deploytest

// chartZones upgrades a release without zones, and then turns them on. Last, one pod cannot read its Kubernetes node.
func chartZones(r *chartRelease) {
	t := r.t
	r.install("zoneSource=none", "termination.delaySeconds=0")
	r.sh("kubectl annotate statefulset/ringcache ringcache/zone-source-") // as in chart 0.3.0
	before := r.sh(getTemplate)
	if r.helm("zoneSource="); r.sh(getTemplate) != before {
		t.Error("an upgrade turned zones on")
	}
	r.helm("zoneSource=node")
	r.settle(3)
	nodes := r.sh("kubectl exec ringcache-0 -- " + r.page.inline("cachectl nodes"))
	for _, p := range r.pods() {
		zone := r.sh(`kubectl get node "$1" -o jsonpath='{.metadata.labels.topology\.kubernetes\.io/zone}'`, p.Spec.NodeName)
		if zone == "" {
			t.Fatalf("the machine %s needs the label topology.kubernetes.io/zone", p.Spec.NodeName)
		}
		kubeContains(t, nodes, " "+zone+" ")
	}

	r.sh(`kubectl delete clusterrolebinding "ringcache:$1:ringcache" 2>&1; kubectl delete pod ringcache-2`, r.name)
	r.settle(3)
	status, _ := r.status()
	kubeContains(t, status, "no zone is set on "+r.pod("ringcache-2").addr("7000"))
}
