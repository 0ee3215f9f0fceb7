package handback

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/aof"
)

// Release 0.4.0 has not recorded where its keys came from. But a node deletes no file of Redis, so these still tell.

// asideSuffix matches what a save and takeover.SetAside append to the name of a file that they displace.
var asideSuffix = regexp.MustCompile(`\.(kept|superseded)-[^.]*$`)

func formerName(path string) string { return asideSuffix.ReplaceAllString(filepath.Base(path), "") }

// list returns the paths in a directory, without hidden ones. An unreadable directory has none.
func list(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if !strings.HasPrefix(e.Name(), ".") && !takeover.IsStopper(path) {
			paths = append(paths, path)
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
		switch standing := j.record.Standing(files, which); {
		case standing == takeover.Saved:
			saved = preferDefaults(saved, names)
		case standing == takeover.Loaded, standing == takeover.Older:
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

// inferOrigin describes the newest file that Redis has written under one of the names, and returns its path. It prefers
// a file that names its server to append-only files without an RDB base.
func (j *job) inferOrigin(n takeover.Names) (best takeover.Origin, model string) {
	var bestTime time.Time
	for _, path := range list(j.Dir) {
		name, which := formerName(path), takeover.AOF
		switch name {
		case n.AppendDirname:
			files, _ := aof.ReadManifest(manifestIn(path))
			if len(files) == 0 {
				continue
			}
			path = files[0]
		case n.AppendFilename:
		case n.DBFilename:
			which = takeover.RDB
		default:
			continue
		}
		o := takeover.OriginOf(takeover.Files{RDB: path, AOF: path}, which, n, takeover.Origin{})
		info, err := os.Stat(path)
		if isRedis := o.Server != "" || o.AppendOnly; err != nil || !isRedis {
			continue
		}
		o.Manifest = name == n.AppendDirname
		saysMore, saysLess := o.Server != "" && best.Server == "", o.Server == "" && best.Server != ""
		if saysMore || !saysLess && info.ModTime().After(bestTime) {
			best, model, bestTime = o, path, info.ModTime()
		}
	}
	return best, model
}
