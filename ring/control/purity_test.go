package control

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// controllerImports is all that the controller may import. In particular, it lacks raft, bus, rpc, clock and os.
var controllerImports = []string{
	"bytes", "cmp", "context", "crypto/sha256", "encoding/binary", "encoding/hex", "errors", "fmt", "log/slog",
	"maps", "math", "math/bits", "net", "slices", "strconv", "strings", "sync", "sync/atomic", "time",
	"internal/feature", "internal/hostname", "ring",
}

// controllerUses limits the packages that could reach the clock or the network to names that do not.
var controllerUses = map[string][]string{
	"context": {"Background"},
	"net":     {"JoinHostPort", "SplitHostPort"},
	"time":    {"Duration", "Millisecond", "Minute", "Second", "Time", "UnixMilli"},
}

// TestControllerIsPure checks the controller's imports, and compiles its files as a package of their own.
func TestControllerIsPure(t *testing.T) {
	testenv.SkipUnderRace(t, "it only runs the compiler")
	testenv.CheckOnly(t, "it runs the compiler")
	names, err := filepath.Glob("controller_*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("the controller's files are not found: %v", err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	for _, name := range names {
		checkControllerImports(t, name)
	}
	if out, err := testenv.Command("go", append([]string{"build"}, names...)...).CombinedOutput(); err != nil {
		t.Errorf("the controller does not compile without the other files: %v\n%s", err, out)
	}
}

func checkControllerImports(t *testing.T, name string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.ImportSpec:
			path := strings.TrimPrefix(strings.Trim(n.Path.Value, `"`), "github.com/ringcache/ringcache/")
			if !slices.Contains(controllerImports, path) {
				t.Errorf("%s must not import %s", name, path)
			}
		case *ast.SelectorExpr:
			if allowed, ok := controllerUses[types.ExprString(n.X)]; ok && !slices.Contains(allowed, n.Sel.Name) {
				t.Errorf("%s must not use %s", name, types.ExprString(n))
			}
		}
	}
}
