//go:build deploy && linux

package deploytest

import "time"

// chartPersistence follows the manual to turn persistence on, and then starts a rolling update while a pod is down.
func chartPersistence(r *chartRelease) {
	t := r.t
	before, keys := r.install(), r.preload()
	r.wantFailure(r.upgradeCommand("persistence.enabled=true"), "volumes of 1Gi, and persistence needs 3Gi")
	r.sh(r.page.inline("kubectl delete statefulset"))
	r.helm("persistence.enabled=true", "zoneSource=node")
	kubeContains(t, r.sh("kubectl get statefulset/ringcache -o jsonpath={.spec.volumeClaimTemplates}"), `"3Gi"`)
	r.wantKept(before, r.settle(3), 3)
	r.sh("kubectl exec ringcache-0 -- " + r.page.inline("cachectl wait"))

	schedule := r.holdPending("ringcache-0", r.pod("ringcache-0").Spec.NodeName)
	r.lose("ringcache-0")
	r.awaitEndpoints(2)
	r.sh(rollingRestart)
	r.awaitPod("ringcache-2", "deleted by the update", kubePod.deleted)
	kubeTick(t.Context(), 25*time.Second) // the hook's delay and a graceful shutdown take less
	if _, err := r.try("kubectl exec ringcache-2 -- cachectl ping"); err != nil || !r.pod("ringcache-2").deleted() {
		t.Errorf("a second node has stopped: %v", err)
	}
	r.sh(r.page.inline("kubectl patch statefulset"))
	schedule()
	r.settle(3)
	r.wantKeys(keys)
}
