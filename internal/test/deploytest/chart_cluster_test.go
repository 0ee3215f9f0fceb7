//go:build deploy && linux

package deploytest

import (
	"path/filepath"
	"testing"
	"time"
)

const (
	getTemplate    = "kubectl get statefulset/ringcache -o jsonpath={.spec.template}"
	rollingRestart = "kubectl rollout restart statefulset/ringcache"
)

type chartScenario struct {
	name     string
	run      func(*chartRelease)
	alone    bool     // it disturbs the machines
	sections []string // of the how-to, whose code blocks it must run
}

func chartScenarios() []chartScenario {
	return []chartScenario{
		{name: "machines", run: chartMachines, alone: true},
		{name: "lifecycle", run: chartLifecycle, sections: []string{"Scaling"}},
		{name: "howto", run: chartHowto, sections: []string{"Install", "Test a release", "Backups", "Restore a backup", "Network policies"}},
		{name: "howto-tls", run: chartHowtoTLS, sections: []string{"TLS", "Users"}},
		{name: "secure", run: chartSecure, sections: []string{"Credentials"}},
		{name: "credentials", run: chartCredentials},
		{name: "template", run: chartTemplate},
		{name: "upgrade-helm", run: chartUpgradeWithHelm},
		{name: "upgrade-template", run: chartUpgradeWithTemplate},
		{name: "no-volumes", run: chartWithoutVolumes},
		{name: "no-rbac", run: chartWithoutHook},
		{name: "recover", run: chartRecover},
		{name: "outage", run: chartOutage},
		{name: "full-stop", run: chartFullStop},
		{name: "persistence", run: chartPersistence},
		{name: "enable-tls", run: chartEnableTLS},
		{name: "zones", run: chartZones},
		{name: "sentinel", run: chartSentinel},
		{name: "objects", run: chartObjects},
	}
}

// TestChartCluster runs the chart on the Kubernetes cluster that kubeconfigVar names, and never on any other.
func TestChartCluster(t *testing.T) {
	kubeconfig := kubeSetting(t, kubeconfigVar, "the kubeconfig of a disposable Kubernetes cluster")
	if !filepath.IsAbs(kubeconfig) {
		t.Fatalf("%s is %q, and must be an absolute path", kubeconfigVar, kubeconfig)
	}
	image := imageValues(t, imageVar, "the image under test")
	for _, s := range chartScenarios() {
		t.Run(s.name, func(t *testing.T) {
			if !s.alone {
				t.Parallel()
			}
			n := newKubeNamespace(t, kubeconfig)
			r := &chartRelease{kubeNamespace: n, podHistory: watchPods(n), image: image, page: readHowto(t)}
			s.run(r)
			r.page.wantRun(s.sections)
		})
	}
}

func chartLifecycle(r *chartRelease) {
	first := r.install("autoRemoveAfter=1h") // so only the hook can remove a node in time
	l, pod := r.startLoad(), r.pod("ringcache-2")
	five := l.step("scale to 5", 5, func() { r.sh(r.page.block("--set nodes=5")) })
	r.wantKept(first, five, 3)
	if r.pod("ringcache-2").Metadata.UID != pod.Metadata.UID {
		r.t.Error("scaling restarted a pod")
	}
	r.wantKept(five, l.step("rolling restart", 5, func() { r.sh(rollingRestart) }), 5)
	r.wantKept(five, l.step("empty volume", 5, func() { r.sh(r.page.inline("kubectl delete pvc/")) }), 4)
	l.step("undo a drain", 5, func() {
		for _, command := range []string{"cachectl drain ringcache-3", r.page.inline("cachectl drain --undo"), r.page.inline("cachectl rebalance")} {
			r.sh("kubectl exec ringcache-0 -- " + command)
		}
	})
	three := l.step("scale to 3", 3, func() { r.helm("nodes=3") })
	r.wantKept(three, l.step("crash", 3, func() {
		r.crash(r.pod("ringcache-1"))
		r.awaitPod("ringcache-1", "restarted", func(p kubePod) bool { return p.container().RestartCount > 0 })
	}), 3)
	r.wantKept(three, l.step("scale to 5 on retained volumes", 5, func() { r.sh(r.page.inline("kubectl scale statefulset")) }), 3)
	l.step("scale to 1 with Helm after kubectl", 1, func() { r.helm("nodes=1") })
}

