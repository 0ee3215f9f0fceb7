package main

import (
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// secretAPI is an API server with at most one Secret.
type secretAPI struct {
	mu     sync.Mutex
	data   map[string][]byte
	rival  map[string][]byte // the data of a Secret that appears after the first request
	labels map[string]string
}

func (a *secretAPI) serve(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var sent struct {
		Metadata struct{ Labels map[string]string }
		Data     map[string][]byte
	}
	invalid := json.NewDecoder(r.Body).Decode(&sent) != nil || r.URL.Path != "/api/v1/namespaces/shop/secrets/cache"
	switch creates := r.URL.Query().Has("fieldManager"); {
	case invalid, !creates && sent.Data != nil, r.URL.Query().Has("force"):
		w.WriteHeader(http.StatusBadRequest)
	case creates && a.data != nil:
		w.WriteHeader(http.StatusConflict)
	case creates:
		a.data, a.labels = sent.Data, sent.Metadata.Labels
		w.WriteHeader(http.StatusCreated)
	case a.data == nil:
		a.data = a.rival
		w.WriteHeader(http.StatusNotFound)
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"kind": "Secret", "metadata": map[string]string{"name": "cache"}, "data": a.data})
}

// run calls kube-secret, and returns the Secret's data afterwards.
func (a *secretAPI) run(t *testing.T, want string, flags ...string) map[string]string {
	t.Helper()
	args := append([]string{"kube-secret", "cache", "--service-account", startKubeAPI(t, a.serve)}, flags...)
	if got := call(t, false, args...); !strings.Contains(got, want) {
		t.Errorf("%v: want %q in:\n%s", flags, want, got)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	data := map[string]string{}
	for key, value := range a.data {
		data[key] = string(value)
	}
	return data
}

func TestKubeSecretCreatesOnce(t *testing.T) {
	api := new(secretAPI)
	first := api.run(t, "created the Secret", "--label=a/b=c", "--label=d=")
	if len(first[passwordKey]) < 43 || len(first[clusterSecretKey]) < 43 || first[passwordKey] == first[clusterSecretKey] {
		t.Errorf("weak credentials: %q", first)
	}
	if !maps.Equal(api.labels, map[string]string{"a/b": "c", "d": ""}) {
		t.Errorf("the labels are %q", api.labels)
	}
	if second := api.run(t, `"created":false`, "-o", "json"); !maps.Equal(first, second) {
		t.Errorf("%q became %q", first, second)
	}
}

func TestKubeSecretLosesRace(t *testing.T) {
	api := &secretAPI{rival: map[string][]byte{passwordKey: []byte("theirs")}}
	if data := api.run(t, "keeps its data"); data[passwordKey] != "theirs" {
		t.Errorf("the Secret has %q", data)
	}
}

func TestKubeSecretWithPassword(t *testing.T) {
	api := new(secretAPI)
	api.run(t, "created the Secret", "--pass=old")
	api.run(t, "keeps its data", "--pass=old")
	api.run(t, "extra-password\n--- exit 1", "--pass=new")
	api.data[extraPasswordKey] = []byte("new")
	if data := api.run(t, "keeps its data", "--pass=new"); data[passwordKey] != "old" {
		t.Errorf("the Secret has %q", data)
	}
}
