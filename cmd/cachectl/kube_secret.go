package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"github.com/ringcache/ringcache/internal/kube"
)

// The keys of the Helm chart's Secret.
const (
	clusterSecretKey = "cluster-secret"
	passwordKey      = "password"
	extraPasswordKey = "extra-password"
)

type kubeSecretCmd struct {
	Name  string            `arg:"" help:"Name of the Secret, in the pod's namespace."`
	Label map[string]string `placeholder:"KEY=VALUE" help:"A label for a new Secret. Repeat it for more."`
	accountFlag
}

func (*kubeSecretCmd) Help() string {
	return `The Helm chart runs this in a Job under "helm template", which cannot see whether the Secret exists. A new Secret gets a random
cluster secret, and the given password or else a random one. The data of an existing Secret never changes, and the command fails
if that Secret lacks the given password. Either is annotated, so that kubectl and Argo CD do not prune it.`
}

func (c *kubeSecretCmd) Run(e *env) error {
	pod, err := kube.ThisPod(c.ServiceAccount)
	if err != nil {
		return err
	}
	password := []byte(cmp.Or(e.login.Password, newCredential()))
	fresh := map[string][]byte{clusterSecretKey: []byte(newCredential()), passwordKey: password}
	data, err := kube.Retry(e.ctx, 0, func(ctx context.Context) (map[string][]byte, error) {
		return pod.CreateOnce(ctx, kube.Secret{Name: c.Name, Labels: c.Label, Data: fresh})
	})
	if err != nil {
		return err
	}
	holds := func(key string) bool { return bytes.Equal(data[key], password) }
	created := bytes.Equal(data[clusterSecretKey], fresh[clusterSecretKey])
	switch {
	case e.login.Password != "" && !holds(passwordKey) && !holds(extraPasswordKey):
		return fmt.Errorf("the Secret %s has another password, and keeps it; to change it, first add the new one as the key %s", c.Name, extraPasswordKey)
	case e.json:
		return e.writeJSON(map[string]any{"created": created})
	case created:
		fmt.Fprintln(e.stdout, "created the Secret", c.Name)
	default:
		fmt.Fprintln(e.stdout, "the Secret", c.Name, "exists, and keeps its data")
	}
	return nil
}

// newCredential returns 256 random bits as letters and digits.
func newCredential() string {
	return rand.Text() + rand.Text()
}
