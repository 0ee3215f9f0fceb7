package kube

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// mockAPI starts an API server that expects requests for one path.
func mockAPI(t *testing.T, path string, status int, body string) (addr string, account fstest.MapFS) {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != path || r.Header.Get("Authorization") != "Bearer abc" {
			t.Errorf("unexpected request: %v %v", r.URL, r.Header)
		}
		w.WriteHeader(cmp.Or(status, http.StatusOK))
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), fstest.MapFS{
		"token":     {Data: []byte("abc\n")},
		"namespace": {Data: []byte("shop")},
		"ca.crt":    {Data: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})},
	}
}

func statefulSet(metadata, spec string) string {
	return `{"kind":"StatefulSet","metadata":{"name":"my-cache"` + metadata + `},"spec":{` + spec + `}}`
}

func TestStopReason(t *testing.T) {
	three := statefulSet("", `"replicas":3`)
	rolledBack := statefulSet("", `"replicas":3},"status":{"currentRevision":"a","updateRevision":"a"`)
	const updating = `},"status":{"currentRevision":"a","updateRevision":"b"`
	for name, c := range map[string]struct {
		pod, revision, body, missing, err string
		status                            int
		want                              StopReason
	}{
		"scale-down":    {body: three, want: ScaleDown},
		"restart":       {pod: "my-cache-2", body: three},
		"scale to zero": {body: statefulSet("", `"replicas":0`), want: Shutdown},
		"deletion":      {body: statefulSet(`,"deletionTimestamp":"2026-01-01T00:00:00Z"`, `"replicas":3`), want: Shutdown},
		"start ordinal": {body: statefulSet("", `"replicas":3,"ordinals":{"start":1}`)},
		"first ordinal": {body: statefulSet("", `"replicas":3,"ordinals":{"start":3}`)},
		"below start":   {body: statefulSet("", `"replicas":3,"ordinals":{"start":4}`), want: ScaleDown},
		"update":        {body: statefulSet("", `"replicas":4`+updating), want: RollingUpdate},
		"update, fewer": {body: statefulSet("", `"replicas":3`+updating), want: ScaleDown},
		"update, none":  {body: statefulSet("", `"replicas":0`+updating), want: Shutdown},
		"rollback":      {pod: "my-cache-2", revision: "b", body: rolledBack, want: RollingUpdate},
		"rolled back":   {pod: "my-cache-2", revision: "a", body: rolledBack},
		"no revision":   {pod: "my-cache-2", body: rolledBack},
		"uninstalled":   {status: http.StatusNotFound, want: Shutdown},
		"no account":    {status: http.StatusUnauthorized, err: "401"},
		"no replicas":   {body: statefulSet("", ""), err: "does not describe"},
		"other object":  {body: strings.Replace(three, "my-", "", 1), err: "does not describe"},
		"negative":      {body: statefulSet("", `"replicas":-1`), err: "invalid reply"},
		"truncated":     {body: three[:len(three)-1], err: "invalid reply"},
		"too large":     {body: three + strings.Repeat(" ", maxBytes), err: "exceeds 4MB"},
		"forbidden":     {body: three, status: http.StatusForbidden, err: "may get it"},
		"overloaded":    {body: three, status: http.StatusTooManyRequests, err: ErrUnavailable.Error()},
		"no token":      {body: three, missing: "token", err: "automountServiceAccountToken"},
		"no ordinal":    {pod: "my-cache-x7k2p", err: "STATEFULSET-ORDINAL"},
	} {
		t.Run(name, func(t *testing.T) {
			server, account := mockAPI(t, "/apis/apps/v1/namespaces/shop/statefulsets/my-cache", c.status, c.body)
			delete(account, c.missing)
			got, err := Pod{Server: server, Account: account}.StopReason(t.Context(), cmp.Or(c.pod, "my-cache-3"), c.revision)
			if got != c.want || !strings.Contains(fmt.Sprint(err), cmp.Or(c.err, "<nil>")) {
				t.Errorf("got %v, %v; want %v, %q", got, err, c.want, c.err)
			}
		})
	}
}

