package aof

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

const (
	// ManifestSuffix follows appendfilename in the name of a manifest.
	ManifestSuffix = ".manifest"

	maxManifestBytes = 1 << 20
	maxFiles         = 1024 // that a manifest lists for loading; all are open at once
)

// manifest lists the files of an append-only directory, by name.
type manifest struct {
	current []string // the base, if there is one, and then the increments in order
	history []string // replaced by the base, and not yet deleted
}

// Find returns the append-only files that path stands for, in the order of loading. path is a directory with one
// manifest, a manifest, or a single file. The result is nil for an RDB file, a pipe, or whatever else is none of these.
// Find refuses a file that holds only a part of the data of its directory's manifest.
func Find(path string) ([]string, error) {
	switch info, err := os.Stat(path); {
	case err != nil:
		return nil, nil //nolint:nilerr // the reader of RDB files reports it
	case info.IsDir():
		return findInDirectory(path)
	case !info.Mode().IsRegular():
		return nil, nil
	case strings.HasSuffix(path, ManifestSuffix):
		return ReadManifest(path)
	}
	if err := refusePart(path); err != nil {
		return nil, err
	}
	if isAOF, err := hasCommands(path); !isAOF {
		return nil, err
	}
	return []string{path}, nil
}

func findInDirectory(dir string) ([]string, error) {
	switch found, err := manifestsIn(dir); {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, fmt.Errorf("%s is a directory without a manifest: name an RDB file, or an append-only directory or file", dir)
	case len(found) > 1:
		return nil, fmt.Errorf("%s has %d manifests: name one, such as %s", dir, len(found), found[0])
	default:
		return ReadManifest(found[0])
	}
}

// manifestsIn leaves out the temporary manifests of an interrupted update.
func manifestsIn(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); strings.HasSuffix(name, ManifestSuffix) && !strings.HasPrefix(name, "temp-") {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths, err
}

// PartError is the error for a file that holds only a part of the data of a manifest.
type PartError struct {
	Path, Manifest string
	IsRDB          bool // the file can be read by itself, as an older snapshot
}

// Error says what to import instead.
func (e *PartError) Error() string {
	return fmt.Sprintf("%s has only a part of the data: import %s, or for this part alone, a copy of the file in another directory", e.Path, e.Manifest)
}

// refusePart returns a PartError if a manifest lists path, and other files have newer or older writes.
func refusePart(path string) error {
	dir, name := filepath.Dir(path), filepath.Base(path)
	hasOtherData := func(other string) bool {
		info, err := os.Stat(filepath.Join(dir, other))
		return other != name && (err != nil || info.Size() > 0)
	}
	found, _ := manifestsIn(dir) // the file may be readable although its directory is not
	for _, manifestPath := range found {
		m, err := loadManifest(manifestPath)
		partial := slices.Contains(slices.Concat(m.current, m.history), name) && slices.ContainsFunc(m.current, hasOtherData)
		mayBeListed := err != nil && strings.HasPrefix(name, strings.TrimSuffix(filepath.Base(manifestPath), ManifestSuffix)+".")
		if partial || mayBeListed {
			isAOF, err := hasCommands(path)
			return &PartError{Path: path, Manifest: manifestPath, IsRDB: err == nil && !isAOF}
		}
	}
	return nil
}

// hasCommands tells an append-only file from an RDB file. If it has an RDB preamble, its name or its end decides.
func hasCommands(path string) (bool, error) {
	const rdbEndBytes, rdbEnd = 9, 0xff // an opcode, and the checksum
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	var first [1]byte
	var end [rdbEndBytes]byte
	_, _ = f.ReadAt(first[:], 0) // a short or unreadable file fails later
	_, _ = f.ReadAt(end[:], info.Size()-rdbEndBytes)
	endsInCommand := end[0] != rdbEnd && bytes.HasSuffix(end[:], []byte("\r\n"))
	if rdbfile.HasMagic(f) || info.Size() == 0 {
		return strings.HasSuffix(path, ".aof") || endsInCommand, nil
	}
	return first[0] == '*' || first[0] == '#', nil
}

// ReadManifest returns the paths of the files that a manifest lists, in the order of loading.
func ReadManifest(path string) (paths []string, err error) {
	m, err := loadManifest(path)
	for _, name := range m.current {
		paths = append(paths, filepath.Join(filepath.Dir(path), name))
	}
	return paths, err
}

func loadManifest(path string) (manifest, error) {
	f, _, err := openRegular(path)
	if err != nil {
		return manifest{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxManifestBytes+1))
	if err != nil {
		return manifest{}, err
	}
	m, err := parseManifest(string(text))
	if err != nil {
		return manifest{}, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// openRegular refuses a named pipe, whose opening would block.
func openRegular(path string) (f *os.File, size int64, err error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("%s is not a regular file", path)
	}
	if f, err = os.Open(path); err != nil {
		return nil, 0, err
	}
	if size, err = f.Seek(0, io.SeekEnd); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

// parseManifest reads lines such as "file appendonly.aof.1.base.rdb seq 1 type b".
func parseManifest(text string) (m manifest, _ error) {
	if len(text) > maxManifestBytes {
		return m, fmt.Errorf("the manifest exceeds %d bytes", maxManifestBytes)
	}
	number, hasBase, lastSeq := 0, false, uint64(0)
	for line := range strings.Lines(text) {
		if number++; line[0] == '#' {
			continue
		}
		name, kind, seq, err := parseManifestLine(line)
		switch {
		case err != nil:
		case kind == "h":
			m.history = append(m.history, name)
		case len(m.current) == maxFiles:
			err = fmt.Errorf("more than %d files", maxFiles)
		case slices.Contains(m.current, name):
			err = errors.New("the file is listed twice")
		case kind == "b" && !hasBase:
			m.current, hasBase = slices.Insert(m.current, 0, name), true
		case kind == "i" && seq > lastSeq:
			m.current, lastSeq = append(m.current, name), seq
		default:
			err = errors.New("an unknown type, a second base, or an increment out of order")
		}
		if err != nil {
			return manifest{}, fmt.Errorf("invalid manifest: line %d: %w", number, err)
		}
	}
	if len(m.current) == 0 {
		return manifest{}, errors.New("invalid manifest: it lists no file")
	}
	return m, nil
}

// parseManifestLine ignores unknown fields, as Redis does.
func parseManifestLine(line string) (name, kind string, seq uint64, err error) {
	if !strings.HasSuffix(line, "\n") {
		return "", "", 0, errors.New("it is truncated")
	}
	for line = strings.TrimSpace(line); line != "" && err == nil; line = strings.TrimSpace(line) {
		var field, value string
		field, line, _ = strings.Cut(line, " ")
		if quoted, notQuoted := strconv.QuotedPrefix(line); notQuoted == nil && line[0] == '"' {
			value, err = strconv.Unquote(quoted)
			line = line[len(quoted):]
		} else {
			value, line, _ = strings.Cut(line, " ")
		}
		switch strings.ToLower(field) {
		case "file":
			name = value
		case "type":
			kind = value
		case "seq":
			seq, _ = strconv.ParseUint(value, 10, 63) // 0 is refused below
		}
	}
	switch {
	case err != nil || seq == 0 || kind == "":
		return "", "", 0, errors.New("it needs a file, a seq and a type")
	case !filepath.IsLocal(name) || strings.Contains(name, "/"):
		return "", "", 0, fmt.Errorf("%.200q is not the name of a file in its directory", name)
	}
	return name, kind, seq, nil
}
