package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestPing(t *testing.T) {
	t.Setenv("RINGCACHE_REQUIREPASS", "outdated")
	for reply, want := range map[string]string{
		"+PONG\r\n":                            "exit 0\n",
		"-NOAUTH Authentication required.\r\n": "exit 0\n",
		"HTTP/1.1 400 Bad Request\r\n":         "exit 1\n",
	} {
		n := startNode(t, map[string][]string{"PING": {reply}})
		got := call(t, false, "-a", n.addr, "ping", "-o", "json")
		if !strings.HasSuffix(got, want) || strings.Contains(got, `"alive":true`) != (want == "exit 0\n") {
			t.Errorf("reply %q: got %s, want %s", reply, got, want)
		}
	}
	if got := call(t, false, "-a", "unix:"+filepath.Join(t.TempDir(), "none"), "ping"); !strings.HasSuffix(got, "exit 1\n") {
		t.Errorf("no node: %s", got)
	}
}
