//go:build deploy && linux

package deploytest

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// chartCredentials follows the manual to replace the password and the cluster secret. Then it rolls a bad upgrade back,
// to a revision from before that.
func chartCredentials(r *chartRelease) {
	ids := r.install()
	old, next := r.password, "new-password"
	oldClients := r.startLoad()
	r.editPasswords(map[string][]byte{"extra-password": []byte(next)})
	r.password = next
	l := r.startLoad()
	r.editPasswords(map[string][]byte{"password": []byte(next), "extra-password": []byte(old)})
	oldClients.stop()
	oldClients.verify("clients with the old password")
	r.editPasswords(map[string][]byte{"extra-password": nil})
	l.verify("clients with the new password")
	for _, p := range r.pods() {
		options := r.options(p.addr("7000"))
		options.Password = old
		c := redis.NewClient(&options)
		kubeContains(r.t, fmt.Sprint(c.Ping(r.t.Context()).Err()), "WRONGPASS")
		c.Close()
	}

	r.rotateClusterSecret("ringcache")
	secret := r.secret("ringcache")
	r.wantKept(ids, l.step("bad upgrade and rollback", 3, func() {
		r.helm("settings.mistyped=1")
		r.wantSecret(secret, "an upgrade")
		r.awaitPod("ringcache-2", "failing", func(p kubePod) bool { return p.container().RestartCount > 0 })
		failing := r.pod("ringcache-2")
		r.expectCrash(failing)
		r.sh(r.page.inline("helm rollback ringcache"))
		r.wantSecret(secret, "a rollback")
		r.sh(`kubectl delete pods --ignore-not-found -l "controller-revision-hash=$1"`, failing.Metadata.Labels["controller-revision-hash"])
	}), 3)
}

// editPasswords makes one edit, and has the pods see it one after the other, as they do on different machines.
func (r *chartRelease) editPasswords(data map[string][]byte) {
	r.t.Helper()
	const changed = "the password files have changed"
	pods, before := r.pods(), []int{}
	for _, p := range pods {
		before = append(before, r.logged(p, changed))
	}
	r.editSecret("ringcache", data)
	for i, p := range pods {
		r.syncSecrets(p.Metadata.Name)
		r.awaitPod(p.Metadata.Name, "aware of the edit", func(p kubePod) bool { return r.logged(p, changed) > before[i] })
	}
}

// rotateClusterSecret makes the manual's three edits, and waits for the nodes after each.
func (r *chartRelease) rotateClusterSecret(secret string) {
	r.t.Helper()
	old, next := r.secret(secret)["cluster-secret"], "new-0123456789abcdef"
	for _, lines := range [][]string{{old, next}, {next, old}, {next}} {
		before := r.busStates()
		r.editSecret(secret, map[string][]byte{"cluster-secret": []byte(strings.Join(lines, "\n"))})
		r.syncSecrets("--all")
		kubeAwait(r.t, func() error {
			if now := r.busStates(); len(now) != 1 || now[0] == before[0] {
				return fmt.Errorf("not all nodes have read the secrets: %s", now)
			}
			return nil
		})
	}
}

// busStates returns the distinct states of the nodes' cluster secrets.
func (r *chartRelease) busStates() (states []string) {
	r.t.Helper()
	var status struct {
		Nodes []struct{ Bus json.RawMessage }
	}
	out, err := r.status()
	kubeMust(r.t, errors.Join(err, json.Unmarshal([]byte(out), &status)))
	for _, n := range status.Nodes {
		states = append(states, string(n.Bus))
	}
	return slices.Compact(states)
}
