//go:build deploy && linux

package deploytest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// chartRender runs helm template, which needs no cluster. values has the syntax of --set-json, and may be empty.
func chartRender(t *testing.T, values string, flags ...string) (string, error) {
	t.Helper()
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	args := []string{"template", "ringcache", chartDir, `--set-json=image.repository="example.com/ringcache"`, "--set-json=" + values}
	out, err := testenv.Command("helm", append(args, flags...)...).CombinedOutput()
	return string(out), err
}

// manifest is rendered YAML in which each run of white space is one space, so that checks ignore the indentation.
type manifest struct {
	t    *testing.T
	text string
}

// renderManifest renders the named templates, or else all.
func renderManifest(t *testing.T, values string, templates ...string) manifest {
	t.Helper()
	var flags []string
	for _, name := range templates {
		flags = append(flags, "--show-only=templates/"+name+".yaml")
	}
	out, err := chartRender(t, values, flags...)
	if err != nil {
		t.Fatalf("%s: %v\n%s", values, err, out)
	}
	return newManifest(t, out)
}

func newManifest(t *testing.T, text string) manifest {
	return manifest{t, strings.Join(strings.Fields(text), " ")}
}

func (m manifest) count(want int, part string) manifest {
	m.t.Helper()
	if got := strings.Count(m.text, part); got != want {
		m.t.Errorf("%q occurs %d times, want %d:\n%s", part, got, want, m.text)
	}
	return m
}

func (m manifest) has(parts ...string) manifest {
	m.t.Helper()
	for _, part := range parts {
		if !strings.Contains(m.text, part) {
			m.t.Errorf("want %q in:\n%s", part, m.text)
		}
	}
	return m
}

func (m manifest) lacks(part string) manifest {
	m.t.Helper()
	return m.count(0, part)
}

func chartRefuses(t *testing.T, values, reason string) {
	t.Helper()
	if out, err := chartRender(t, values); err == nil || !strings.Contains(out, reason) {
		t.Errorf("%s: want an error with %q, got %v:\n%s", values, reason, err, out)
	}
}

func TestChartLabels(t *testing.T) {
	const common = `commonLabels.team="a",backup.enabled=true,serviceMonitor.enabled=true`
	for object := range strings.SplitSeq(renderManifest(t, common).text, "--- ") {
		if object != "" {
			manifest{t, object}.has("team: a")
		}
	}
	// The object and its pods, but neither the selector nor the claims, which cannot change.
	renderManifest(t, common, "statefulset").count(2, "team: a")
	renderManifest(t, common, "services").count(2, "team: a")
	renderManifest(t, common+`,podLabels.team="b"`, "statefulset").count(1, "team: a").count(1, "team: b")
	renderManifest(t, common+`,serviceMonitor.labels.team="b"`, "servicemonitor").has("team: b").lacks("team: a")
	renderManifest(t, `backup.enabled=true,backup.podLabels.a="b",backup.podAnnotations.c="d"`, "backup").
		count(3, "a: b app.kubernetes.io/instance").count(3, "annotations: c: d")
	chartRefuses(t, `commonLabels={"app.kubernetes.io/name":"a"}`, "the chart sets the label")
	chartRefuses(t, `backup.podLabels={"app.kubernetes.io/name":"ringcache"}`, "the chart sets the label")
}

func TestChartExtraContainers(t *testing.T) {
	const restricted = "securityContext: allowPrivilegeEscalation: false"
	renderManifest(t, `extraVolumes=[{"name":"v","emptyDir":{}}],extraVolumeMounts=[{"name":"v","mountPath":"/v"}]`, "statefulset").
		has("- mountPath: /v name: v volumes:", "- emptyDir: {} name: v persistentVolumeClaimRetentionPolicy:")
	renderManifest(t, `extraContainers=[{"name":"side"}],extraInitContainers=[{"name":"init"}]`, "statefulset").
		has("initContainers: - name: init "+restricted, "containers: - name: ringcache", "- name: side "+restricted)
	renderManifest(t, `extraContainers=[{"name":"side","securityContext":{"runAsUser":1}}]`, "statefulset").
		has("- name: side securityContext: runAsUser: 1 volumes:")
	chartRefuses(t, `extraContainers=[{"image":"a"}]`, "schema")
}

