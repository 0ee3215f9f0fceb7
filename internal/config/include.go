package config

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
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

// readFile returns the settings in the file at path. Repeated settings are merged by combine.
func readFile(path string) (map[string]string, []Note, error) {
	r := &fileReader{values: make(map[string]string)}
	if err := r.read(path, 0); err != nil {
		return nil, nil, err
	}
	if r.errs != nil {
		return nil, nil, r.errs
	}
	return r.values, r.notes, nil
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
	b, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	f.Close()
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
		errs[0] = path + ": " + errs[0]
		r.errs = append(r.errs, errs...)
	}
	for _, n := range notes {
		r.notes = append(r.notes, Note{n.Level, path + ": " + n.Text})
	}
	for _, l := range lines {
		if l.Name == include {
			if err := r.include(l.Value, path, depth); err != nil {
				r.errs = append(r.errs, fmt.Sprintf("%s: line %d: include: %s", path, l.Number, err))
			}
			continue
		}
		if had, again := r.values[l.Name]; again {
			if l.Name == "bind" {
				r.notes = append(r.notes, Note{slog.LevelInfo, fmt.Sprintf("%s: line %d: bind replaces the addresses of an earlier line", path, l.Number)})
			}
			if s := lookup(l.Name); s != nil {
				l.Value = s.combine(had, l.Value, false)
			} else if l.Name == userLine {
				l.Value = had + "\n" + l.Value
			}
		}
		r.values[l.Name] = l.Value
	}
	return nil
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
