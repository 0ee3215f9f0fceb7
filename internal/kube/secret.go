package kube

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// Secret is a Secret of the pod's namespace.
type Secret struct {
	Name   string
	Labels map[string]string
	Data   map[string][]byte
}

// disown keeps kubectl and Argo CD from pruning a Secret that they once applied, and that the chart no longer renders.
// The first annotation also has a copy of the data.
const disown = `{"metadata":{"annotations":{"kubectl.kubernetes.io/last-applied-configuration":null,
"argocd.argoproj.io/sync-options":"Prune=false,Delete=false","argocd.argoproj.io/compare-options":"IgnoreExtraneous"}}}`

// CreateOnce creates s unless a Secret of that name exists, and returns the data that the Secret has. It never changes
// data, even if several callers race.
func (p Pod) CreateOnce(ctx context.Context, s Secret) (map[string][]byte, error) {
	keep, err := p.namespaced(secrets, s.Name)
	if err != nil {
		return nil, err
	}
	keep.method, keep.contentType, keep.body = http.MethodPatch, "application/merge-patch+json", []byte(disown)
	body, err := p.call(ctx, keep)
	if refusedWith(err, http.StatusNotFound) {
		if _, err = p.call(ctx, asCreation(keep, s)); err == nil || refusedWith(err, http.StatusConflict) {
			body, err = p.call(ctx, keep)
		}
	}
	if err != nil {
		return nil, err
	}
	return secretData(body, s.Name)
}

// asCreation turns r into a server-side apply of s. Unlike a POST, a Role can allow that for a single name. The field
// manager is new, so the request fails with a conflict rather than replace the data of another.
func asCreation(r request, s Secret) request {
	r.contentType, r.query = "application/apply-patch+yaml", url.Values{"fieldManager": {"cachectl-" + rand.Text()}}
	r.body, _ = json.Marshal(map[string]any{ // strings and bytes cannot fail
		"apiVersion": "v1", "kind": "Secret", "type": "Opaque",
		"metadata": map[string]any{"name": s.Name, "labels": s.Labels}, "data": s.Data,
	})
	return r
}

func secretData(body []byte, name string) (map[string][]byte, error) {
	var secret struct {
		Kind     string `json:"kind"`
		Metadata struct {
			Name string `json:"name"`
		} `json:"metadata"`
		Data map[string][]byte `json:"data"`
	}
	if json.Unmarshal(body, &secret) != nil || secret.Kind != "Secret" || secret.Metadata.Name != name {
		return nil, fmt.Errorf("the reply from the Kubernetes API server does not describe Secret %s", name)
	}
	return secret.Data, nil
}
