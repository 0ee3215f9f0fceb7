package tidy

import (
	"go/ast"
	"slices"
	"strings"
)

// testenvDir implements what Repeatable asks tests to use.
const testenvDir = "internal/test/testenv"

// Repeatable checks that tests take their seeds and start their processes through testenv. The global generators of
// package rand, and seeds from the clock, differ in every run; a child of os/exec outlives a test that is killed.
func Repeatable(t *Tree) (problems []Problem) {
	for _, f := range t.Go {
		if !f.Test && !slices.Contains(testHelpers, f.Dir()) || f.Dir() == testenvDir {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if advice := unrepeatable(call); advice != "" {
					problems = append(problems, t.at(f, call.Pos(), "%s", advice))
				}
			}
			return true
		})
	}
	return problems
}

// unrepeatable says what to use instead of a call, or returns "".
func unrepeatable(call *ast.CallExpr) string {
	pkg, name := callee(call)
	switch {
	case pkg == "rand" && !strings.HasPrefix(name, "New"):
		return "rand." + name + " is not seeded: use testenv.Rand"
	case name == "UnixNano" && isNow(call.Fun.(*ast.SelectorExpr).X):
		return "the clock is no seed: use testenv.Seed"
	case pkg == "rapid" && name == "Check":
		return "rapid.Check draws a fresh seed: use testenv.Property"
	case pkg == "exec" && strings.HasPrefix(name, "Command"):
		return "exec." + name + " outlives a killed test: use testenv." + name
	}
	return ""
}

func isNow(x ast.Expr) bool {
	call, ok := x.(*ast.CallExpr)
	if !ok {
		return false
	}
	pkg, name := callee(call)
	return pkg == "time" && name == "Now"
}

// callee splits the function of a call of the form x.name(...). pkg is "" unless x is an identifier.
func callee(call *ast.CallExpr) (pkg, name string) {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	if x, ok := sel.X.(*ast.Ident); ok {
		pkg = x.Name
	}
	return pkg, sel.Sel.Name
}
