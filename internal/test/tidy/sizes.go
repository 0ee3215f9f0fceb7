package tidy

import (
	"fmt"
	"go/ast"
	"strings"
	"unicode/utf8"
)

const (
	maxLines     = 500
	maxTestLines = 600
	maxColumns   = 120 // of a line with a comment
	tabColumns   = 4
)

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