func TestChartServiceAndBudget(t *testing.T) {
	renderManifest(t, `service.type="LoadBalancer",service.nodePort=30700,service.loadBalancerSourceRanges=["10.0.0.0/8"]`, "services").
		count(1, "targetPort: redis, nodePort: 30700}").count(1, `loadBalancerSourceRanges: ["10.0.0.0/8"]`)
	renderManifest(t, `podDisruptionBudget.unhealthyPodEvictionPolicy="AlwaysAllow"`, "pdb").has("unhealthyPodEvictionPolicy: AlwaysAllow")
	chartRefuses(t, `service.nodePort=30700`, "needs service.type")
	chartRefuses(t, `service.type="NodePort",service.loadBalancerSourceRanges=["10.0.0.0/8"]`, "needs service.type")
}

func TestChartGlobalValues(t *testing.T) {
	for repository, want := range map[string]string{
		"ringcache":                        "ringcache",
		"team/ringcache":                   "team/ringcache",
		"example.com/team/ringcache":       "team/ringcache",
		"localhost:5000/ringcache":         "ringcache",
		"mirror.example.com/hub/ringcache": "ringcache",
	} {
		renderManifest(t, `backup.enabled=true,global.imageRegistry="mirror.example.com/hub/",image.repository="`+repository+`"`).
			count(5, `image: "mirror.example.com/hub/`+want+":")
	}
	renderManifest(t, `backup.enabled=true,imagePullSecrets=[{"name":"a"}],global.imagePullSecrets=["a","b",{"name":"c"}]`).
		count(5, "imagePullSecrets: - name: a - name: b - name: c ")
	renderManifest(t, `global.imagePullSecrets="a"`).has("imagePullSecrets: - name: a ")
	renderManifest(t, `global.imagePullSecrets={}`).lacks("imagePullSecrets:")
}

func TestChartCredentials(t *testing.T) {
	first, second := renderManifest(t, ""), renderManifest(t, "")
	if first != second {
		t.Error("two renders differ")
	}
	first.lacks("kind: Secret").has("[cachectl, kube-secret, ringcache, ", `"resourceNames":["ringcache"],"resources":["secrets"],"verbs":["create","patch"]`)
	renderManifest(t, `auth.existingSecret="a"`).lacks("kind: Job")
	renderManifest(t, `rbac.create=false,serviceAccount={"create":false,"name":"own"}`, "secret").count(1, "kind: ").has(`serviceAccountName: "own"`)
	renderManifest(t, `serviceAccount.create=false`, "secret").has("kind: ServiceAccount").lacks(`name: "default", namespace`)
	renderManifest(t, `image.tag="0.3.0"`).lacks("kind: Job").has("kind: Secret")
	renderManifest(t, `auth.password="secret"`, "secret").count(1, `"c2VjcmV0"`).has("secretKeyRef: {name: ringcache-secret, key: password}")
	if renderManifest(t, `auth.password="secret"`, "statefulset") != renderManifest(t, "", "statefulset") {
		t.Error("the StatefulSet depends on the password")
	}
	const users = `backup.enabled=true,serviceMonitor.enabled=true,`
	renderManifest(t, users+`auth.existingSecret="a",auth.existingSecretPasswordKey="p",auth.existingSecretClusterSecretKey="c"`).
		count(4, `{key: "p", path: password}`).has(`{key: "c", path: cluster-secret}`, `credentials: {name: "a", key: "p"}`)
	renderManifest(t, `auth.aclSecret="a",auth.aclSecretKey="u"`).has(`{key: "u", path: users.acl}`)
	renderManifest(t, users+`tls={"existingSecret":"a","certFilename":"c","certKeyFilename":"k","certCAFilename":"r"}`).
		count(4, `- {key: "c", path: tls.crt} - {key: "k", path: tls.key} - {key: "r", path: ca.crt}`).has(`secret: {name: "a", key: "r"}`)
	chartRefuses(t, `auth.password="a",auth.existingSecret="a"`, "either auth.password or")
	chartRefuses(t, `auth.password="a",auth.enabled=false`, "need auth.enabled")
	chartRefuses(t, `auth.password="a\nb"`, "schema")
	chartRefuses(t, `auth.existingSecretPasswordKey="a"`, "need auth.existingSecret")
	chartRefuses(t, `auth.aclSecretKey="a"`, "needs auth.aclSecret")
	chartRefuses(t, `tls.certFilename="a"`, "need tls.existingSecret")
}

