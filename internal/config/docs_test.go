package config

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write generated files anew")

func TestDocsAreCurrent(t *testing.T) {
	var b bytes.Buffer
	if err := GenerateDocs(&b); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join("..", "..", "docs", "reference", "settings.md")
	if *update {
		if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(have, b.Bytes()) {
		t.Error("docs/reference/settings.md is not what internal/config says: run go generate ./internal/config")
	}
	for _, s := range settings() {
		if s.noEffectReason != "" {
			if !strings.Contains(b.String(), code(s.name)) {
				t.Errorf("%s is not in docs/reference/settings.md", s.name)
			}
			if strings.Contains(b.String(), "\n| `"+s.name+"` | ") {
				t.Errorf("%s has no effect, but has a row of its own", s.name)
			}
			continue
		}
		if n := strings.Count(b.String(), "\n| `"+s.name+"` | "); n != 1 {
			t.Errorf("%s has %d rows in docs/reference/settings.md", s.name, n)
		}
	}
}
