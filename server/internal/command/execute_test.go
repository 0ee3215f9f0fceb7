package command

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestOnlyInvokeCallsHandlers keeps a single path to the handlers, so that a rule added there holds for every
// command. Other code may set the handler of a row or compare it with nil, but not read it.
func TestOnlyInvokeCallsHandlers(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	var readers []string
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			if !readsHandler(decl) {
				continue
			}
			name := filepath.Base(path)
			if fn, ok := decl.(*ast.FuncDecl); ok {
				name += ":" + fn.Name.Name
			}
			readers = append(readers, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"execute.go:invoke"}; !slices.Equal(readers, want) {
		t.Errorf("handlers are read in %v, want only %v", readers, want)
	}
}

func readsHandler(decl ast.Decl) (reads bool) {
	harmless := map[ast.Expr]bool{}
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr: // a function can only be compared with nil
			harmless[n.X] = true
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				harmless[target] = true
			}
		case *ast.SelectorExpr:
			reads = reads || !harmless[n] && slices.Contains([]string{"Fn", "PartFn", "ApplyFn"}, n.Sel.Name)
		}
		return true
	})
	return reads
}

func TestExecuteOutcomes(t *testing.T) {
	cl := newCluster(1)
	c := cl.nodes[0]
	c.Waiters = NewWaiters(c.KS, DefaultWaitLimits)
	c.ReserveOffload = admitJob
	c.Serves = func(uint16) bool { return false }

	check := func(want Outcome, words ...string) {
		t.Helper()
		var args [][]byte
		for _, word := range words {
			args = append(args, []byte(word))
		}
		c.Load(Caller{Proto: 2}, nil, args, c.SlotOf(args[1]), nil)
		if got := c.Execute(testTable.Lookup(args)); got != want || (len(c.Out.B) > 0) != (want == Done) {
			t.Errorf("%s: outcome %d with reply %q, want outcome %d", words[0], got, c.Out.B, want)
		}
	}

	check(Done, "SET", "k", "v")
	check(Done, "INCR", "k") // an error is a reply

	check(Blocked, "BLPOP", "list", "0")
	c.TakeWaiter().Cancel()

	check(NeedsTransaction, "EVAL", "return redis.call('GET', 'undeclared')", "1", "k")
	check(Done, "GET", "k")

	check(Done, append([]string{"RPUSH", "long"}, slices.Repeat([]string{"1"}, OffloadThreshold)...)...)
	check(Offload, "SORT_RO", "long")
	c.TakeJob()

	slot := c.SlotOf([]byte("k"))
	c.KS.LockSlot(slot)
	c.KS.TxnLock(slot)
	c.KS.UnlockSlot(slot)
	check(Locked, "GET", "k")
	check(Locked, "MGET", "long", "k")
	c.OwnsSlotLocks = true
	check(Done, "GET", "k")
}
