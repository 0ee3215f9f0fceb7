package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

// PackageComments checks that each package has a package comment.
func PackageComments(t *Tree) (problems []Problem) {
	commented, order := map[string]bool{}, []string{}
	for _, f := range t.Go {
		if strings.HasSuffix(f.AST.Name.Name, "_test") {
			continue
		}
		if _, seen := commented[f.Dir()]; !seen {
			order = append(order, f.Dir())
		}
		commented[f.Dir()] = commented[f.Dir()] || f.AST.Doc != nil
	}
	for _, dir := range order {
		if !commented[dir] {
			problems = append(problems, Problem{dir, 0, "no file has a package comment"})
		}
	}
	return problems
}

var noInit = []string{"server/internal/command"}

// Inits forbids init functions in the noInit packages: which commands exist must not depend on what is imported.
func Inits(t *Tree) (problems []Problem) {
	for _, f := range t.Go {
		for _, dir := range noInit {
			if f.Dir() != dir && !strings.HasPrefix(f.Dir(), dir+"/") {
				continue
			}
			for _, d := range f.AST.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
					problems = append(problems, t.at(f, fn.Pos(), "init function; build the table by explicit calls"))
				}
			}
		}
	}
	return problems
}

// Forbidden text. Some patterns are concatenated so that they do not match themselves.
var (
	marks = regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|XX` + `X|HA` + `CK)\b`)
	// An issue number means nothing to a reader of the source; what it says belongs in the comment.
	issues    = regexp.MustCompile(`(?i)\b(issues?|pull requests?|PR|tickets?|bugs?|GH)[ -]?#?\d+\b|\bgithub\.com/[^ )]+/(issues|pull)/\d+|(^|\s)#\d+\b`)
	paths     = regexp.MustCompile(`(^|[\s"'` + "`" + `=(:])/(work|root|home|Users)/[a-zA-Z]`)
	conflicts = regexp.MustCompile(`^(<{7}|\|{7}|>{7}) `)
)

// Marks rejects to-do markers, merge conflict markers, issue numbers and machine-specific paths.
func Marks(t *Tree) (problems []Problem) {
	for _, f := range t.Text {
		line := 0
		for text := range strings.Lines(f.Body) {
			line++
			for _, rule := range []struct {
				pattern *regexp.Regexp
				text    string
			}{
				{marks, "is left for later: do it, or say what is so"},
				{issues, "is an issue number: say what it says"},
				{paths, "is a path of one machine"},
				{conflicts, "is a merge that nobody finished"},
			} {
				if found := rule.pattern.FindString(text); found != "" {
					problems = append(problems, Problem{f.Path, line, strings.TrimSpace(found) + " " + rule.text})
				}
			}
		}
	}
	return problems
}

// Sleeps forbids time.Sleep in tests. allowed maps exempt files to the reason; unused entries are reported too.
func Sleeps(t *Tree, allowed map[string]string) (problems []Problem) {
	used := map[string]bool{}
	for _, f := range t.Go {
		if !f.Test {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok || sel.Sel.Name != "Sleep" {
				return true
			}
			if pkg, ok := sel.X.(*ast.Ident); !ok || pkg.Name != "time" {
				return true
			}
			used[f.Path] = true
			if allowed[f.Path] == "" {
				problems = append(problems, t.at(f, n.Pos(), "time.Sleep in a test: wait for a condition, or list the file with its reason"))
			}
			return true
		})
	}
	for name := range allowed {
		if !used[name] {
			problems = append(problems, Problem{name, 0, "may sleep and does not: take it from the list"})
		}
	}
	return problems
}

// Documented checks that every exported name outside tests has a comment: functions, methods of exported types, types,
// constants and variables. A comment on a group of constants or variables, or at the end of a line, will do.
func Documented(t *Tree) (problems []Problem) {
	for _, f := range t.Go {
		if f.Test || ast.IsGenerated(f.AST) {
			continue
		}
		for _, d := range f.AST.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				if d.Doc == nil && d.Name.IsExported() && (d.Recv == nil || ast.IsExported(receiverType(d))) {
					problems = append(problems, t.at(f, d.Pos(), "%s is exported and has no comment", d.Name.Name))
				}
			case *ast.GenDecl:
				problems = append(problems, t.undocumented(f, d)...)
			}
		}
	}
	return problems
}

func (t *Tree) undocumented(f *File, d *ast.GenDecl) (problems []Problem) {
	if d.Tok == token.IMPORT {
		return nil
	}
	for _, spec := range d.Specs {
		var names []*ast.Ident
		documented := d.Doc != nil
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			names = []*ast.Ident{spec.Name}
			documented = spec.Doc != nil || spec.Comment != nil || d.Doc != nil && !d.Lparen.IsValid()
		case *ast.ValueSpec:
			names = spec.Names
			documented = documented || spec.Doc != nil || spec.Comment != nil
		}
		for _, name := range names {
			if name.IsExported() && !documented {
				problems = append(problems, t.at(f, name.Pos(), "%s is exported and has no comment", name.Name))
			}
		}
	}
	return problems
}

// receiverType returns the name of a method's type, or "" for a function.
func receiverType(d *ast.FuncDecl) string {
	if d.Recv.NumFields() == 0 {
		return ""
	}
	name, _, _ := strings.Cut(types.ExprString(d.Recv.List[0].Type), "[")
	return strings.TrimPrefix(name, "*")
}
