package handback

import (
	"bufio"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/aof"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// Release 0.4.0 has not recorded where its keys came from. But a node deletes no file of Redis, so these still tell.

// asideSuffix matches what a save and takeover.SetAside append to the name of a file that they displace.
var asideSuffix = regexp.MustCompile(`\.(kept|superseded)-[^.]*$`)

func formerName(path string) string { return asideSuffix.ReplaceAllString(filepath.Base(path), "") }

// list returns the paths in a directory, without hidden ones. An unreadable directory has none.
func list(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// manifestIn returns the path of a manifest in dir, also of one that was set aside, or "".
func manifestIn(dir string) string {
	for _, path := range list(dir) {
		if name := formerName(path); strings.HasSuffix(name, aof.ManifestSuffix) && !strings.HasPrefix(name, "temp-") {
			return path
		}
	}
	return ""
}

// inferNames returns the names of the files that the node has saved, loaded or displaced. It ignores other files, such
// as an operator's copies.
func (j *job) inferNames() takeover.Names {
	var saved, loaded, displaced takeover.Names
	for _, path := range list(j.Dir) {
		name, manifest := formerName(path), manifestIn(path)
		files, which, names := takeover.Files{RDB: path}, takeover.RDB, takeover.Names{DBFilename: name}
		switch {
		case manifest != "":
			files, which = takeover.Files{AOF: manifest}, takeover.AOF
			names = takeover.Names{AppendDirname: name, AppendFilename: strings.TrimSuffix(formerName(manifest), aof.ManifestSuffix)}
		case !isRegular(path):
			continue
		case strings.HasSuffix(name, ".aof"):
			files, which, names = takeover.Files{AOF: path}, takeover.AOF, takeover.Names{AppendFilename: name}
		}
		switch standing := j.record.Standing(j.Dir, files, which); {
		case standing == takeover.Saved:
			saved = preferDefaults(saved, names)
		case standing == takeover.Loaded:
			loaded = preferDefaults(loaded, names)
		case name != filepath.Base(path):
			displaced = preferDefaults(displaced, names)
		}
	}
	return orNames(displaced, saved, loaded)
}

// preferDefaults adds names, so that a copy of dump.rdb does not prevail over the file itself.
func preferDefaults(have, more takeover.Names) takeover.Names {
	if more.DBFilename == defaultNames.DBFilename || more.AppendDirname == defaultNames.AppendDirname {
		return orNames(more, have)
	}
	return orNames(have, more)
}

// inferOrigin describes the newest file that Redis has written under one of the names, and returns its path.
func (j *job) inferOrigin(n takeover.Names) (newest takeover.Origin, model string) {
	var newestTime time.Time
	for _, path := range list(j.Dir) {
		var o takeover.Origin
		switch formerName(path) {
		case n.AppendDirname:
			files, _ := aof.ReadManifest(manifestIn(path))
			if len(files) == 0 {
				continue
			}
			path, o.AppendOnly, o.Manifest = files[0], true, true
		case n.AppendFilename:
			o.AppendOnly = true
		case n.DBFilename:
		default:
			continue
		}
		h := readHeader(path)
		o.RDBVersion, o.Server = h.version, h.server
		isRedis := h.server != "" || o.AppendOnly && h.stamp == "" // ringcache's files name no server
		if info, err := os.Stat(path); err == nil && isRedis && info.ModTime().After(newestTime) {
			newest, model, newestTime = o, path, info.ModTime()
		}
	}
	return newest, model
}

// header is what the start of an RDB file says. It is zero for any other file.
type header struct {
	version       int
	server, stamp string
}

func readHeader(path string) (h header) {
	if !isRegular(path) { // opening a named pipe would block
		return h
	}
	f, err := os.Open(path)
	if err != nil {
		return h
	}
	defer f.Close()
	plain, err := rdbfile.Decompress(bufio.NewReader(f))
	if err != nil {
		return h
	}
	r := rdbfile.NewReader(bufio.NewReader(plain))
	r.MaxPayload = 0 // keeps no value
	for e, err := r.Next(); err == nil && e.Kind == rdbfile.Aux; e, err = r.Next() {
		switch name := string(e.Key); name {
		case "redis-ver", "valkey-ver":
			h.server = strings.TrimSuffix(name, "-ver") + " " + string(e.Value)
		case stampField:
			h.stamp = string(e.Value)
		}
	}
	h.version = r.Version()
	return h
}
