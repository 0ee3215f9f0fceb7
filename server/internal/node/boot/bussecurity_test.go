package boot

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
)

func TestSecretFileIsReloaded(t *testing.T) {
	cfg := config.Default()
	cfg.ClusterSecret, cfg.ClusterSecretFile = "stale", filepath.Join(t.TempDir(), "secret")
	certs, err := tlsconf.NewSource(tlsconf.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	b := newBusSecurity(slog.New(slog.NewTextHandler(&log, nil)), config.NewStore(cfg), certs)
	const missing = "missing"
	for _, step := range []struct {
		file  string
		polls int
		want  string
		bad   bool
	}{
		{"old", 2, "old", false},    // corrected before the node serves
		{"hunter2", 3, "old", true}, // would partition the node
		{"old", 2, "old", false},
		{"old\nhun", 1, "old", false}, // half-written
		{"old\nhunter2\n", 2, "old hunter2", false},
		{"", 3, "old hunter2", true},
		{missing, 3, "old hunter2", true},
		{"hunter2\n\nold", 3, "old hunter2", true},
		{"none\n", 3, "old hunter2", true},
		{"hunter2\n", 2, "hunter2", false},
	} {
		err := os.WriteFile(cfg.ClusterSecretFile, []byte(step.file), 0o600)
		if step.file == missing {
			err = os.Remove(cfg.ClusterSecretFile)
		}
		if err != nil {
			t.Fatal(err)
		}
		for range step.polls {
			b.pollFile()
			b.apply()
		}
		b.serving.Store(true)
		got := strings.Join(bus.Identity{Guard: b.guard}.Policy().Secrets, " ")
		if state := b.state.Load(); got != step.want || (state.Error != "") != step.bad {
			t.Errorf("%q: got %q, %+v", step.file, got, state)
		}
	}
	if text := log.String(); strings.Count(text, "WARN") != 5 || strings.Contains(text, "hunter2") {
		t.Errorf("want one warning for each bad file, and no secret:\n%s", text)
	}
}

func TestSecretLabelsNeedTheKey(t *testing.T) {
	secrets := []string{"a", "b", bus.NoSecret}
	for _, key := range []*ring.HashKey{nil, {}} {
		if got := secretLabels(secrets, key); got != "set set none" {
			t.Errorf("without a key: %s", got)
		}
	}
	here, there := strings.Fields(secretLabels(secrets, &ring.HashKey{1})), strings.Fields(secretLabels(secrets, &ring.HashKey{2}))
	if here[0] == here[1] || here[0] == there[0] {
		t.Errorf("%q and %q", here, there)
	}
}
