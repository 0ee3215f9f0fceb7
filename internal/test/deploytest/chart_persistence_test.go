//go:build deploy && linux

package deploytest

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// chartPersistence follows the manual to turn persistence on, and then starts a rolling update while a pod is down.
func chartPersistence(r *chartRelease) {
	t := r.t
	before, _ := r.settle(3)
	out, _ := testenv.Command("helm", r.helmArgs("persistence.enabled=true")...).CombinedOutput()
	kubeContains(t, string(out), "volumes of 1Gi, and persistence needs 3Gi")
	r.kubectl("delete statefulset ringcache --cascade=orphan")
	r.helm("persistence.enabled=true", "zoneSource=node")
	kubeContains(t, r.kubectl("get statefulset/ringcache -o jsonpath={.spec.volumeClaimTemplates}"), `"3Gi"`)
	after, _ := r.settle(3)
	r.wantKept(before, after, 3)
	chartRestoreJob(r.kubeNamespace)

	r.unschedulable.Store("ringcache-0", true)
	r.pod("ringcache-0").lose()
	kubeAwait(t, func() error { return r.checkEndpoints(2) })
	last := r.pod("ringcache-2")
	r.kubectl("rollout restart statefulset/ringcache")
	kubeAwait(t, func() error {
		if last.deleted.Err() == nil {
			return fmt.Errorf("the update has not deleted %s", last.meta.Name)
		}
		return nil
	})
	kubeTick(t.Context(), 25*time.Second) // the hook's delay and a graceful shutdown take less
	if out, err := last.command(t.Context(), "cachectl", "ping").CombinedOutput(); err != nil {
		t.Errorf("a second node has stopped: %v: %s", err, out)
	}
	r.unschedulable.Clear()
	r.settle(3)
}

// chartRestoreJob checks that the release runs no restore, and that the API server admits the Job in its ConfigMap.
func chartRestoreJob(n *kubeNamespace) {
	if jobs := n.kubectl("get jobs -o jsonpath={..command}"); jobs != `["cachectl","version"]` {
		n.t.Errorf("the release's Jobs run %s, and should only bind the claim", jobs)
	}
	path := n.t.TempDir() + "/job.yaml"
	kubeWrite(n.t, path, strings.Replace(n.configMap("ringcache-backup")["job"], "ARGUMENTS", "restore, ringcache.rdb, --replace", 1))
	command := n.kubectl("create --warnings-as-errors -f " + path + " -o jsonpath={.spec.template.spec.containers[0].command}")
	kubeContains(n.t, command, `["cachectl","restore","ringcache.rdb","--replace"]`)
}
