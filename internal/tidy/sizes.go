package tidy

import (
	"fmt"
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxLines     = 500
	maxTestLines = 600
	maxColumns   = 120 // of a line with a comment
	tabColumns   = 4
	maxMethods   = 100
	maxFields    = 30 // of a struct on the request path
	maxSiblings  = 12 // packages and groups of packages in one directory under server
)

// keyspace is exempt from maxMethods, because it has the operations of all data types.
const keyspace = "server/internal/storage/store.Keyspace"

// requestPath lists the directories under server/internal to which maxFields applies.
var requestPath = []string{"command", "dispatch", "netloop", "node", "push", "scripting", "storage", "transaction"}

// Lengths checks how long Go files are. Generated ones are not read by people.
func Lengths(t *Tree) (problems []Problem) {
	for _, f := range t.Go {
		limit := maxLines
		if f.Test {
			limit = maxTestLines
		}
		if n := strings.Count(f.Body, "\n"); n > limit && !ast.IsGenerated(f.AST) {
			problems = append(problems, Problem{f.Path, 0, fmt.Sprintf("%d lines; at most %d", n, limit)})
		}
	}
	return problems
}

// CommentWidths checks that comments end within maxColumns. Directives are exempt, because they cannot be wrapped.
func CommentWidths(t *Tree) (problems []Problem) {
	for _, f := range t.Go {
		for _, group := range f.AST.Comments {
			for _, c := range group.List {
				end := t.files.Position(c.End())
				line := f.Body[end.Offset-end.Column+1 : end.Offset]
				width := utf8.RuneCountInString(line) + (tabColumns-1)*strings.Count(line, "\t")
				if _, directive := ast.ParseDirective(c.Pos(), c.Text); width > maxColumns && !directive {
					problems = append(problems, t.at(f, c.Pos(), "comment ends in column %d; at most %d", width, maxColumns))
				}
			}
		}
	}
	return problems
}

// TypeSizes limits the methods that a type declares in all its files, and the fields of structs on the request path.
// An embedded struct counts as one field.
func TypeSizes(t *Tree) (problems []Problem) {
	methods := members{}
	for _, f := range t.Go {
		if f.Test {
			continue
		}
		group, _, _ := strings.Cut(strings.TrimPrefix(f.Path, "server/internal/"), "/")
		for n := range ast.Preorder(f.AST) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if name := receiverType(n); name != "" {
					methods.add(f.Dir()+"."+name, n.Name.Name)
				}
			case *ast.StructType:
				if fields := n.Fields.NumFields(); fields > maxFields && slices.Contains(requestPath, group) {
					problems = append(problems, t.at(f, n.Pos(), "%d fields; at most %d", fields, maxFields))
				}
			}
		}
	}
	delete(methods, keyspace)
	return append(problems, methods.over(maxMethods, "methods")...)
}

// Siblings limits how many packages, or groups of packages, one directory under server holds.
func Siblings(t *Tree) []Problem {
	children := members{}
	for _, f := range t.Go {
		for dir := f.Dir(); strings.HasPrefix(dir, "server/"); dir = path.Dir(dir) {
			children.add(path.Dir(dir), dir)
		}
	}
	return children.over(maxSiblings, "packages")
}

// members maps a type or a directory to the distinct names in it.
type members map[string][]string

func (m members) add(parent, name string) {
	if !slices.Contains(m[parent], name) {
		m[parent] = append(m[parent], name)
	}
}

func (m members) over(limit int, unit string) (problems []Problem) {
	for _, parent := range slices.Sorted(maps.Keys(m)) {
		if n := len(m[parent]); n > limit {
			problems = append(problems, Problem{parent, 0, fmt.Sprintf("%d %s; at most %d", n, unit, limit)})
		}
	}
	return problems
}
