package tidy

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// maySleep are the test files that may call time.Sleep, each with its reason.
var maySleep = map[string]string{
	"server/internal/command/acl/acl_test.go":              "advances the virtual time of synctest",
	"server/internal/e2e/routing/link_on_demand_test.go":   "advances the virtual time of synctest",
	"server/internal/e2e/roundtrips/cluster_test.go":       "advances the virtual time of synctest",
	"server/internal/storage/journal/helper_test.go":       "advances the virtual time of synctest",
	"server/internal/e2e/routing/random_pipeline_test.go":  "random spans between the disturbances of a random test",
	"server/internal/e2e/routing/proxy_link_test.go":       "loopback sockets need a moment until what was written can be read; the loop under test is stopped meanwhile",
	"server/internal/e2e/routing/flush_latency_test.go":    "a client whose latency is measured pauses between its requests",
	"internal/test/clustertest/faults_test.go":             "a fault lasts as long as its scenario says",
	"internal/test/clustertest/pubsub_test.go":             "publishers pause between their pipelines",
	"internal/test/clustertest/pubsub_linux_test.go":       "a span in which CPU time is measured, and a pause between two looks",
	"server/internal/push/broker/cluster_test.go":          "a pause between two looks at a condition",
	"server/internal/push/broker/stream_test.go":           "random spans between the breaks of connections",
	"internal/test/clustertest/collections_test.go":        "a span in which another client's delays are measured",
	"internal/test/clustertest/rebalance_test.go":          "spans in which delays are measured, before a rebalance and after it",
	"internal/test/clustertest/pipeline_test.go":           "random spans of a random test, and a pause between attempts to connect",
	"internal/test/clustertest/rebalance_faults_test.go":   "random spans between the disturbances of a random test",
	"internal/test/clustertest/transaction_faults_test.go": "random spans between the disturbances of a random test",
	"server/internal/storage/replicator/helper_test.go":    "the pause between two looks at a condition",
	"server/internal/netloop/helper_test.go":               "the pause between two looks at a condition",
	"server/internal/netloop/limits_test.go":               "the pause between two looks at a condition, and a span in which the CPU time of doing nothing is measured",
}

// wireErrors keep their package prefix, because released nodes compare them byte for byte.
var wireErrors = []string{"control: the leader has no quorum"}

// TestSource runs every rule over the tree that this package stands in.
func TestSource(t *testing.T) {
	testenv.CheckOnly(t, "it lints the repository")
	tree, err := Read(os.DirFS(root(t)))
	if err != nil {
		t.Fatal(err)
	}
	for name, rule := range map[string]func(*Tree) []Problem{
		"imports":          Imports,
		"lengths":          Lengths,
		"comment widths":   CommentWidths,
		"seams":            Seams,
		"package comments": PackageComments,
		"init functions":   Inits,
		"marks":            Marks,
		"comments":         Documented,
		"links":            Links,
		"index":            Index,
		"quoted errors":    QuotedErrors,
		"error prefixes":   func(t *Tree) []Problem { return ErrorPrefixes(t, wireErrors) },
		"repeatable":       Repeatable,
		"sleeps":           func(t *Tree) []Problem { return Sleeps(t, maySleep) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, p := range rule(tree) {
				t.Error(p)
			}
		})
	}
}

// root is the directory of go.mod above the working directory.
func root(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		up := filepath.Dir(dir)
		if up == dir {
			t.Fatal("no go.mod above the working directory")
		}
		dir = up
	}
}
