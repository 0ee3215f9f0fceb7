package boot

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestAddressFileReplacesALink(t *testing.T) {
	dir := t.TempDir()
	cfg, other := config.Default(), filepath.Join(dir, "other")
	cfg.AddressFile, cfg.UnixSocket = filepath.Join(dir, "addresses"), "/run/a.sock"
	cfg.Bind, cfg.Port, cfg.TLSPort = config.Addrs{"*", "::1"}, 1, 2
	if err := os.Symlink(other, cfg.AddressFile); err != nil {
		t.Fatal(err)
	}
	writeAddressFile(slog.Default(), &cfg)
	const want = "127.0.0.1:1\n[::1]:1\ntls:127.0.0.1:2\ntls:[::1]:2\nunix:/run/a.sock\n"
	if got, err := os.ReadFile(cfg.AddressFile); string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("the directory has %v", files)
	}
}
