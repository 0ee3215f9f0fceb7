package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

// TestLocalNodesFollowThePasswordFiles follows docs/howto/rotation.md with the settings that each node is started with.
func TestLocalNodesFollowThePasswordFiles(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	main, extra := filepath.Join(t.TempDir(), "password"), filepath.Join(t.TempDir(), "extra")
	must(os.WriteFile(main, []byte("old\n"), 0o600))
	must(os.WriteFile(extra, []byte("new\n"), 0o600))
	l, err := prepared(t, "--nodes 2 -- --sentinel-port 26379 --requirepass-file "+main+" --sentinel-requirepass-file "+main+
		" --requirepass-extra-file "+extra)
	must(err)
	var nodes []*config.Store
	for _, n := range l.nodes {
		for _, variable := range n.env {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, value)
		}
		cfg, _, err := config.Parse(n.args, "", "", io.Discard)
		must(err)
		nodes = append(nodes, config.NewStore(cfg))
	}
	must(os.Rename(extra, main))
	for i, settings := range nodes {
		files, err := settings.Load().RereadPasswords()
		must(err)
		_, err = settings.SetPasswords(files)
		must(err)
		if now := settings.Load(); now.RequirePass != "new" || now.SentinelPass != "new" {
			t.Errorf("node %d has the password %q, and %q at its sentinel port", i, now.RequirePass, now.SentinelPass)
		}
	}
}
