package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// startKubeAPI serves as the pod's API server, and returns the directory of its service account.
func startKubeAPI(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	api := httptest.NewTLSServer(handler)
	t.Cleanup(api.Close)
	host, port := splitAddress(api.Listener.Addr().String())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	account := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	for name, data := range map[string][]byte{"token": []byte("abc"), "namespace": []byte("shop"), "ca.crt": ca} {
		if err := os.WriteFile(filepath.Join(account, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return account
}

func TestPrestop(t *testing.T) {
	var revision atomic.Int32
	statuses := make(chan int, 2) // of the next responses
	account := startKubeAPI(t, func(w http.ResponseWriter, _ *http.Request) {
		if len(statuses) > 0 {
			w.WriteHeader(<-statuses)
		}
		fmt.Fprintf(w, `{"kind":"StatefulSet","metadata":{"name":"cache"},"spec":{"replicas":1},
			"status":{"currentRevision":"0","updateRevision":"%d"}}`, revision.Load())
	})
	const removed = "127.0.0.1:7001 was removed from the cluster\n--- stderr\n--- exit 0"
	for _, c := range []struct {
		pod     string
		failure int
		want    string
	}{
		{"cache-0", 0, "stays a member\n--- stderr\n--- exit 0"},
		{"cache-1", 0, removed},
		{"cache-1", http.StatusServiceUnavailable, removed},
		{"cache-1", http.StatusForbidden, "may get it\n--- exit 1"},
		{"", 0, "in a pod\n--- exit 1"},
	} {
		n := startNode(t, map[string][]string{
			"CLUSTER MYID": {bulk(idB)}, "CLUSTER STATUS": {primaryOf(0, 9, 0)}, "CLUSTER FORGET " + idB: {"+OK\r\n"},
		})
		t.Setenv("POD_NAME", c.pod)
		if c.failure != 0 {
			statuses <- c.failure
		}
		got := call(t, false, "-a", n.addr, "prestop", "--delay=0s", "--service-account", account)
		if !strings.Contains(got, c.want) || c.want != removed && n.conns.Load() > 0 {
			t.Errorf("%+v: %d connections to the node, and:\n%s", c, n.conns.Load(), got)
		}
	}

	revision.Store(1)
	down := func(since time.Duration, replacedBy string) string {
		return bulk(fmt.Sprintf(`{"nodes":[{"state":"down","down_since":%d,"replaced_by":%q}]}`, time.Now().Add(-since).UnixMilli(), replacedBy))
	}
	for _, last := range []string{primaryOf(0, 9, 0), down(time.Hour, ""), down(0, idB), "-ERR broken\r\n"} {
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {down(0, ""), last}})
		got := call(t, false, "-a", n.addr, "prestop", "--pod=cache-0", "--delay=0s", "--service-account", account)
		if polls := n.conns.Load(); polls != 2 || !strings.Contains(got, "stays a member\n--- stderr\n--- exit 0") {
			t.Errorf("in a rolling update, until %q: %d polls, and:\n%s", last, polls, got)
		}
	}

	statuses <- http.StatusOK
	statuses <- http.StatusNotFound
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {down(0, ""), down(0, ""), primaryOf(0, 9, 0)}, "CLUSTER STOPPING": {"+OK\r\n"}})
	got := call(t, false, "-a", n.addr, "prestop", "--pod=cache-0", "--delay=0s", "--service-account", account)
	if conns := n.conns.Load(); conns != 2 || !strings.Contains(got, "--- stderr\n--- exit 0") {
		t.Errorf("after an uninstall: %d connections instead of a poll and a notice, and:\n%s", conns, got)
	}
}

func TestPrestopAnnouncesFullStop(t *testing.T) {
	const present, gone = "127.0.0.1", "no..name" // neither takes a DNS query
	const done = "--- stderr\n--- exit 0"
	for _, c := range []struct {
		status               int
		service, reply, want string
		notices              int
	}{
		{http.StatusOK, present, "+OK\r\n", done, 1},
		{http.StatusNotFound, present, "+OK\r\n", done, 1},
		{http.StatusUnauthorized, gone, "+OK\r\n", done, 1},
		{http.StatusUnauthorized, present, "+OK\r\n", "may get it\n--- exit 1", 0},
		{http.StatusUnauthorized, "", "+OK\r\n", "may get it\n--- exit 1", 0},
		{http.StatusForbidden, gone, "+OK\r\n", "may get it\n--- exit 1", 0},
		{http.StatusOK, present, "-ERR refused\r\n", "may wait for pods that are gone", 1},
	} {
		account := startKubeAPI(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprint(w, `{"kind":"StatefulSet","metadata":{"name":"cache"},"spec":{"replicas":0}}`)
		})
		n := startNode(t, map[string][]string{"CLUSTER STOPPING": {c.reply}})
		got := call(t, false, "-a", n.addr, "prestop", "--pod=cache-0", "--delay=0s", "--service="+c.service, "--service-account", account)
		if int(n.conns.Load()) != c.notices || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %d connections to the node, and:\n%s", c, n.conns.Load(), got)
		}
	}
}
