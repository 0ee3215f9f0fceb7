// Package tidy checks the repository's conventions: import directions, the lengths of files, comments, links
// and deterministic tests. TestSource runs all rules. They only parse the source, and must not build it.
//
// The allowed imports are read from docs/internals/packages.md, so that page cannot go stale.
package tidy

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Problem is a violation of a rule.
type Problem struct {
	File string // slash-separated, relative to the root
	Line int    // 1-based; 0 for the whole file
	Text string // what is wrong, and what to do
}

// String formats the problem as file:line: text.
func (p Problem) String() string {
	if p.Line == 0 {
		return p.File + ": " + p.Text
	}
	return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Text)
}

// Tree is a source tree, read and parsed once for all rules.
type Tree struct {
	Module string  // the module path of go.mod
	Go     []*File // sorted by path
	Text   []*File // Go files, docs, scripts and config files
	files  *token.FileSet
	paths  map[string]bool // every file and directory
}

// File is one file of a Tree.
type File struct {
	Path string
	Body string
	AST  *ast.File // nil for files other than Go source
	Test bool      // a _test.go file
}

// Dir returns the file's directory, relative to the root.
func (f *File) Dir() string { return path.Dir(f.Path) }

// textFiles lists the name suffixes of the other files in Tree.Text.
var textFiles = []string{".md", ".yml", ".yaml", ".sh", ".mod", ".toml", ".service", ".conf", "Makefile", "Dockerfile", ".ci/run", ".txtar", ".dockerignore"}

// skipped lists the top-level directories that hold no source.
var skipped = []string{".git", "bin", "dist"}

// Read reads and parses the tree below root, which holds go.mod.
func Read(root fs.FS) (*Tree, error) {
	mod, err := fs.ReadFile(root, "go.mod")
	if err != nil {
		return nil, err
	}
	t := &Tree{files: token.NewFileSet(), paths: map[string]bool{}}
	for line := range strings.Lines(string(mod)) {
		if name, ok := strings.CutPrefix(line, "module "); ok {
			t.Module = strings.TrimSpace(name)
		}
	}
	if t.Module == "" {
		return nil, errors.New("go.mod names no module")
	}
	err = fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains(skipped, name) || strings.HasPrefix(name, "ringcache-")):
			return fs.SkipDir
		}
		t.paths[name] = true
		if !d.Type().IsRegular() {
			return nil
		}
		return t.add(root, name)
	})
	return t, err
}

func (t *Tree) add(root fs.FS, name string) error {
	isGo := path.Ext(name) == ".go"
	if !isGo && !slices.ContainsFunc(textFiles, func(end string) bool { return strings.HasSuffix(name, end) }) {
		return nil
	}
	body, err := fs.ReadFile(root, name)
	if err != nil {
		return err
	}
	f := &File{Path: name, Body: string(body), Test: strings.HasSuffix(name, "_test.go")}
	t.Text = append(t.Text, f)
	if !isGo || strings.Contains(name, "testdata/") {
		return nil
	}
	f.AST, err = parser.ParseFile(t.files, name, body, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	t.Go = append(t.Go, f)
	return nil
}

func (t *Tree) at(f *File, pos token.Pos, format string, args ...any) Problem {
	return Problem{f.Path, t.files.Position(pos).Line, fmt.Sprintf(format, args...)}
}

// textOf returns a file's content, or "" if it does not exist.
func (t *Tree) textOf(name string) string {
	for _, f := range t.Text {
		if f.Path == name {
			return f.Body
		}
	}
	return ""
}
