//go:build deploy && linux

package deploytest

import (
	"crypto/tls"
	"errors"
	"net/http"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

// chartSecure runs with mutual TLS and without the default user. It rotates the certificate and the cluster secret in
// running pods, and then scales down, which needs the preStop hook.
func chartSecure(r *chartRelease) {
	t, dir, service := r.t, r.dir+"/tls", "ringcache."+r.name+".svc"
	issue := func(args ...string) {
		r.sh(`cachectl cert "$@"
			kubectl create secret generic certs --from-file=tls/ca.crt,tls.crt=tls/node.crt,tls.key=tls/node.key --dry-run=client -o json |
				kubectl apply -f -`, args...)
	}
	issue(service, "--client=app")
	var err error
	r.user, r.password = "app", "app-pw"
	r.tls, err = tlsconf.Client(tlsconf.ClientOptions{CAFile: dir + "/ca.crt", CertFile: dir + "/app.crt", KeyFile: dir + "/app.key", ServerName: service})
	kubeMust(t, err)
	r.sh(r.page.block("secret generic cache-auth"))
	r.sh(`kubectl create secret generic users --from-literal=users.acl="$1"`, "user default off\n"+
		"user hook on >"+r.secret("cache-auth")["password"]+" +cluster\n"+
		"user app on >app-pw ~* +@all -@dangerous\nuser monitor on >monitor-pw +info\n")
	r.helm(sharedMachines, "autoRemoveAfter=1h", "tls.existingSecret=certs", "settings.tls-auth-clients=yes",
		"auth.existingSecret=cache-auth", "auth.aclSecret=users", "auth.user=hook")
	r.settle(3)
	l := r.startLoad()

	issue("--renew")
	renewed, err := tls.LoadX509KeyPair(dir+"/node.crt", dir+"/node.key")
	kubeMust(t, err)
	r.rotateClusterSecret("cache-auth")
	scraper := http.Client{Transport: &http.Transport{TLSClientConfig: r.tls, DisableKeepAlives: true}}
	kubeAwait(t, func() error {
		res, err := scraper.Get("https://monitor:monitor-pw@" + r.pod("ringcache-0").addr("8000") + "/metrics")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK || !res.TLS.PeerCertificates[0].Equal(renewed.Leaf) {
			return errors.New("no metrics under the new certificate: " + res.Status)
		}
		return nil
	})
	l.step("a pod restarts with only the new secret", 3, func() { r.sh("kubectl delete pod/ringcache-1") })
	l.step("scale to 1", 1, func() { r.helm("nodes=1") })
}

// chartEnableTLS follows the manual to add TLS to a running release.
func chartEnableTLS(r *chartRelease) {
	r.install()
	keys, certs := r.preload(), testenv.NewCerts(r.t, "cache")
	r.sh(`kubectl create secret generic certs --from-file="ca.crt=$1,tls.crt=$2,tls.key=$3"`, certs.CAFile, certs.CertFile, certs.KeyFile)
	for _, mode := range []string{"optional", "yes"} {
		r.helm("tls.existingSecret=certs", "tls.serverName=cache", "settings.tls-cluster="+mode)
		r.settle(3)
	}
	r.tls = &tls.Config{RootCAs: certs.CA.Pool(), ServerName: "cache"}
	r.wantKeys(keys)
}
