//go:build deploy && linux

package deploytest

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	chartDir   = "../../../deploy/helm/ringcache"
	chartImage = "--set=image.repository=example.com/ringcache"
)

func TestChartValues(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	kubeRun(t, "helm", "lint", "--strict", chartDir, chartImage, "--set=persistence.enabled=true,backup.enabled=true,serviceMonitor.enabled=true,serviceMonitor.labels.a=b")
	const secure = `tls.existingSecret="certs",serviceMonitor.enabled=true,`
	for value, want := range map[string]string{
		`image.repository=""`:          "image.repository is required",
		`image.tag=20260101`:           `ringcache:20260101"`,
		`node=5`:                       "schema",
		`maxmemory="1Gi"`:              "schema",
		`maxmemory=500000000`:          "--maxmemory=500000000\n",
		`resources.limits=null`:        "set resources.limits.memory",
		`settings.auto-colocate=false`: `"--auto-colocate=no"`,
		`settings.node-timeout="5s"`:   "use the value nodeTimeout",
		`settings.join="a:1"`:          "managed by the chart",
		`fullnameOverride="no"`:        "YAML keyword",
		`nodes=1`:                      `bootstrap-expect: "1"`,
		`antiAffinity="hard"`:          "requiredDuringScheduling",
		`auth.existingSecret="mine"`:   `secretName: "mine"`,
		`serviceMonitor.enabled=true`:  `credentials: {name: "ringcache", key: "password"}`,

		`zoneSource="pod"`:  "metadata.labels['topology.kubernetes.io/zone']",
		`zoneSource="node"`: "kind: ClusterRoleBinding",
		`zoneSource="none"`: "name: RINGCACHE_MACHINE",

		`extraEnv=[{"name":"RINGCACHE_ZONE"}]`: "zone-source: values",

		`auth.enabled=false`: "--requirepass=\n",
		`auth.enabled=false,extraEnv=[{"name":"RINGCACHE_REQUIREPASS"}]`: "--shutdown-timeout=120s\n            - \"--auto-rebalance",

		`persistence.enabled=true`:                                 `storage: "3Gi"`,
		`persistence.enabled=true,nodes=5`:                         "whenDeleted: Retain",
		`persistence.enabled=true,persistence.appendfsync=false`:   `"--appendfsync=no"`,
		`persistence.enabled=true,volume.enabled=false`:            "needs volume.enabled",
		`persistence.enabled=true,resources.limits.memory="1.5Gi"`: "set volume.size",
		`persistence.enabled=false`:                                `"--appendonly=no"`,
		`settings.appendonly=true`:                                 "use the value persistence.enabled",
		`backup.enabled=true`:                                      `"claimName":"ringcache-backup"`,
		`backup.enabled=true,backup.existingClaim="mine"`:          `"claimName":"mine"`,

		`persistence.enabled=null`:             "whenDeleted: Retain",
		`persistence.enabled=false,nodes=5`:    "whenDeleted: Delete",
		`backup.enabled=true,backup.keep=null`: `BACKUP_KEEP, value: "3"`,
		`backup.enabled=true,backup.keep=5`:    `BACKUP_KEEP, value: "5"`,
		`backup.enabled=true,backup.keep=0`:    "schema",

		`sentinel.enabled=true`:                                       "port: 26379, targetPort: sentinel",
		`sentinel.enabled=true,sentinel.masterName="a"`:               `"--sentinel-master-names=a"`,
		`sentinel.enabled=true,settings.client-mode="cluster"`:        "needs client-mode standalone",
		`sentinel.enabled=true,sentinel.auth=true,auth.enabled=false`: "needs auth.enabled",
		`settings.sentinel-port=26379`:                                "use the value sentinel.enabled",
		secure + `sentinel.enabled=true`:                              `"--sentinel-tls-port=26379"`,

		`settings.tls-port=7000`:                       "use the value tls.existingSecret",
		`auth.aclSecret="a",auth.enabled=false`:        "need auth.enabled",
		secure + `tls.serverName="cache"`:              `serverName: "cache"`,
		secure + `settings.tls-cluster="optional"`:     "--tls-cluster=optional",
		secure + `settings.tls-auth-clients=true`:      "set serviceMonitor.clientCertSecret",
		secure + `auth.user="hook"`:                    "set serviceMonitor.basicAuthSecret",
		secure + `serviceMonitor.clientCertSecret="a"`: `keySecret: {name: "a", key: tls.key}`,
		secure + `serviceMonitor.basicAuthSecret="a"`:  `username: {name: "a", key: username}`,
	} {
		if out, err := testenv.Command("helm", "template", "ringcache", chartDir, `--set-json=image.repository="ringcache"`, "--set-json", value).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s: want %q, got %v:\n%s", value, want, err, out)
		}
	}
}

