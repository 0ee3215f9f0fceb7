package boot

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/transfer/aof"
)

// redisFiles holds the paths of the files that Redis would load from a directory. "" means that there is none.
type redisFiles struct {
	rdb string
	aof string // a manifest, or the single file of Redis 6
}

func findRedisFiles(cfg *config.Config, dir string) (f redisFiles) {
	existing := func(elems ...string) string {
		path := filepath.Join(dir, filepath.Join(elems...))
		if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() {
			return ""
		}
		return path // if it is unreadable, the loading says so
	}
	f.rdb = existing(cfg.DBFilename)
	if f.aof = existing(cfg.AppendDirname, cfg.AppendFilename+aof.ManifestSuffix); f.aof == "" {
		f.aof = existing(cfg.AppendFilename)
	}
	return f
}

// choose returns the file to load, or "". It follows Redis, but does not start empty if the only file is of the other
// kind. An explicit appendonly no says that append-only files are out of date.
func (f redisFiles) choose(cfg *config.Config) string {
	noRDBInstead := f.rdb == "" && !cfg.DeclinedAOF
	if f.aof != "" && (cfg.ChoseAOF || noRDBInstead) {
		return f.aof
	}
	return f.rdb
}

// appendOnlyFiles returns the files that f.aof stands for.
func (f redisFiles) appendOnlyFiles() ([]string, error) {
	if filepath.Ext(f.aof) == aof.ManifestSuffix {
		return aof.ReadManifest(f.aof)
	}
	return []string{f.aof}, nil
}

// fingerprint identifies the contents of f.rdb or f.aof, also after a copy, without reading much. An RDB file has its
// time at the start and its checksum at the end, and an append-only file grows.
func (f redisFiles) fingerprint(path string) string {
	const sampleBytes = 4096
	paths, sum := []string{path}, sha256.New()
	if path == f.aof {
		listed, _ := f.appendOnlyFiles() // a damaged manifest still has a fingerprint
		paths = append(paths, listed...)
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		if file, err := os.Open(path); err == nil {
			fmt.Fprintln(sum, info.Size())
			_, _ = io.Copy(sum, io.NewSectionReader(file, 0, sampleBytes))
			_, _ = io.Copy(sum, io.NewSectionReader(file, max(0, info.Size()-sampleBytes), sampleBytes))
			_ = file.Close()
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}

const (
	takeoverFile     = "takeover.json"
	maxTakeoverBytes = 4096
)

// takeoverRecord is the content of takeoverFile, in the data directory.
type takeoverRecord struct {
	// Unfinished means that the node's keys, if any, are a part of Redis's. The next start loads the files again.
	Unfinished bool `json:"unfinished,omitempty"`
	// Loaded has the fingerprints of the files that were loaded, or were older than those.
	Loaded []string `json:"loaded,omitempty"`
}

func readTakeoverRecord(dir string) (r takeoverRecord, _ error) {
	f, err := os.Open(filepath.Join(dir, takeoverFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	defer f.Close()
	if err := json.NewDecoder(io.LimitReader(f, maxTakeoverBytes)).Decode(&r); err != nil {
		return r, fmt.Errorf("%s is damaged: %w; delete it if this node has finished loading Redis's files", f.Name(), err)
	}
	return r, nil
}

// write replaces the record atomically and durably.
func (r takeoverRecord) write(dir string) error {
	path := filepath.Join(dir, takeoverFile)
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(r), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	parent, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}
