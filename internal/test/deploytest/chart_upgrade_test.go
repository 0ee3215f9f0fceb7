//go:build deploy && linux

package deploytest

import (
	"maps"
	"strings"
)

// previousRelease is the commit of release 0.4.0, whose image oldImageVar names.
const previousRelease = "39d8e07a1275ff4d6616de65b4c0931a398bbab7"

func chartUpgradeWithHelm(r *chartRelease) {
	chartUpgrade(r, func(chart, values string) { r.sh(`helm install ringcache "$1" --set "$2"`, chart, values) }, func(string) { r.helm() })
}

func chartUpgradeWithTemplate(r *chartRelease) {
	chartUpgrade(r, r.apply, func(values string) {
		r.apply(chartCopy, r.image+","+values)
		r.awaitJobs()
	})
}

// chartUpgrade installs the chart and image of the previous release, and replaces both under load.
func chartUpgrade(r *chartRelease, install func(chart, values string), upgrade func(values string)) {
	const values = sharedMachines + ",settings.maxclients=4321"
	t, oldImage := r.t, imageValues(r.t, oldImageVar, "the image of commit "+previousRelease[:8])
	kubeRun(t, "git", "-C", repository, "archive", "--prefix=old/", "-o", r.dir+"/old.tar", previousRelease, chartCopy)
	r.sh("tar xf old.tar")
	install("old/"+chartCopy, oldImage+","+values)
	secret := r.secret("ringcache")
	r.password = secret["password"]
	ids := r.settle(3)
	const getVersion = "kubectl exec ringcache-0 -- cached --version"
	old := r.sh(getVersion)
	r.wantKept(ids, r.startLoad().step("upgrade", 3, func() { upgrade(values) }), 3)
	r.wantSecret(secret, "the upgrade")
	if r.sh(getVersion) == old {
		t.Errorf("both images have %s", old)
	}
	for _, p := range r.pods() {
		c := r.connect(p.addr("7000"))
		if got, err := c.ConfigGet(t.Context(), "maxclients").Result(); got["maxclients"] != "4321" {
			t.Errorf("%s has lost a value: %v, %v", p.Metadata.Name, got, err)
		}
		c.Close()
	}
}

// apply installs or upgrades without a release of Helm, as Argo CD does.
func (r *chartRelease) apply(chart, values string) {
	r.t.Helper()
	r.sh(`helm template ringcache "$1" --set "$2" | kubectl apply -f -`, chart, values)
}

func (r *chartRelease) awaitJobs() {
	r.t.Helper()
	r.sh("kubectl wait jobs --all --for=condition=Complete --timeout=5m")
}

func (r *chartRelease) wantSecret(want map[string]string, after string) {
	r.t.Helper()
	if !maps.Equal(r.secret("ringcache"), want) {
		r.t.Fatalf("%s has changed the Secret", after)
	}
}

// chartTemplate applies the rendered chart again, also after its Job has expired, and after a rotation.
func chartTemplate(r *chartRelease) {
	apply := func(values ...string) {
		r.apply(chartCopy, strings.Join(append(values, r.image, sharedMachines), ","))
		r.awaitJobs()
	}
	apply()
	secret := r.secret("ringcache")
	r.password = secret["password"]
	ids := r.settle(3)
	l := r.startLoad()
	apply()
	r.wantSecret(secret, "a second apply")
	secret["cluster-secret"] += "\nnew-0123456789abcdef"
	r.editSecret("ringcache", map[string][]byte{"cluster-secret": []byte(secret["cluster-secret"])})
	r.sh("kubectl delete jobs --all")
	apply("podDisruptionBudget.maxUnavailable=2")
	r.wantSecret(secret, "a second run of the Job")
	r.wantKept(ids, l.step("a pod restarts", 3, func() { r.sh("kubectl delete pod ringcache-1") }), 3)
}
