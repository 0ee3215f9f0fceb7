//go:build deploy && linux

package deploytest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

// TestChartCluster installs the chart on a real control plane. Kubernetes' own controllers create, replace and publish
// the pods, and a simulated kubelet runs them.
func TestChartCluster(t *testing.T) {
	if !kubeIsolated(t) {
		return
	}
	api := startKubeAPI(t)
	t.Run("objects", func(t *testing.T) { chartObjects(api.namespace(t)) })
	t.Run("lifecycle", func(t *testing.T) { chartLifecycle(installChart(api.namespace(t))) })
	t.Run("no-volumes", func(t *testing.T) {
		chartWithoutVolumes(installChart(api.namespace(t), "volume.enabled=false", "auth.enabled=false"))
	})
	t.Run("no-rbac", func(t *testing.T) {
		chartWithoutHook(installChart(api.namespace(t), "nodes=5", "rbac.create=false", "autoRemoveAfter=20s"))
	})
	t.Run("recover", func(t *testing.T) {
		chartRecover(installChart(api.namespace(t), "volume.enabled=false", "settings.replicas=2"))
	})
	t.Run("zones", func(t *testing.T) { chartZones(api.namespace(t)) })
	t.Run("secure", func(t *testing.T) { chartSecure(api.namespace(t)) })
	t.Run("enable-tls", func(t *testing.T) { chartEnableTLS(installChart(api.namespace(t))) })
	t.Run("persistence", func(t *testing.T) { chartPersistence(installChart(api.namespace(t), "backup.enabled=true")) })
	t.Run("sentinel", func(t *testing.T) {
		chartSentinel(installChart(api.namespace(t), "sentinel.enabled=true", "sentinel.auth=true"))
	})
	t.Run("outage", func(t *testing.T) { chartOutage(installChart(api.namespace(t))) })
}

func chartLifecycle(r *chartRelease) {
	first, _ := r.settle(3)
	l, pod := r.startLoad(), r.pod("ringcache-2")
	five := l.step("scale to 5", 5, func() { r.helm("nodes=5") })
	r.wantKept(first, five, 3)
	if pod.stopped() {
		r.t.Error("scaling restarted a pod")
	}
	r.wantKept(five, l.step("rolling restart", 5, func() { r.kubectl("rollout restart statefulset/ringcache") }), 5)
	r.wantKept(five, l.step("empty volume", 5, func() {
		r.kubectl("delete --wait=false pvc/data-ringcache-0")
		r.kubectl("delete pod/ringcache-0")
	}), 4)
	three := l.step("scale to 3", 3, func() { r.helm("nodes=3") }) // only the hook is faster than kubeHang
	r.wantKept(three, l.step("SIGKILL", 3, r.pod("ringcache-1").kill), 3)
	r.wantKept(three, l.step("scale to 5 on retained volumes", 5, func() { r.kubectl("scale statefulset/ringcache --replicas=5") }), 3)
	l.step("scale to 1", 1, func() { r.kubectl("scale statefulset/ringcache --replicas=1") })
}

func chartWithoutVolumes(r *chartRelease) {
	first, _ := r.settle(3)
	l := r.startLoad()
	second := l.step("rolling restart", 3, func() { r.helm("settings.maxclients=5000") })
	r.wantKept(first, second, 0)
	r.wantKept(second, l.step("machine failure", 3, r.pod("ringcache-0").lose), 2)
	l.step("two pods deleted", 3, func() { r.kubectl("delete pod ringcache-1 ringcache-2") })
	l.stop()
	began := time.Now()
	r.kubectl("delete pods --all")
	r.settle(3)
	r.t.Logf("all pods deleted: a new cluster after %v", time.Since(began).Round(time.Second))
}

// chartWithoutHook checks the fallback: a graceful shutdown, and then automatic removal.
func chartWithoutHook(r *chartRelease) {
	r.settle(5)
	out, err := r.pod("ringcache-4").command(r.t.Context(), "cachectl", "prestop", "--delay=0s").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "403") {
		r.t.Errorf("the hook without a Role: %v: %s", err, out)
	}
	r.startLoad().step("scale to 3", 3, func() { r.helm("nodes=3") })
}

// chartRecover follows the manual after a majority has lost its data directories, and then changes the password.
func chartRecover(r *chartRelease) {
	r.settle(3)
	before := r.startLoad()
	before.stop()
	r.pod("ringcache-1").lose()
	r.pod("ringcache-2").lose()
	kubeAwait(r.t, func() error { return r.checkEndpoints(0) })
	if out, err := r.pod("ringcache-0").command(r.t.Context(), "cachectl", "recover", "--yes").CombinedOutput(); err != nil {
		r.t.Fatalf("cachectl recover: %v: %s", err, out)
	}
	r.settle(3)
	r.password = "changed"
	r.kubectl(`patch secret/ringcache -p {"stringData":{"password":"changed"}}`)
	r.kubectl("rollout restart statefulset/ringcache")
	r.settle(3)
	if lost := r.countLost(before.acked); lost > 0 {
		r.t.Errorf("%d keys were lost", lost)
	}
}

