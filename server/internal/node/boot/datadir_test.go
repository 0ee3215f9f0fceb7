package boot

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestDefaultDirDoesNotChangeSilently(t *testing.T) {
	for _, tc := range []struct {
		name, existing         string
		usedTLS, port, tlsPort int
		refused, warned        bool
	}{
		{"port 0 added", "ringcache-7000", 7400, 0, 7400, true, false},
		{"port 0 removed", "ringcache-7400", 7400, 7000, 7400, true, false},
		{"plain to TLS in one step", "ringcache-7000", 0, 0, 7400, false, true},
		{"TLS on the same port", "ringcache-7000", 0, 0, 7000, false, false},
		{"restart", "ringcache-7400", 7400, 0, 7400, false, false},
		{"another node", "ringcache-7400", 7400, 0, 7401, false, false},
	} {
		root := t.TempDir()
		if err := os.Mkdir(filepath.Join(root, tc.existing), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{
			"node.json": `{"id":"a"}`, "cluster.json": `{"cluster_id":"c","phase":"member"}`,
			"tls.json": fmt.Sprintf(`{"a":{"port":%d},"b":{"port":7401}}`, tc.usedTLS),
		} {
			if err := os.WriteFile(filepath.Join(root, tc.existing, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var log strings.Builder
		cfg := config.Default()
		cfg.Port, cfg.TLSPort = tc.port, tc.tlsPort
		err := checkDefaultDir(slog.New(slog.NewTextHandler(&log, nil)), &cfg, filepath.Join(root, cfg.DataDir()))
		if (err != nil) != tc.refused || strings.Contains(log.String(), "new node") != tc.warned {
			t.Errorf("%s: %v; log: %s", tc.name, err, log.String())
		}
	}
}