func TestChartCertManager(t *testing.T) {
	const on = `tls.certManager.enabled=true,`
	renderManifest(t, on+`backup.enabled=true,serviceMonitor.enabled=true,sentinel.enabled=true`).
		count(4, `secretName: "ringcache-tls"`).has("--tls-port=7000", "--tls-cluster=yes", "--sentinel-tls-port", `secret: {name: "ringcache-tls"`)
	renderManifest(t, on+`clusterDomain="k8s"`, "certificate").count(2, "kind: Issuer").
		has("secretName: ringcache-tls", `issuerRef: {"name":"ringcache-ca"}`, "client auth",
			"- ringcache.default.svc ", "- ringcache-headless ", "- ringcache-headless.default.svc.k8s ", "- '*.ringcache-headless.default.svc.k8s'")
	renderManifest(t, on+`tls.serverName="a",tls.certManager.extraDnsNames=["b"],tls.certManager.duration="48h",tls.certManager.renewBefore="9h"`, "certificate").
		has("- a - b ", "duration: 48h renewBefore: 9h")
	renderManifest(t, on+`tls.certManager.issuerRef={"name":"a","kind":"ClusterIssuer"}`, "certificate").
		has(`issuerRef: {"kind":"ClusterIssuer","name":"a"}`).lacks("kind: Issuer")
	chartRefuses(t, on+`tls.existingSecret="a"`, "either tls.certManager.enabled or")
	chartRefuses(t, on+`tls.certManager.issuerRef.kind="Issuer"`, "schema")
}

func TestChartPodMonitor(t *testing.T) {
	renderManifest(t, `tls.existingSecret="a",podMonitor={"enabled":true,"interval":"1m","labels":{"a":"b"},"basicAuthSecret":"u","clientCertSecret":"c"}`, "podmonitor").
		has("a: b", "podMetricsEndpoints: - port: http interval: 1m scheme: https", `username: {name: "u"`, `keySecret: {name: "c"`, `"ringcache/default/ringcache"`)
	chartRefuses(t, `podMonitor.enabled=true,auth.user="a"`, "set podMonitor.basicAuthSecret")
	chartRefuses(t, `podMonitor.enabled=true,serviceMonitor.enabled=true`, "either podMonitor or")
}

func TestChartAlerts(t *testing.T) {
	const on = `podMonitor.enabled=true,prometheusRule.enabled=true`
	original, err := os.ReadFile(chartDir + "/files/alerts.yml")
	kubeMust(t, err)
	alerts := strings.Count(string(original), "- alert:")
	out, err := chartRender(t, on, "--show-only=templates/prometheusrule.yaml")
	kubeMust(t, err)
	_, rules, _ := strings.Cut(out, "\nspec:\n")
	path := t.TempDir() + "/rules.yml"
	kubeWrite(t, path, rules)
	kubeRun(t, "promtool", "check", "rules", path)

	all := newManifest(t, rules).count(alerts, "- alert:").has("{{ $labels.instance }}").lacks("ringcache.*")
	// Of the names with an underscore in an expression, only functions, operators and labels are not metrics.
	for _, expr := range regexp.MustCompile(`expr: .*? labels:`).FindAllString(all.text, -1) {
		for _, m := range regexp.MustCompile(`\b(up|\w+_\w+)\b(\(|\{job="ringcache/default/ringcache")?`).FindAllStringSubmatch(expr, -1) {
			if m[2] == "" && m[1] != "group_left" {
				t.Errorf("%s is not limited to the release in %s", m[1], expr)
			}
		}
	}
	renderManifest(t, on+`,prometheusRule.disabledAlerts=["RingcacheLinkSlow"],prometheusRule.labels.a="b"`, "prometheusrule").
		count(alerts-1, "- alert:").lacks("RingcacheLinkSlow").has("a: b")
	chartRefuses(t, on+`,prometheusRule.disabledAlerts=["Typo"]`, "there is no alert Typo")
	chartRefuses(t, `prometheusRule.enabled=true`, "needs serviceMonitor.enabled or")
}

func TestChartNetworkPolicy(t *testing.T) {
	policy := func(values string) manifest {
		return renderManifest(t, "networkPolicy.enabled=true,"+values, "networkpolicy")
	}
	const nodes = `[{"podSelector":{"matchLabels":{"app.kubernetes.io/instance":"ringcache","app.kubernetes.io/name":"ringcache"}}}]`
	policy("nodes=3").has("ingress: - from: " + nodes + " - ports: - port: 7000 - port: 12500 - port: 8000 egress: - {}")
	policy("sentinel.enabled=true").has("- port: 26379")
	policy(`networkPolicy.allowExternal=false,networkPolicy.extraIngress=[{"ports":[{"port":9121}]}]`).
		has(`- port: 8000 from: - podSelector: matchLabels: {ringcache-client: "true"}`, "ringcache-backup", "- port: 9121 egress:")
	policy(`networkPolicy.metricsFrom=[{"namespaceSelector":{}}]`).count(1, "8000").has(`[{port: 8000}] from: [{"namespaceSelector":{}}]`)
	policy(`networkPolicy.allowExternalEgress=false,networkPolicy.extraEgress=[{"ports":[{"port":8443}]}]`).
		has("egress: - to: "+nodes, "{port: 53, protocol: UDP}", "{port: 6443}", "- port: 8443").lacks("- {}")
	chartRefuses(t, `networkPolicy.enabled=true,networkPolicy.extraEgress=[{}]`, "needs networkPolicy.allowExternalEgress=false")
}

