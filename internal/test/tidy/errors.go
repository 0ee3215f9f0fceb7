package tidy

import (
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// ErrorPrefixes checks that no text of errors.New or fmt.Errorf starts with its package's name and a colon, because
// errors reach users who do not know the packages. Tests and panics are exempt.
//
// wireTexts are the exceptions: texts that released versions compare byte for byte. Each must still exist.
func ErrorPrefixes(t *Tree, wireTexts []string) (problems []Problem) {
	found := map[string]bool{}
	for _, f := range t.Go {
		if f.Test {
			continue
		}
		prefix := f.AST.Name.Name + ":"
		ast.Inspect(f.AST, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) == 0 {
				return true
			}
			name := types.ExprString(call.Fun)
			if name == "errors.New" || name == "fmt.Errorf" {
				text := leadingLiteral(call.Args[0])
				found[text] = true
				if strings.HasPrefix(text, prefix) && !slices.Contains(wireTexts, text) {
					problems = append(problems, t.at(f, call.Pos(), "remove the prefix %q, and say what failed", prefix))
				}
			}
			return name != "panic"
		})
	}
	for _, text := range wireTexts {
		if !found[text] {
			problems = append(problems, Problem{".", 0, "restore the error that released versions match: " + text})
		}
	}
	return problems
}

// leadingLiteral returns the string literal that e starts with, or "".
func leadingLiteral(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return leadingLiteral(e.X)
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	}
	return ""
}
