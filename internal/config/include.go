package config

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Limits on included files.
const (
	maxFiles = 100
	maxDepth = 10
)

var errTooManyFiles = errors.New("too many files are included, or a file includes itself")

// fileReader collects the settings of a config file and of those that it includes.
type fileReader struct {
	values map[string]string
	notes  []Note
	errs   fileError
	files  int
}

// readConfig reads the file at path, unless that is "", and then stdin, unless that is nil.
func readConfig(path string, stdin io.Reader) (*fileReader, error) {
	r := &fileReader{values: make(map[string]string)}
	if path != "" {
		if err := r.read(path, 0); err != nil {
			return nil, err
		}
	}
	if stdin != nil {
		if err := r.readFrom(stdin, "standard input", 0); err != nil {
			return nil, err
		}
	}
	return r, r.err()
}

// err returns the errors in single lines, or nil.
func (r *fileReader) err() error {
	if r.errs == nil {
		return nil
	}
	return r.errs
}

// read reads one file. It returns file-level errors, and collects errors in single lines in r.errs.
func (r *fileReader) read(path string, depth int) error {
	if r.files++; r.files > maxFiles || depth > maxDepth {
		return fmt.Errorf("%s: %w", path, errTooManyFiles)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return r.readFrom(f, path, depth)
}

// readFrom is read for an open file.
func (r *fileReader) readFrom(f io.Reader, path string, depth int) error {
	b, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if len(b) > maxFileBytes {
		return fmt.Errorf("%s: a config file may have at most %d bytes", path, maxFileBytes)
	}
	text, err := decode(b)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	lines, notes, err := ParseFile(text)
	var errs fileError
	if errors.As(err, &errs) {
		errs[0] = fmt.Errorf("%s: %w", path, errs[0])
		r.errs = append(r.errs, errs...)
	}
	for _, n := range notes {
		r.notes = append(r.notes, Note{n.Level, path + ": " + n.Text})
	}
	for _, l := range lines {
		if l.Name == include {
			if err := r.include(l.Value, path, depth); err != nil {
				r.errs = append(r.errs, fmt.Errorf("%s: line %d: include: %w", path, l.Number, err))
			}
			continue
		}
		if _, again := r.values[l.Name]; again && l.Name == "bind" {
			r.notes = append(r.notes, Note{slog.LevelInfo, fmt.Sprintf("%s: line %d: bind replaces the addresses of an earlier line", path, l.Number)})
		}
		r.add(l, false)
	}
	return nil
}

// add records a line of a file, or a flag. As in Redis, an empty save removes the earlier rules.
func (r *fileReader) add(l Line, flag bool) {
	had, again := r.values[l.Name]
	switch s := lookup(l.Name); {
	case l.Name == "":
		return
	case !again, l.Name == "save" && l.Value == "":
	case slices.Contains(listDirectives, l.Name):
		l.Value = had + "\n" + l.Value
	case s != nil && s.accumulates(flag):
		l.Value = strings.TrimSpace(had + " " + l.Value)
	}
	r.values[l.Name] = l.Value
}

// include reads the files that match name. As in Redis, a pattern may match nothing, and name is relative to an earlier
// "dir" line or the working directory. The fallback is the directory of the including file, path.
func (r *fileReader) include(name, path string, depth int) error {
	candidates := []string{name}
	if !filepath.IsAbs(name) {
		candidates = []string{filepath.Join(r.values["dir"], name), filepath.Join(filepath.Dir(path), name)}
	}
	if strings.ContainsAny(name, "*?[") {
		for _, pattern := range candidates {
			found, err := filepath.Glob(pattern)
			if err != nil {
				return err
			}
			for _, file := range found {
				if err := r.read(file, depth+1); err != nil {
					return err
				}
			}
			if found != nil {
				break
			}
		}
		return nil
	}
	if _, err := os.Stat(candidates[0]); err != nil && len(candidates) > 1 {
		if _, err := os.Stat(candidates[1]); err == nil {
			candidates[0] = candidates[1]
		}
	}
	return r.read(candidates[0], depth+1)
}
