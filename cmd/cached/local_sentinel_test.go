package main

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestLocalSentinelPorts(t *testing.T) {
	for args, want := range map[string]string{
		"--sentinel-port 26379":                           "26381 and 0, standalone, HTTP 7082",
		"--sentinel-port 7081":                            fmt.Sprint("7083 and 0, standalone, HTTP ", 7082+maxLocalNodes),
		"--sentinel-port 26379 --sentinel-tls-port 26400": "26381 and 26402",
		"--sentinel-port 26379 --sentinel-requirepass p":  "RINGCACHE_SENTINEL_REQUIREPASS=p",
		"--sentinel-port 26379 --sentinel-tls-port 26380": "which another node needs",
		"--sentinel-port 7002":                            "which another node needs",
		"--sentinel-port 1 --sentinel-announce-port 2":    "cannot be announced",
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
			last := &l.nodes[2].settings
			got = fmt.Sprintf("%d and %d, %s, HTTP %d, %v", last.SentinelPort, last.SentinelTLSPort, last.ClientMode, last.HTTPPort, l.nodes[2].env)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
