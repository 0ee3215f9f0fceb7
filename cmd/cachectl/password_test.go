package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The password comes from the same sources as a node's, without trailing newlines, and no error reveals it.
func TestPasswordFromFile(t *testing.T) {
	n := startNode(t, map[string][]string{"AUTH s3cret": {"+OK\r\n"}, "CLUSTER STATUS": {statusReady}})
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	works := func(what string, args ...string) {
		t.Helper()
		if got := call(t, false, append([]string{"-a", n.addr, "status"}, args...)...); !strings.HasSuffix(got, "exit 0\n") {
			t.Errorf("%s: %s", what, got)
		}
	}
	works("a flag with the file's name", "--pass-file", file)
	for _, args := range [][]string{
		{"--pass", "my", "s3cret"},
		{"--pass", "-s3cret"},
		{"--pass s3cret"},
		{"--passs3cret"},
		{"-a", "s3cret", "status"},
		{"-a", "me:s3cret", "status"},
		{"-a", "s3cret@127.0.0.1:1", "status"},
		{"status", "-a", "http://:s3cret@" + n.addr},
		{"status", "-a", "redis://:s3cret/x@" + n.addr},
		{"status", "-a", "redis://:s3cret@" + n.addr + "/1"},
		{"status", "redis://:s3cret@" + n.addr},
		{"status", "-u", "redis://:s3cret@" + n.addr},
	} {
		if got := call(t, false, args...); strings.Contains(got, "s3cret") || !strings.HasSuffix(got, "exit 2\n") {
			t.Errorf("%q: %s", args, got)
		}
	}
	t.Setenv("RINGCACHE_REQUIREPASS_FILE", file+"\n")
	works("a variable with the file's name")
	t.Setenv("RINGCACHE_REQUIREPASS_FILE", filepath.Join(t.TempDir(), "none"))
	if got := call(t, false, "-a", n.addr, "status"); !strings.Contains(got, "--pass-file: open ") || !strings.HasSuffix(got, "exit 1\n") {
		t.Errorf("no file: %s", got)
	}
	t.Setenv("RINGCACHE_REQUIREPASS", "s3cret\n")
	works("a variable with the password")
	t.Setenv("RINGCACHE_REQUIREPASS", "another")
	works("a flag with the file's name, and a variable with another password", "--pass-file", file)
	works("a flag, and a variable with another password", "--pass", "s3cret")
}
