package controller

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// controllerImports is all that the controller may import. In particular, it lacks raft, bus, rpc, clock and os.
var controllerImports = []string{
	"bytes", "cmp", "context", "crypto/sha256", "encoding/binary", "encoding/hex", "errors", "fmt", "hash/fnv", "log/slog",
	"maps", "math", "math/bits", "net", "slices", "strconv", "strings", "sync", "sync/atomic", "time",
	"internal/feature", "internal/hostname", "internal/nodetimeout", "ring",
}

// controllerUses limits the packages that could reach the clock or the network to names that do not.
var controllerUses = map[string][]string{
	"context": {"Background"},
	"net":     {"JoinHostPort", "SplitHostPort"},
	"time":    {"Duration", "Millisecond", "Minute", "Second", "Time", "UnixMilli"},
}

func TestControllerIsPure(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("the controller's files are not found: %v", err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			checkControllerImports(t, name)
		}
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