// chartOutage restarts all pods at new addresses, which loses the keys, but must not need an operator.
func chartOutage(r *chartRelease) {
	before, _ := r.settle(3)
	r.startLoad().stop()
	r.unschedulable.Store("ringcache-2", true)
	for _, e := range r.service("ringcache") {
		r.pod(e.IP).lose()
	}
	kubeAwait(r.t, func() error { return r.checkEndpoints(2) })
	l := r.startLoad()
	r.wantKept(before, l.step("pending pod starts", 3, r.unschedulable.Clear), 3)
	r.wantKept(before, l.step("two pods deleted", 3, func() { r.kubectl("delete pod ringcache-0 ringcache-1") }), 3)
	l.stop()
	r.helm("nodes=0")
	kubeAwait(r.t, func() error { return r.checkRollout(0) })
	r.helm("nodes=3", "nodeTimeout=4s")
	after, _ := r.settle(3)
	r.wantKept(before, after, 3)
}

// chartRelease is an installed chart with running pods.
type chartRelease struct {
	*kubelet
	user, password string
	tls            *tls.Config
}

func installChart(n *kubeNamespace, values ...string) *chartRelease {
	r := &chartRelease{kubelet: startKubelet(n)}
	n.helm(append(values, "nodeTimeout=3s")...) // all pods and the control plane share one machine
	if !slices.Contains(values, "auth.enabled=false") {
		r.password = string(n.secret("ringcache")["password"])
	}
	return r
}

func (r *chartRelease) wantKept(before, after []string, want int) {
	r.t.Helper()
	if kept := slices.DeleteFunc(slices.Clone(before), func(id string) bool { return !slices.Contains(after, id) }); len(kept) != want {
		r.t.Errorf("%d node IDs remain, want %d: %v became %v", len(kept), want, before, after)
	}
}

// settle waits until the pods are exactly the members and voters of a healthy cluster, and have even slots.
func (r *chartRelease) settle(nodes int) (ids []string, slots []int) {
	r.t.Helper()
	kubeAwait(r.t, func() error {
		if err := errors.Join(r.checkRollout(nodes), r.checkEndpoints(nodes)); err != nil {
			return err
		}
		var s client.Status
		out, err := r.pod("ringcache-0").command(r.t.Context(), "cachectl", "status", "-o", "json").CombinedOutput()
		if err != nil || json.Unmarshal(out, &s) != nil || len(s.Nodes) != nodes || s.Alive() != nodes ||
			s.Rebalance.Slots+s.Slots.Migrating+s.Slots.Unserved+s.Slots.UnderReplicated > 0 {
			return fmt.Errorf("not settled: %s", out)
		}
		slices.SortFunc(s.Nodes, func(a, b client.NodeStatus) int { return strings.Compare(a.Hostname, b.Hostname) })
		ids, slots = nil, nil
		for i := range s.Nodes {
			n, p := &s.Nodes[i], r.pod(fmt.Sprint("ringcache-", i))
			if !n.Voter || n.Addr != p.addr("redis") || n.Hostname != p.meta.Name+".ringcache-headless."+r.name+".svc.cluster.local" {
				return fmt.Errorf("%s is not a voter: %s", p.meta.Name, out)
			}
			ids, slots = append(ids, n.ID), append(slots, n.PrimarySlots)
		}
		// This is the tolerance of a rebalance: see ring/target.go.
		if share := ring.Slots / nodes; max(slices.Max(slots)-share, share-slices.Min(slots)) > share/20 {
			return fmt.Errorf("primary slots are not within 5%% of an equal share: %v", slots)
		}
		return nil
	})
	return ids, slots
}

func (r *chartRelease) checkEndpoints(want int) error {
	got := r.service("ringcache")
	if len(got) != want || slices.ContainsFunc(got, func(e kubeEndpoint) bool { return r.pod(e.IP).stopped() }) {
		return fmt.Errorf("the Service has the endpoints %v, want %d running pods", got, want)
	}
	return nil
}

func (r *chartRelease) checkRollout(want int) error {
	var set struct {
		Metadata struct{ Generation int }
		Status   struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int }
	}
	kubeMust(r.t, r.call(http.MethodGet, "/apis/apps/v1/namespaces/"+r.name+"/statefulsets/ringcache", "", &set))
	if s := set.Status; s.ObservedGeneration != set.Metadata.Generation || s.Replicas != want || s.ReadyReplicas != want || s.UpdatedReplicas != want {
		return fmt.Errorf("the rollout of %d pods is incomplete: %+v", want, set)
	}
	return nil
}
