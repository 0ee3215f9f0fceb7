// Fewer copies the source of golangci-lint without the linters that .golangci.yml leaves disabled, which account for
// most of its compile time. Run it in the tools module:
//
//	fewer .golangci.yml DIRECTORY
//
// It prints the path of a go.mod that makes `go build -modfile` use the copy.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	module   = "github.com/golangci/golangci-lint/v2"
	listFile = "pkg/lint/lintersdb/builder_linter.go" // the list of all linters
)

// standard lists the linters that `default: standard` enables.
var standard = []string{"errcheck", "govet", "ineffassign", "staticcheck", "unused"}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: fewer .golangci.yml DIRECTORY")
		os.Exit(2)
	}
	modfile, err := write(os.Args[1], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "fewer:", err)
		os.Exit(1)
	}
	fmt.Println(modfile)
}

func write(config, dir string) (modfile string, err error) {
	names, err := enabled(config)
	if err != nil {
		return "", err
	}
	source, err := fetch()
	if err != nil {
		return "", err
	}
	list, err := keep(filepath.Join(source, listFile), names)
	if err != nil {
		return "", err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return "", err
	}
	target := filepath.Join(dir, "golangci-lint")
	if err := errors.Join(os.RemoveAll(target), copySource(target, source, list)); err != nil {
		return "", err
	}
	modfile = filepath.Join(dir, "go.mod")
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		if name == "go.mod" {
			text = fmt.Appendf(text, "\nreplace %s => %s\n", module, target)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return "", err
		}
	}
	return modfile, nil
}

// fetch downloads the module if necessary, and returns its directory.
func fetch() (dir string, err error) {
	out, err := exec.Command("go", "mod", "download", "-json", module).Output()
	var is struct{ Dir, Error string }
	if failed := json.Unmarshal(out, &is); err != nil || failed != nil {
		return "", fmt.Errorf("go mod download %s: %w %s", module, errors.Join(err, failed), is.Error)
	}
	return is.Dir, nil
}

// copySource copies the module without its tests, and replaces the contents of listFile with list.
func copySource(target, source string, list []byte) error {
	return filepath.WalkDir(source, func(from string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(source, from)
		if err != nil {
			return err
		}
		to := filepath.Join(target, name)
		switch {
		case d.Name() == "testdata":
			return fs.SkipDir
		case d.IsDir():
			return os.MkdirAll(to, 0o700)
		case strings.HasSuffix(name, "_test.go"):
			return nil
		case filepath.ToSlash(name) == listFile:
			return os.WriteFile(to, list, 0o600)
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		return os.WriteFile(to, text, 0o600)
	})
}

var item = regexp.MustCompile(`^ +- ([a-z0-9]+)$`)

// enabled reads the names below `enable:`.
func enabled(config string) ([]string, error) {
	file, err := os.Open(config)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	names, within := slices.Clone(standard), false
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		m := item.FindStringSubmatch(lines.Text())
		switch {
		case strings.TrimSpace(lines.Text()) == "enable:":
			within = true
		case within && m != nil:
			names = append(names, m[1])
		default:
			within = false
		}
	}
	return names, lines.Err()
}

// keep returns the source of the linter list, reduced to the named linters.
func keep(source string, names []string) ([]byte, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, source, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		list, ok := n.(*ast.CompositeLit)
		if !ok || len(list.Elts) < len(names) {
			return true
		}
		list.Elts = slices.DeleteFunc(list.Elts, func(e ast.Expr) bool {
			name := maker(e)
			found[name] = slices.Contains(names, name)
			return !found[name]
		})
		return false
	})
	for _, name := range names {
		if !found[name] {
			return nil, fmt.Errorf("%s has no linter %s", source, name)
		}
	}
	dropUnused(file)
	var text bytes.Buffer
	file.Comments = nil // their positions are no longer valid
	err = format.Node(&text, files, file)
	return text.Bytes(), err
}

// dropUnused removes the variables and imports that only the deleted linters used.
func dropUnused(file *ast.File) {
	used := map[string]int{}
	ast.Inspect(file, func(n ast.Node) bool {
		if name, ok := n.(*ast.Ident); ok {
			used[name.Name]++
		}
		return true
	})
	ast.Inspect(file, func(n ast.Node) bool {
		if block, ok := n.(*ast.BlockStmt); ok {
			block.List = slices.DeleteFunc(block.List, func(s ast.Stmt) bool {
				define, ok := s.(*ast.AssignStmt)
				if !ok || define.Tok != token.DEFINE || len(define.Lhs) != 1 {
					return false
				}
				name, ok := define.Lhs[0].(*ast.Ident)
				return ok && used[name.Name] == 1
			})
		}
		return true
	})
	for _, d := range file.Decls {
		if imports, ok := d.(*ast.GenDecl); ok && imports.Tok == token.IMPORT {
			imports.Specs = slices.DeleteFunc(imports.Specs, func(s ast.Spec) bool {
				from, err := strconv.Unquote(s.(*ast.ImportSpec).Path.Value)
				return err == nil && used[path.Base(from)] == 0
			})
		}
	}
}

// maker extracts NAME from an expression that contains linter.NewConfig(NAME.New(...)).
func maker(e ast.Expr) (name string) {
	ast.Inspect(e, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		if f, ok := call.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "New" {
			if pkg, ok := f.X.(*ast.Ident); ok {
				name = pkg.Name
			}
		}
		return name == ""
	})
	return name
}