func FuzzStopReason(f *testing.F) {
	f.Add([]byte(statefulSet("", `"replicas":3`)), int64(3))
	f.Add([]byte(statefulSet("", `"replicas":4294967295,"ordinals":{"start":1}`)), int64(0))
	f.Fuzz(func(t *testing.T, body []byte, ordinal int64) {
		var set struct {
			Spec struct{ Ordinals struct{ Start int64 } }
		}
		_ = json.Unmarshal(body, &set)
		if reason, err := stopReason(body, "my-cache", ordinal, ""); reason == ScaleDown && (err != nil || ordinal == set.Spec.Ordinals.Start) {
			t.Errorf("pod %d is scaled away, with error %v", ordinal, err)
		}
	})
}

const eastNode = `{"kind":"Node","metadata":{"name":"n1","labels":{"topology.kubernetes.io/zone":"east"}}}`

func TestZone(t *testing.T) {
	for name, c := range map[string]struct {
		node, body, want, err string
		status                int
	}{
		"label":        {body: eastNode, want: "east"},
		"no label":     {body: strings.Replace(eastNode, "/zone", "/region", 1)},
		"bad label":    {body: strings.Replace(eastNode, "east", "a b", 1), err: "invalid value"},
		"other object": {body: strings.Replace(eastNode, "n1", "n2", 1), err: "does not describe"},
		"forbidden":    {status: http.StatusForbidden, err: "403 for Node n1"},
		"bad name":     {node: "n1/status", err: "not the name"},
	} {
		server, account := mockAPI(t, "/api/v1/nodes/n1", c.status, c.body)
		got, err := Pod{Server: server, Account: account}.Zone(t.Context(), cmp.Or(c.node, "n1"))
		if got != c.want || !strings.Contains(fmt.Sprint(err), cmp.Or(c.err, "<nil>")) {
			t.Errorf("%s: got %q, %v; want %q, %q", name, got, err, c.want, c.err)
		}
	}
}

func FuzzZoneOf(f *testing.F) {
	f.Add([]byte(eastNode))
	f.Fuzz(func(t *testing.T, body []byte) {
		if zone, err := zoneOf(body, "n1"); zone != "" && (err != nil || len(zone) > 63) {
			t.Errorf("zone %q, with error %v", zone, err)
		}
	})
}

func FuzzSecretData(f *testing.F) {
	f.Add([]byte(`{"kind":"Secret","metadata":{"name":"cache"},"data":{"password":"YQ=="}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if data, err := secretData(body, "cache"); err != nil && data != nil {
			t.Errorf("data %q, with error %v", data, err)
		}
	})
}

const scaledSet = `{"metadata":{"managedFields":[
{"manager":"helm","fieldsV1":{"f:spec":{"f:replicas":{}}}},
{"manager":"controller","fieldsV1":{"f:status":{"f:replicas":{}}}},
{"manager":"kubectl","fieldsV1":{"f:spec":{"f:replicas":{}}}}]}}`

func TestReclaimPatch(t *testing.T) {
	managers, patch, err := reclaimPatch([]byte(scaledSet), "helm")
	const want = "[kubectl] [{test /metadata/managedFields/2/manager kubectl} {remove /metadata/managedFields/2/fieldsV1/f:spec/f:replicas }] <nil>"
	if got := fmt.Sprint(managers, patch, err); got != want {
		t.Errorf("got %s", got)
	}
}

func FuzzReclaimPatch(f *testing.F) {
	f.Add([]byte(scaledSet))
	f.Fuzz(func(t *testing.T, body []byte) {
		if managers, patch, _ := reclaimPatch(body, "helm"); slices.Contains(managers, "helm") || len(patch) != 2*len(managers) {
			t.Errorf("%q lose the field through %v", managers, patch)
		}
	})
}
