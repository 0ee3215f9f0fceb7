package main

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestLocalTLSPorts(t *testing.T) {
	for args, want := range map[string]string{
		"--tls-port 7400":          "TLS 7402, HTTP 7082",
		"--tls-port 7081":          fmt.Sprint("TLS 7083, HTTP ", 7082+maxLocalNodes),
		"--tls-key-file-pass p":    "RINGCACHE_TLS_KEY_FILE_PASS=p",
		"--tls-port 7002":          "at least 3 away",
		"--tls-port 7400 --port 0": "--port 0 cannot be used",
	} {
		cfg, _, err := parseLocal(strings.Fields(args), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		l := &local{cfg: cfg, dir: t.TempDir()}
		err = l.prepare()
		got := fmt.Sprint(err)
		if err == nil {
			l.addDashboard(func(int) bool { return true })
			got = fmt.Sprintf("TLS %d, HTTP %d, %v", l.nodes[2].settings.TLSPort, l.nodes[2].settings.HTTPPort, l.nodes[2].env)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
