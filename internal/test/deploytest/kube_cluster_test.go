//go:build deploy && linux

package deploytest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	kubeconfigVar  = "RINGCACHE_TEST_KUBECONFIG"
	imageVar       = "RINGCACHE_TEST_IMAGE"
	oldImageVar    = "RINGCACHE_TEST_OLD_IMAGE"
	machineExecVar = "RINGCACHE_TEST_MACHINE_EXEC"
	machineOffVar  = "RINGCACHE_TEST_MACHINE_OFF"
	machineOnVar   = "RINGCACHE_TEST_MACHINE_ON"

	repository = "../../.."
	kubeHang   = 5 * time.Minute // bounds every wait
	kubePoll   = time.Second
)

// kubeSetting returns a variable. If that is empty, it ends the test with [testenv.Missing].
func kubeSetting(t *testing.T, name, meaning string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		testenv.Missing(t, fmt.Sprintf("%s in %s (see \"Deployment tests\" in docs/internals/testing.md)", meaning, name))
	}
	return value
}

func kubeMust(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func kubeRun(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := testenv.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func kubeContains(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Fatalf("want %q in:\n%s", want, got)
	}
}

func kubeWrite(t *testing.T, path, text string) {
	t.Helper()
	kubeMust(t, os.WriteFile(path, []byte(text), 0o644))
}

// kubeTick waits for d, and reports whether ctx is still live.
func kubeTick(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// kubeAwait polls check until it returns nil. It also works in a cleanup function.
func kubeAwait(t *testing.T, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), kubeHang)
	defer cancel()
	for err := check(); err != nil; err = check() {
		if !kubeTick(ctx, kubePoll) {
			t.Fatalf("after %v: %v", kubeHang, err)
		}
	}
}

// kubeNamespace is a namespace that enforces the restricted Pod Security Standard, and is removed when the test ends.
type kubeNamespace struct {
	t    *testing.T
	name string
	dir  string   // where scripts run; it has a copy of the folder deploy
	env  []string // of scripts
	api  *http.Client
}

func newKubeNamespace(t *testing.T, kubeconfig string) *kubeNamespace {
	t.Helper()
	n := &kubeNamespace{t: t, dir: t.TempDir()}
	kubeMust(t, os.CopyFS(n.dir+"/deploy", os.DirFS(repository+"/deploy")))
	// Any of these variables could direct a command to another cluster.
	n.env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "HELM_") || strings.HasPrefix(v, "KUBERNETES_") || strings.HasPrefix(v, "RINGCACHE_")
	})
	n.env = append(n.env, "KUBECONFIG="+n.dir+"/kubeconfig", "KUBECACHEDIR="+n.dir+"/cache", "KUBERC=off")
	// The copy makes the namespace the default, so that the manual's commands run as they are.
	n.sh(`umask 077; kubectl config view --kubeconfig "$1" --minify --flatten >kubeconfig`, kubeconfig)
	n.name = n.sh(`kubectl create -o jsonpath={.metadata.name} -f - <<<"$1"`, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Namespace",
		"metadata": {"generateName": "ringcache-%s-", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, path.Base(t.Name())))
	t.Cleanup(n.remove)
	n.sh(`kubectl config set-context --current --namespace "$1"`, n.name)
	n.startProxy()
	return n
}

// remove does not wait for graceful shutdowns, which a failed scenario may have blocked. It deletes the pods first,
// because the namespace controller pauses for half the grace period of any pod that it finds.
func (n *kubeNamespace) remove() {
	n.sh(`kubectl delete clusterrole,clusterrolebinding "ringcache:$1:ringcache" --ignore-not-found 2>&1
		kubectl delete statefulsets --all --namespace "$1" --cascade=orphan --timeout=5m 2>&1
		kubectl delete pods --all --namespace "$1" --grace-period=1 --timeout=5m 2>&1
		kubectl delete namespace "$1" --timeout=5m 2>&1`, n.name)
}