func (n *kubeNamespace) helmArgs(values ...string) []string {
	return []string{"upgrade", "--install", "--reuse-values", "-n", n.name, "ringcache", chartDir, chartImage, "--set=" + strings.Join(values, ",")}
}

// helm installs or upgrades the release, which must cause no warning from the API server.
func (n *kubeNamespace) helm(values ...string) {
	n.t.Helper()
	if out := kubeRun(n.t, "helm", n.helmArgs(values...)...); strings.Contains(out, "Warning") {
		n.t.Error(out)
	}
}

// chartObjects checks what needs an API server, but no running pod.
func chartObjects(n *kubeNamespace) {
	t := n.t
	n.helm("nodes=3")
	kubeAwait(t, func() error { return n.core(http.MethodGet, "pods/ringcache-2", "", nil) })
	unrestricted := `{"metadata":{"name":"x"},"spec":{"serviceAccountName":"ringcache","containers":[{"name":"x","image":"x"}]}}`
	if err := n.core(http.MethodPost, "pods", unrestricted, nil); err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
		t.Errorf("pod security is not enforced: %v", err)
	}
	n.kubectl("wait pdb/ringcache --for=jsonpath={.status.desiredHealthy}=2 --timeout=" + kubeHang.String())
	for action, want := range map[string]bool{"get statefulset/ringcache": true, "get statefulset/other": false, "patch statefulset/ringcache": false, "get secret/ringcache": false} {
		out, _ := testenv.Command("kubectl", strings.Fields("auth can-i -n "+n.name+" --as=system:serviceaccount:"+n.name+":ringcache "+action)...).Output()
		if (string(out) == "yes\n") != want {
			t.Errorf("may a pod %s? %s", action, out)
		}
	}

	const getTemplate = "get statefulset/ringcache -o jsonpath={.spec.template}"
	secret, template := n.secret("ringcache"), n.kubectl(getTemplate)
	for _, value := range []string{"nodes=1", "auth.existingSecret=ringcache"} {
		n.helm(value)
		if !reflect.DeepEqual(secret, n.secret("ringcache")) || n.kubectl(getTemplate) != template {
			t.Errorf("%s changed the credentials or the pod template", value)
		}
	}
	if out, err := testenv.Command("helm", n.helmArgs("nodeTimeout=9s")...).CombinedOutput(); !strings.Contains(string(out), "cannot change in a rolling update") {
		t.Errorf("changing nodeTimeout: %v: %s", err, out)
	}
	if out, err := testenv.Command("helm", n.helmArgs("tls.existingSecret=certs")...).CombinedOutput(); !strings.Contains(string(out), "tls-cluster=optional") {
		t.Errorf("turning on TLS in one step: %v: %s", err, out)
	}
	n.helm("antiAffinity=hard", "nodeSelector.a=b", "tolerations[0].operator=Exists", "imagePullSecrets[0].name=a", "podLabels.a=b", "podAnnotations.a=b",
		"extraEnv[0].name=A", "service.annotations.a=b", "serviceAccount.annotations.a=b", "priorityClassName=a")
	kubeRun(t, "helm", "uninstall", "-n", n.name, "ringcache")
	n.kubectl("wait --for=delete pvc/data-ringcache-0 --timeout=" + kubeHang.String())
	n.helm("nodes=3")
	if !reflect.DeepEqual(secret, n.secret("ringcache")) {
		t.Error("reinstalling changed the credentials")
	}
	n.helm("persistence.enabled=true", "volume.size=1Gi")
	kubeContains(t, kubeRun(t, "helm", n.helmArgs("volume.size=")...), "WARNING: new pods get volumes of 1Gi")
	kubeRun(t, "helm", "upgrade", "--reset-values", "-n", n.name, "ringcache", chartDir, chartImage)
	if policy := n.kubectl("get statefulset/ringcache -o jsonpath={.spec.persistentVolumeClaimRetentionPolicy.whenDeleted}"); policy != "Retain" {
		t.Errorf("after omitting persistence.enabled, whenDeleted is %s", policy)
	}
	for _, keep := range []string{"1", "5"} {
		const getSchedule = "get cronjob/ringcache-backup -o jsonpath={.spec}"
		n.helm("backup.enabled=true", "backup.keep="+keep)
		before := n.kubectl(getSchedule)
		kubeRun(t, "helm", "upgrade", "--reset-values", "-n", n.name, "ringcache", chartDir, chartImage, "--set=backup.enabled=true")
		if after := n.kubectl(getSchedule); after != before {
			t.Errorf("omitting backup.keep=%s changed the schedule to %s", keep, after)
		}
	}
}
