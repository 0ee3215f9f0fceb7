package tidy

import (
	"go/ast"
	"path"
	"slices"
	"strconv"
	"strings"
)

// PackagesPage holds the two tables that Imports enforces.
const PackagesPage = "docs/internals/packages.md"

// The headings of the tables' first columns.
const (
	packagesHead  = "package"
	librariesHead = "library"
)

// Keywords in the tables' second columns.
const (
	anyPackage = "any"   // the package may import all others
	testsWord  = "tests" // the library is for tests and the helper packages
)

// Any test may import the testHelpers, and they may import test libraries.
var testHelpers = []string{
	"internal/test/testenv", "internal/test/oracle", "internal/test/oracle/dataset", "internal/test/clustertest", "server/internal/nodetest", "server/servertest",
	"internal/test/tlsnode", "internal/test/disknode", "internal/test/pipeload", "server/internal/boottest",
}

// commandTables complete the command table, so the tests of all packages that run commands may import them.
var commandTables = []string{"server/internal/command/admin", "server/internal/command/all"}

// A table maps each name in the first column of a Markdown table to the words in its second column.
type table map[string][]string

// readTable parses the tables whose first column has the heading head. Names are in backquotes.
func readTable(page, head string) table {
	out, in := table{}, false
	for line := range strings.Lines(page) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		switch {
		case !strings.HasPrefix(line, "|") || len(cells) < 2:
			in = false
		case strings.TrimSpace(cells[0]) == head:
			in = true
		case in:
			for _, name := range quoted(cells[0]) {
				out[name] = append(quoted(cells[1]), plain(cells[1])...)
			}
		}
	}
	return out
}

// quoted returns the names in backquotes.
func quoted(cell string) (names []string) {
	for i, part := range strings.Split(cell, "`") {
		if i%2 == 1 {
			names = append(names, part)
		}
	}
	return names
}

// plain returns the words outside backquotes.
func plain(cell string) (words []string) {
	for i, part := range strings.Split(cell, "`") {
		if i%2 == 0 {
			words = append(words, strings.FieldsFunc(part, func(r rune) bool { return r < 'a' || r > 'z' })...)
		}
	}
	return words
}

// find returns the entry for p, or else for its nearest parent directory.
func (t table) find(p string) (name string, words []string, ok bool) {
	for p != "" {
		if words, ok = t[p]; ok {
			return p, words, true
		}
		cut := strings.LastIndexByte(p, '/')
		if cut < 0 {
			break
		}
		p = p[:cut]
	}
	return "", nil, false
}

// Imports checks each import against PackagesPage. A package may import the packages that its row names by their last
// path element, and the libraries whose row names it. Tests may also import the testHelpers, subpackages and all listed
// libraries.
func Imports(t *Tree) (problems []Problem) {
	packages := readTable(t.textOf(PackagesPage), packagesHead)
	libraries := readTable(t.textOf(PackagesPage), librariesHead)
	if len(packages) == 0 || len(libraries) == 0 {
		return []Problem{{PackagesPage, 0, "the tables of packages and of libraries are not found"}}
	}
	unknown := map[string]bool{}
	for _, f := range t.Go {
		dir, allowed, ok := packages.find(f.Dir())
		if !ok {
			if !unknown[f.Dir()] {
				problems = append(problems, Problem{f.Dir(), 0, "this package is not in the table of " + PackagesPage})
			}
			unknown[f.Dir()] = true
			continue
		}
		for _, spec := range f.AST.Imports {
			if text := importProblem(t.Module, f, dir, allowed, packages, libraries, spec); text != "" {
				problems = append(problems, t.at(f, spec.Pos(), "%s", text))
			}
		}
	}
	return problems
}

// importProblem returns why f must not have the import, or "".
func importProblem(module string, f *File, dir string, allowed []string, packages, libraries table, spec *ast.ImportSpec) string {
	p, _ := strconv.Unquote(spec.Path.Value)
	first, _, _ := strings.Cut(p, "/")
	ours, isOurs := strings.CutPrefix(p, module+"/")
	inTest := f.Test || slices.Contains(testHelpers, dir)
	switch {
	case isOurs:
		to, _, ok := packages.find(ours)
		switch {
		case !ok:
			return p + " is not in the table of packages"
		case to == dir, slices.Contains(allowed, path.Base(to)), slices.Contains(allowed, anyPackage),
			inTest && slices.Contains(testHelpers, to),
			inTest && slices.Contains(commandTables, to) && slices.Contains(allowed, "command"),
			inTest && strings.HasPrefix(to, dir+"/"):
			return ""
		}
		return dir + " must not import " + to
	case !strings.Contains(first, "."):
		return "" // the standard library
	}
	name, users, ok := libraries.find(p)
	switch {
	case !ok:
		return p + " is not in the table of libraries"
	case f.Test, slices.Contains(users, dir), inTest && slices.Contains(users, testsWord):
		return ""
	}
	return name + " is allowed in " + strings.Join(users, ", ") + ", not in " + dir
}