// startProxy lets the test poll and watch without a new process for each request, and without a client library.
func (n *kubeNamespace) startProxy() {
	socket := filepath.Join(n.dir, "api")
	proxy := n.script(n.t.Context(), `exec kubectl proxy --unix-socket "$1"`, socket)
	kubeMust(n.t, proxy.Start())
	n.t.Cleanup(func() { proxy.Wait() })
	n.api = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	kubeAwait(n.t, func() error { return n.get("api/v1", "serviceaccounts/default", new(any)) })
}

// open requests a resource of the namespace. The caller closes the body.
func (n *kubeNamespace) open(group, resource string) (io.ReadCloser, error) {
	res, err := n.api.Get("http://localhost/" + group + "/namespaces/" + n.name + "/" + resource)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		res.Body.Close()
		return nil, fmt.Errorf("%s: %s", resource, res.Status)
	}
	return res.Body, nil
}

func (n *kubeNamespace) get(group, resource string, result any) error {
	body, err := n.open(group, resource)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(result)
}

// script prepares a bash script in which kubectl and helm use the namespace. Its background jobs end with it.
func (n *kubeNamespace) script(ctx context.Context, text string, args ...string) *exec.Cmd {
	const prelude = "trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n"
	cmd := testenv.CommandContext(ctx, "bash", append([]string{"-euo", "pipefail", "-c", prelude + text, "bash"}, args...)...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = n.dir, n.env, time.Minute
	return cmd
}

// try runs a script, and returns its standard output. The error includes all its output. A warning from the API
// server, such as one about Pod Security, is an error too.
func (n *kubeNamespace) try(text string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*kubeHang)
	defer cancel()
	var stderr bytes.Buffer
	cmd := n.script(ctx, text, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || strings.Contains(stderr.String(), "Warning") {
		err = fmt.Errorf("%s %q: %v\n%s%s", text, args, cmd.ProcessState, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (n *kubeNamespace) sh(text string, args ...string) string {
	n.t.Helper()
	out, err := n.try(text, args...)
	kubeMust(n.t, err)
	return out
}

// wantFailure runs a script that must fail with the reason in its output.
func (n *kubeNamespace) wantFailure(text, reason string) {
	n.t.Helper()
	out, err := n.try("exec 2>&1\n" + text)
	if err == nil || !strings.Contains(out, reason) {
		n.t.Errorf("%s: want a failure with %q, got %v:\n%s", text, reason, err, out)
	}
}

// secret waits for a Secret, which a Job may have to create, and returns its data.
func (n *kubeNamespace) secret(name string) map[string]string {
	n.t.Helper()
	var secret struct{ Data map[string][]byte }
	kubeAwait(n.t, func() error { return n.get("api/v1", "secrets/"+name, &secret) })
	data := map[string]string{}
	for key, value := range secret.Data {
		data[key] = string(value)
	}
	return data
}

// editSecret sets the given keys, and deletes those whose value is nil.
func (n *kubeNamespace) editSecret(name string, data map[string][]byte) {
	n.t.Helper()
	patch, err := json.Marshal(map[string]any{"data": data})
	kubeMust(n.t, err)
	n.sh(`kubectl patch secret "$1" -p "$2"`, name, string(patch))
}

// syncSecrets makes the kubelet update the mounted Secrets of some pods now, instead of within a minute or two.
func (n *kubeNamespace) syncSecrets(pods string) {
	n.t.Helper()
	n.sh("kubectl annotate pods --overwrite " + pods + " synced=$EPOCHREALTIME")
}

// holdPending keeps the scheduler from placing the next pod of this name, without cordoning a machine that other
// scenarios use. The means is the anti-affinity of another pod, which has a machine but never starts.
func (n *kubeNamespace) holdPending(pod, machine string) (release func()) {
	n.t.Helper()
	n.sh(`kubectl create -f - <<<"$1"`, fmt.Sprintf(`
apiVersion: v1
kind: Pod
metadata: {name: obstacle}
spec:
  nodeName: %s
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: kubernetes.io/os, labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: %s}}}
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: none
      image: localhost/none
      imagePullPolicy: Never
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}`, machine, pod))
	// The scheduler would take five minutes to reconsider the pending pod.
	return func() { n.sh(`kubectl delete pod obstacle; kubectl delete pod "$1"`, pod) }
}