func chartWithoutVolumes(r *chartRelease) {
	r.helm(sharedMachines, "volume.enabled=false", "auth.enabled=false")
	first := r.settle(3)
	l := r.startLoad()
	second := l.step("rolling restart", 3, func() { r.helm("settings.maxclients=5000") })
	r.wantKept(first, second, 0)
	r.wantKept(second, l.step("pod lost", 3, func() { r.lose("ringcache-0") }), 2)
	l.step("two pods deleted", 3, func() { r.sh("kubectl delete pod ringcache-1 ringcache-2") })
	l.stop()
	began := time.Now()
	r.sh("kubectl delete pods --all")
	r.settle(3)
	r.t.Logf("all pods deleted: a new cluster after %v", time.Since(began).Round(time.Second))
}

// chartWithoutHook checks the fallback: a graceful shutdown, and then automatic removal.
func chartWithoutHook(r *chartRelease) {
	r.helm(sharedMachines, "nodes=5", "rbac.create=false", "autoRemoveAfter=20s")
	r.password = r.secret("ringcache")["password"]
	r.settle(5)
	r.wantFailure("kubectl exec ringcache-4 -- cachectl prestop --delay=0s", "403")
	r.startLoad().step("scale to 3", 3, func() { r.helm("nodes=3") })
}

// chartRecover follows the manual after a majority has lost its data directories, and then replaces the password.
func chartRecover(r *chartRelease) {
	r.install("volume.enabled=false", "settings.replicas=2")
	keys := r.preload()
	r.lose("ringcache-1", "ringcache-2")
	r.awaitEndpoints(0)
	r.sh("kubectl exec ringcache-0 -- " + r.page.inline("cachectl recover") + " --yes")
	r.settle(3)
	r.password = "changed"
	r.editSecret("ringcache", map[string][]byte{"password": []byte(r.password)})
	r.sh(rollingRestart)
	r.settle(3)
	r.wantKeys(keys)
}

// chartOutage restarts all pods at new addresses, which loses the keys, but must not need an operator.
func chartOutage(r *chartRelease) {
	before := r.install()
	r.preload()
	schedule := r.holdPending("ringcache-2", r.pod("ringcache-2").Spec.NodeName)
	r.lose("ringcache-0", "ringcache-1", "ringcache-2")
	r.awaitEndpoints(2)
	l := r.startLoad()
	r.wantKept(before, l.step("pending pod starts", 3, schedule), 3)
	r.wantKept(before, l.step("two pods deleted", 3, func() { r.sh("kubectl delete pod ringcache-0 ringcache-1") }), 3)
	l.stop()
	r.helm("nodes=0")
	r.awaitNoPods()
	r.helm("nodes=3", "nodeTimeout=4s")
	r.wantKept(before, r.settle(3), 3)
}

// chartFullStop stops all pods just after one was deleted, whose address then neither answers nor refuses. A node that
// waited for it would outlast kubeHang.
func chartFullStop(r *chartRelease) {
	for _, stop := range []string{r.upgradeCommand("nodes=0"), "helm uninstall ringcache"} {
		r.install("nodes=3", "termination.shutdownSeconds=3600")
		r.preload()
		others := r.pods()[:2]
		r.sh("kubectl delete pod ringcache-2 --wait=false")
		kubeTick(r.t.Context(), 3*time.Second) // so that its hook's delay ends well before those of the others
		began := time.Now()
		r.sh(stop)
		r.awaitNoPods()
		r.t.Logf("%s: all pods are gone after %v", stop, time.Since(began).Round(time.Second))
		for _, p := range others {
			if r.logged(p, "all nodes are stopping") == 0 {
				r.t.Errorf("the hook has not told %s that all pods stop", p.Metadata.Name)
			}
		}
	}
}