func TestChartTestPods(t *testing.T) {
	renderManifest(t, "").lacks("helm.sh/hook")
	renderManifest(t, `nodes=5,tls.existingSecret="a",tests={"enabled":true,"resources":{"limits":{"memory":"99Mi"}},"podAnnotations":{"a":"b"}}`, "tests").
		has("[cachectl, wait, --nodes=5,", "[cachectl, import, test.aof, --merge, --verify,", `$19\r\nringcache:helm-test\r\n`).
		count(2, "helm.sh/hook: test").count(2, "app.kubernetes.io/name: ringcache-test").count(2, `"ringcache.default.svc.cluster.local:7000"`).
		count(2, "RINGCACHE_CACERT").count(2, "allowPrivilegeEscalation: false").count(2, "memory: 99Mi").count(2, "a: b ")
}

// chartNotes returns the manifests and notes of an installation. Helm 3 would need a cluster for that.
func chartNotes(t *testing.T, flag string) manifest {
	t.Helper()
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	return newManifest(t, kubeRun(t, "helm", "install", "--dry-run=client", "ringcache", chartDir, chartImage, flag))
}

func TestChartNotes(t *testing.T) {
	const examples = "--values=" + chartDir + "/../examples/"
	chartNotes(t, examples+"cache.yaml").has("ANY KEY CAN BE EVICTED", "Persistence is off", "--auto-recover=yes").lacks("volumeClaimTemplates")
	chartNotes(t, examples+"queues-and-sessions.yaml").has("No key is evicted. A full", "Persistence is on", "--maxmemory-policy=noeviction", "kind: CronJob")
	for values, want := range map[string]string{
		"nodes=3":                                "ANY KEY CAN BE EVICTED",
		"maxmemory=0":                            "because maxmemory is 0",
		"settings.maxmemory-policy=volatile-lru": "Keys with a TTL can be evicted",
		"settings.maxmemory-policy=null":         "No key is evicted. A full",

		"settings.maxmemory-policy=null,settings.config=/a":        "depends on the maxmemory-policy",
		"auth.existingSecret=a,auth.existingSecretPasswordKey=b.c": `{.data.b\.c}`,
	} {
		chartNotes(t, "--set="+values).has(want)
	}
}

func TestChartBindsBackupClaim(t *testing.T) {
	job := func(values string) string {
		m := renderManifest(t, "backup.enabled=true,"+values, "backup").has("[cachectl, version]").count(3, `"claimName":"ringcache-backup"`)
		return regexp.MustCompile(`ringcache-backup-bind-\w+`).FindString(m.text)
	}
	if first := job("nodes=3"); first != job("nodes=5") || first == job(`image.tag="next"`) {
		t.Error("the Job's name must change exactly when its template does")
	}
	renderManifest(t, `backup.enabled=true,backup.existingClaim="a"`, "backup").lacks("-bind-")
}

func TestChartGracePeriod(t *testing.T) {
	const unlimited = `resources.limits=null,`
	for values, seconds := range map[string]int{
		`nodes=5`:                            797,
		`resources.limits.memory="64Gi"`:     3377,
		`resources.limits.memory="1.5Gi"`:    817,
		`resources.limits.memory="2G"`:       833,
		`resources.limits.memory=2000000000`: 833,
		unlimited + `maxmemory="2gb"`:        837,
		unlimited + `maxmemory=2000000000`:   833,
		unlimited + `maxmemory=0`:            797,
		`resources=null,maxmemory=0`:         755,
		`termination.drainSeconds=20`:        217,
		`terminationGracePeriodSeconds=1000`: 1000,
	} {
		renderManifest(t, values, "statefulset").
			has(fmt.Sprintf("terminationGracePeriodSeconds: %d ", seconds), fmt.Sprintf(`value: "%d"`, seconds-5))
	}
	renderManifest(t, "", "statefulset").has(`[cachectl, prestop, "--delay=5s"]`)
	renderManifest(t, "termination.drainSeconds=20", "statefulset").has(`"--delay=5s", "--timeout=20s"]`)
	chartRefuses(t, "terminationGracePeriodSeconds=60", "must be at least 725")
}
