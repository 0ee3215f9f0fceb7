//go:build deploy && linux

package deploytest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

// chartSecure runs with mutual TLS and without the default user. It rotates the certificate and the cluster secret in
// running pods, and then scales down, which needs the preStop hook.
func chartSecure(n *kubeNamespace) {
	t, dir, service := n.t, n.t.TempDir(), "ringcache."+n.name+".svc"
	apply := func(secret string) {
		kubeWrite(t, dir+"/secret.json", n.kubectl("create secret generic --dry-run=client -o json "+secret))
		n.kubectl("apply -f " + dir + "/secret.json")
	}
	issue := func(args ...string) *tls.Config {
		kubeRun(t, os.Getenv(kubeBinEnv)+"/cachectl", append([]string{"cert", "--dir", dir}, args...)...)
		apply(fmt.Sprintf("certs --from-file=%[1]s/ca.crt --from-file=tls.crt=%[1]s/node.crt --from-file=tls.key=%[1]s/node.key", dir))
		config, err := tlsconf.Client(tlsconf.ClientOptions{CAFile: dir + "/ca.crt", CertFile: dir + "/app.crt", KeyFile: dir + "/app.key", ServerName: service})
		kubeMust(t, err)
		return config
	}
	setSecrets := func(lines ...string) {
		kubeWrite(t, dir+"/cluster-secret", strings.Join(lines, "\n"))
		apply("auth --from-literal=password=hook-pw --from-file=" + dir + "/cluster-secret")
	}
	const oldSecret, newSecret = "old-0123456789abcdef", "new-0123456789abcdef"
	setSecrets(oldSecret)
	kubeWrite(t, dir+"/users.acl", "user default off\nuser hook on >hook-pw +cluster\nuser app on >app-pw ~* +@all -@dangerous\nuser monitor on >monitor-pw +info\n")
	apply("users --from-file=" + dir + "/users.acl")
	r := &chartRelease{kubelet: startKubelet(n), user: "app", password: "app-pw", tls: issue(service, "--client=app")}
	n.helm("nodeTimeout=3s", "tls.existingSecret=certs", "settings.tls-auth-clients=yes", "auth.existingSecret=auth", "auth.aclSecret=users", "auth.user=hook")
	r.settle(3)
	l := r.startLoad()

	issue("--renew")
	renewed, err := tls.LoadX509KeyPair(dir+"/node.crt", dir+"/node.key")
	kubeMust(t, err)
	for _, lines := range [][]string{{oldSecret, newSecret}, {newSecret, oldSecret}, {newSecret}} {
		before := r.busStates()
		setSecrets(lines...)
		for _, e := range r.service("ringcache") {
			r.pod(e.IP).syncSecrets()
		}
		kubeAwait(t, func() error {
			if now := r.busStates(); len(now) != 1 || now[0] == before[0] {
				return fmt.Errorf("not all nodes have read the secrets: %s", now)
			}
			return nil
		})
	}
	scraper := http.Client{Transport: &http.Transport{TLSClientConfig: r.tls, DisableKeepAlives: true}}
	kubeAwait(t, func() error {
		res, err := scraper.Get("https://monitor:monitor-pw@" + r.pod("ringcache-0").addr("http") + "/metrics")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK || !res.TLS.PeerCertificates[0].Equal(renewed.Leaf) {
			return errors.New("no metrics under the new certificate: " + res.Status)
		}
		return nil
	})
	l.step("a pod restarts with only the new secret", 3, func() { r.kubectl("delete pod/ringcache-1") })
	l.step("scale to 1", 1, func() { r.helm("nodes=1") })
}

// chartEnableTLS follows the manual to add TLS to a running release.
func chartEnableTLS(r *chartRelease) {
	r.settle(3)
	before := r.startLoad()
	before.stop()
	certs := testenv.NewCerts(r.t, "cache")
	r.kubectl(fmt.Sprintf("create secret generic certs --from-file=ca.crt=%s,tls.crt=%s,tls.key=%s", certs.CAFile, certs.CertFile, certs.KeyFile))
	for _, mode := range []string{"optional", "yes"} {
		r.helm("tls.existingSecret=certs", "tls.serverName=cache", "settings.tls-cluster="+mode)
		r.settle(3)
	}
	r.tls = &tls.Config{RootCAs: certs.CA.Pool(), ServerName: "cache"}
	if lost := r.countLost(before.acked); lost > 0 {
		r.t.Errorf("%d keys were lost", lost)
	}
}

// busStates returns the distinct states of the nodes' cluster secrets.
func (r *chartRelease) busStates() (states []string) {
	var status struct {
		Nodes []struct{ Bus json.RawMessage }
	}
	out, err := r.pod("ringcache-0").command(r.t.Context(), "cachectl", "status", "-o", "json").Output()
	kubeMust(r.t, errors.Join(err, json.Unmarshal(out, &status)))
	for _, n := range status.Nodes {
		states = append(states, string(n.Bus))
	}
	return slices.Compact(states)
}

// syncSecrets updates the mounted Secrets, as a kubelet does periodically.
func (p *kubePod) syncSecrets() {
	for _, v := range p.spec.Volumes {
		if v.Secret != nil {
			p.provision(v)
		}
	}
}
