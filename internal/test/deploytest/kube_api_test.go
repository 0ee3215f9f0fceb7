//go:build deploy && linux

package deploytest

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	kubeGateway = "198.18.0.1" // the bridge's address, with the API server and DNS
	kubePort    = "6443"
	kubeURL     = "https://" + kubeGateway + ":" + kubePort
	kubeToken   = "admin-of-the-test"
	kubeBinEnv  = "RINGCACHE_TEST_KUBE_BIN" // directory of cached and cachectl; set only inside the namespaces
	kubeHang    = 3 * time.Minute           // bounds every wait
	kubePoll    = 250 * time.Millisecond
)

// kubeIsolated reruns the test in new network, mount and PID namespaces, so that it can reach nothing and leaves
// nothing behind. It returns true in that second run.
func kubeIsolated(t *testing.T) bool {
	t.Helper()
	if os.Getenv(kubeBinEnv) != "" {
		return true
	}
	bin := t.TempDir()
	kubeRun(t, "env", "CGO_ENABLED=0", "go", "build", "-pgo=off", "-o", bin, "../../../cmd/cached", "../../../cmd/cachectl")
	kubeMust(t, os.Chmod(bin, 0o755))
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := testenv.Command("unshare", "--net", "--pid", "--mount-proc", "--kill-child", os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$/"+subtests)
	cmd.Env = []string{kubeBinEnv + "=" + bin, "PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	kubeMust(t, cmd.Run())
	return false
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
	kubeMust(t, os.MkdirAll(filepath.Dir(path), 0o755))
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

// kubeAwait polls check until it returns nil.
func kubeAwait(t *testing.T, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), kubeHang)
	defer cancel()
	for err := check(); err != nil; err = check() {
		if !kubeTick(ctx, kubePoll) {
			t.Fatalf("after %v: %v", kubeHang, err)
		}
	}
}

// kubeAPI is a real control plane without a scheduler: etcd, kube-apiserver with RBAC, and kube-controller-manager.
type kubeAPI struct {
	http *http.Client
	dir  string
	ips  atomic.Int32 // pod addresses handed out; none is reused
}

func startKubeAPI(t *testing.T) *kubeAPI {
	t.Helper()
	a := &kubeAPI{dir: os.Getenv("HOME")}
	kubeMust(t, syscall.Mount("tmpfs", a.dir, "tmpfs", 0, ""))
	kubeRun(t, "sh", "-ec", "ip link set lo up; ip link add name pods address 02:00:00:00:00:01 type bridge; ip addr add "+kubeGateway+"/24 dev pods; ip link set pods up")
	kubeWrite(t, a.dir+"/tokens", kubeToken+",admin,1,system:masters\n")
	ca, key, config := a.dir+"/apiserver.crt", a.dir+"/accounts.key", a.dir+"/.kube/config"
	kubeRun(t, "openssl", "genrsa", "-out", key, "2048")
	kubeWrite(t, config, fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: test, user: {token: %s}}]
`, kubeURL, ca, kubeToken))
	kubeDaemon(t, "etcd", "--data-dir", a.dir+"/etcd")
	kubeDaemon(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+kubeGateway, "--advertise-address="+kubeGateway,
		"--secure-port="+kubePort, "--cert-dir="+a.dir, "--token-auth-file="+a.dir+"/tokens", "--authorization-mode=RBAC",
		"--service-account-key-file="+key, "--service-account-signing-key-file="+key, "--service-account-issuer="+kubeURL,
		"--service-cluster-ip-range=10.96.0.0/24", "--endpoint-reconciler-type=none")
	kubeAwait(t, func() error {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		a.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}, Timeout: kubeHang}
		return a.call(http.MethodGet, "/readyz", "", nil)
	})
	kubeDaemon(t, "kube-controller-manager", "--kubeconfig="+config, "--root-ca-file="+ca, "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,endpoint,disruption,root-ca-cert-publisher,pvc-protection,garbagecollector")
	return a
}

func kubeDaemon(t *testing.T, name string, args ...string) {
	t.Helper()
	var log bytes.Buffer
	cmd := testenv.CommandContext(t.Context(), name, args...)
	cmd.Stderr = &log
	kubeMust(t, cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Wait(); cmd.ProcessState.Exited() {
			t.Errorf("%s exited early: %v\n%s", name, err, &log)
		}
	})
}

// call sends a JSON request as the administrator, and decodes the reply into result, if that is not nil.
func (a *kubeAPI) call(method, path, body string, result any) error {
	req, err := http.NewRequestWithContext(context.Background(), method, kubeURL+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+kubeToken)
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := a.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	switch {
	case res.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s", method, path, data)
	case err != nil, result == nil:
		return err
	}
	return json.Unmarshal(data, result)
}

// kubeNamespace is a namespace that enforces the restricted pod security level.
type kubeNamespace struct {
	*kubeAPI
	t    *testing.T
	name string
}

func (a *kubeAPI) namespace(t *testing.T) *kubeNamespace {
	t.Helper()
	n := &kubeNamespace{a, t, filepath.Base(t.Name())}
	body := fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"pod-security.kubernetes.io/enforce":"restricted"}}}`, n.name)
	kubeMust(t, a.call(http.MethodPost, "/api/v1/namespaces", body, nil))
	kubeAwait(t, func() error { return n.core(http.MethodGet, "configmaps/kube-root-ca.crt", "", nil) })
	return n
}

// core is call for a resource of the core API group.
func (n *kubeNamespace) core(method, resource, body string, result any) error {
	return n.call(method, "/api/v1/namespaces/"+n.name+"/"+resource, body, result)
}

func (n *kubeNamespace) kubectl(args string) string {
	n.t.Helper()
	return kubeRun(n.t, "kubectl", strings.Fields("-n "+n.name+" "+args)...)
}

func (n *kubeNamespace) secret(name string) map[string][]byte {
	var secret struct{ Data map[string][]byte }
	kubeMust(n.t, n.core(http.MethodGet, "secrets/"+name, "", &secret))
	return secret.Data
}

func (n *kubeNamespace) configMap(name string) map[string]string {
	var config struct{ Data map[string]string }
	kubeMust(n.t, n.core(http.MethodGet, "configmaps/"+name, "", &config))
	return config.Data
}

type kubeEndpoint struct{ IP, Hostname string }

// endpoints returns the addresses that each Service publishes.
func (n *kubeNamespace) endpoints() map[string][]kubeEndpoint {
	var list struct {
		Items []struct {
			Metadata kubeMeta
			Subsets  []struct{ Addresses []kubeEndpoint }
		}
	}
	kubeMust(n.t, n.core(http.MethodGet, "endpoints", "", &list))
	all := map[string][]kubeEndpoint{}
	for _, item := range list.Items {
		for _, subset := range item.Subsets {
			all[item.Metadata.Name] = append(all[item.Metadata.Name], subset.Addresses...)
		}
	}
	return all
}
