//go:build deploy && linux

package deploytest

import (
	"maps"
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
		`auth.existingSecret="mine"`:   `name: "mine"`,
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
		`backup.enabled=true,backup.keep=1`:    `RINGCACHE_STRICT, value: "yes"`,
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

// chartObjects checks what needs an API server, but no running pod. So its pods select no machine.
func chartObjects(r *chartRelease) {
	const nowhere = "nodeSelector.a=b"
	t, reset := r.t, "helm upgrade --reset-values ringcache "+chartCopy+" --set "+r.image+","+nowhere
	r.helm(nowhere)
	r.awaitPod("ringcache-2", "created", func(kubePod) bool { return true })
	r.wantFailure("kubectl run unrestricted --image=localhost/none --dry-run=server", "violates PodSecurity")
	r.sh("kubectl wait pdb/ringcache --for=jsonpath={.status.desiredHealthy}=2 --timeout=5m")
	for action, want := range map[string]string{
		"get statefulset/ringcache": "yes", "get statefulset/other": "no", "patch statefulset/ringcache": "no", "get secret/ringcache": "no",
	} {
		if out, _ := r.try("kubectl auth can-i --as=system:serviceaccount:" + r.name + ":ringcache " + action); out != want {
			t.Errorf("may a pod %s? %s", action, out)
		}
	}

	secret, template := r.secret("ringcache"), r.sh(getTemplate)
	for _, value := range []string{"nodes=1", "auth.existingSecret=ringcache"} {
		r.helm(value)
		if !maps.Equal(secret, r.secret("ringcache")) || r.sh(getTemplate) != template {
			t.Errorf("%s changed the credentials or the pod template", value)
		}
	}
	r.sh("kubectl annotate statefulset ringcache ringcache/node-timeout=2s") // as an older chart does
	r.wantFailure(r.upgradeCommand("nodeTimeout=9s"), "cannot change during this upgrade")
	r.sh("kubectl annotate statefulset ringcache ringcache/node-timeout-")
	r.wantFailure(r.upgradeCommand("tls.existingSecret=certs"), "tls-cluster=optional")
	r.helm("nodeTimeout=9s", "antiAffinity=hard", "tolerations[0].operator=Exists", "imagePullSecrets[0].name=a", "podLabels.a=b", "podAnnotations.a=b",
		"extraEnv[0].name=A", "service.annotations.a=b", "serviceAccount.annotations.a=b", "priorityClassName=a")
	r.sh("helm uninstall ringcache; kubectl wait --for=delete pvc/data-ringcache-0 --timeout=5m")
	r.helm(nowhere)
	if !maps.Equal(secret, r.secret("ringcache")) {
		t.Error("reinstalling changed the credentials")
	}
	r.helm("persistence.enabled=true", "volume.size=1Gi")
	kubeContains(t, r.helm("volume.size="), "WARNING: new pods get volumes of 1Gi")
	r.sh(reset)
	if policy := r.sh("kubectl get statefulset/ringcache -o jsonpath={.spec.persistentVolumeClaimRetentionPolicy.whenDeleted}"); policy != "Retain" {
		t.Errorf("after omitting persistence.enabled, whenDeleted is %s", policy)
	}
	for _, keep := range []string{"1", "5"} {
		const getSchedule = "kubectl get cronjob/ringcache-backup -o jsonpath={.spec}"
		r.helm("backup.enabled=true", "backup.keep="+keep)
		before := r.sh(getSchedule)
		r.sh(reset + ",backup.enabled=true")
		if after := r.sh(getSchedule); after != before {
			t.Errorf("omitting backup.keep=%s changed the schedule to %s", keep, after)
		}
	}
}
