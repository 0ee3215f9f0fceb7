package metrics

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
)

var update = flag.Bool("update", false, "rewrite generated files")

func TestDocsAreCurrent(t *testing.T) {
	const path = "../../../../docs/reference/metrics.md"
	if *update {
		if err := os.WriteFile(path, []byte(Docs()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(have) != Docs() {
		t.Error("docs/reference/metrics.md is stale: run go generate ./server/internal/observe/metrics")
	}
}

func TestDocsCoverScrape(t *testing.T) {
	text, docs := scrape(t, busiest(all.NewTable(admin.Rows()))), Docs()
	found := regexp.MustCompile(`# TYPE (ringcache_\w+) (\w+)`).FindAllStringSubmatch(text, -1)
	if len(found) == 0 {
		t.Fatal("the scrape has no metrics")
	}
	for _, m := range found {
		if !strings.Contains(docs, "| `"+m[1]+"` | "+m[2]+" |") {
			t.Errorf("the reference lacks the %s %s", m[2], m[1])
		}
	}
}
