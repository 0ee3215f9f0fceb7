package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Seams checks that no file is named fortests.go, and that no test assigns to a package-level variable of
// non-test source, or to an element or field of one. Such a variable is shared by all nodes of a process, so limits,
// clocks and hooks must be passed as options. The check is syntactic: it misses changes through pointers and methods.
func Seams(t *Tree) (problems []Problem) {
	globals := map[string][]string{} // by directory
	for _, f := range t.Go {
		if path.Base(f.Path) == "fortests.go" {
			problems = append(problems, Problem{f.Path, 0, "pass what tests need as an option, or use export_test.go"})
		}
		if !f.Test {
			dir := path.Dir(f.Path)
			globals[dir] = append(globals[dir], packageVariables(f.AST)...)
		}
	}
	for _, f := range t.Go {
		if f.Test {
			problems = append(problems, t.assignedGlobals(f, globals)...)
		}
	}
	return problems
}

func packageVariables(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		if d, ok := decl.(*ast.GenDecl); ok && d.Tok == token.VAR {
			for _, spec := range d.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

// assignedGlobals reports the assignments of a test file to the given variables.
func (t *Tree) assignedGlobals(f *File, globals map[string][]string) (problems []Problem) {
	// Parse again with object resolution, which tells local variables from those of other files.
	file, err := parser.ParseFile(t.files, f.Path, f.Body, 0)
	if err != nil {
		return []Problem{{f.Path, 0, err.Error()}}
	}
	imported := map[string]string{} // directories by package name
	for _, spec := range file.Imports {
		p, _ := strconv.Unquote(spec.Path.Value)
		name := path.Base(p)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imported[name] = strings.TrimPrefix(p, t.Module+"/")
	}
	check := func(target ast.Expr) {
		root, selected := rootOf(target)
		if root == nil || root.Obj != nil || root.Name == "_" {
			return
		}
		dir, name := path.Dir(f.Path), root.Name
		if other, ok := imported[name]; ok {
			dir, name = other, selected
		}
		if slices.Contains(globals[dir], name) {
			problems = append(problems, t.at(f, target.Pos(), "a test assigns to the package variable %s: pass an option", name))
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				check(target)
			}
		case *ast.IncDecStmt:
			check(n.X)
		}
		return true
	})
	return problems
}

// rootOf returns a and b for an expression such as a.b[i].c, or nil if it does not begin with an identifier.
func rootOf(x ast.Expr) (root *ast.Ident, selected string) {
	for {
		switch e := ast.Unparen(x).(type) {
		case *ast.Ident:
			return e, selected
		case *ast.SelectorExpr:
			x, selected = e.X, e.Sel.Name
		case *ast.IndexExpr:
			x = e.X
		case *ast.StarExpr:
			x = e.X
		default:
			return nil, ""
		}
	}
}
