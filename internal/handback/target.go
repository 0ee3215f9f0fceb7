package handback

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/server/rdb"
)

// target describes the files to write.
type target struct {
	version uint16
	names   takeover.Names
	former  takeover.Names // the names without the flags
	model   string         // a file that the old server has written, or ""

	isValkey bool
}

// hasManifest reports whether the server has the append-only directory of Redis 7.
func (t target) hasManifest() bool { return t.version > rdbconv.OldestVersion }

// release is the first release of a server that writes an RDB version.
type release struct {
	server       string
	major, minor int
	version      uint16
	readers      string
}

// releases is in ascending order for each server.
var releases = []release{
	{"redis", 5, 0, rdbconv.OldestVersion, "Redis 5.0 and later, or Valkey"},
	{"redis", 7, 0, 10, "Redis 7.0 and later, or Valkey"},
	{"redis", 7, 2, 11, "Redis 7.2 and later, or Valkey"},
	{"redis", 7, 4, 12, "Redis 7.4 and later"},
	{"redis", 8, 6, 13, "Redis 8.6 and later"},
	{"redis", 8, 8, rdb.MaxVersion, "Redis 8.8 and later"},
	{"valkey", 7, 0, 11, ""},
	{"valkey", 9, 0, rdb.ValkeyVersion, "Valkey 9.0 and later"},
}

func serversOf(version uint16) string {
	return releases[slices.IndexFunc(releases, func(r release) bool { return r.version == version })].readers
}

var serverPattern = regexp.MustCompile(`^(redis|valkey)[ :-]?(\d{1,3})(?:\.(\d{1,3}))?(?:[.-].*)?$`)

// ParseServer returns the RDB version to write for a server such as "redis-7.2", "valkey:9" or "redis 7.0.15".
func ParseServer(text string) (version uint16, _ error) {
	if m := serverPattern.FindStringSubmatch(strings.ToLower(text)); m != nil {
		major, _ := strconv.Atoi(m[2])
		minor, _ := strconv.Atoi(m[3]) // 0 if it is omitted
		for _, r := range slices.Backward(releases) {
			if r.server == m[1] && cmp.Or(cmp.Compare(major, r.major), cmp.Compare(minor, r.minor)) >= 0 {
				return r.version, nil
			}
		}
	}
	return 0, fmt.Errorf("%.50q is not a release of Redis 5.0 or later or of Valkey, such as redis-7.2 or valkey-9", text)
}

// chooseTarget prefers the flags to the record, that to the files in the directory, and those to Redis 7.0's defaults.
func (j *job) chooseTarget() (t target, err error) {
	origin := j.record.Origin
	t.former = orNames(origin.Names, j.inferNames(), defaultNames)
	t.names = orNames(j.Options.Names, t.former)
	for _, name := range []string{t.names.DBFilename, t.names.AppendDirname, t.names.AppendFilename} {
		if name != filepath.Base(name) || !filepath.IsLocal(name) || name == "." {
			return t, fmt.Errorf("%.200q is not the name of a file in the directory", name)
		}
	}
	inferred, model := j.inferOrigin(t.former)
	if t.model = model; origin == (takeover.Origin{}) {
		origin = inferred
	}
	origin.RDBVersion = cmp.Or(origin.RDBVersion, inferred.RDBVersion)
	if j.Options.Server != "" {
		t.version, err = ParseServer(j.Options.Server)
	} else {
		t.version, err = versionFor(origin)
	}
	t.isValkey = t.version == rdb.ValkeyVersion || strings.HasPrefix(strings.ToLower(cmp.Or(j.Options.Server, origin.Server)), "valkey")
	return t, err
}

var defaultNames = takeover.Names{DBFilename: "dump.rdb", AppendDirname: "appendonlydir", AppendFilename: "appendonly.aof"}

// orNames returns the first of each name that is not empty.
func orNames(choices ...takeover.Names) (n takeover.Names) {
	for _, c := range choices {
		n.DBFilename = cmp.Or(n.DBFilename, c.DBFilename)
		n.AppendDirname = cmp.Or(n.AppendDirname, c.AppendDirname)
		n.AppendFilename = cmp.Or(n.AppendFilename, c.AppendFilename)
	}
	return n
}

// versionFor returns the RDB version to write for the server that has written a set of files.
func versionFor(o takeover.Origin) (uint16, error) {
	version := o.RDBVersion
	if version == 0 {
		named, _ := ParseServer(o.Server)
		version = int(named)
	}
	switch {
	case version >= rdb.ValkeyVersion:
		return rdb.ValkeyVersion, nil
	case o.Manifest: // Redis 7 adopts the file of Redis 6 as a base
		version = max(version, rdb.Version)
	case version == 0 && o.AppendOnly:
		version = rdbconv.OldestVersion
	case version == 0:
		version = rdb.Version
	case version < rdbconv.OldestVersion:
		return 0, fmt.Errorf("the files that the node has loaded have RDB version %d, of a Redis before 5.0: name a later server with --for", version)
	}
	return uint16(min(version, rdb.MaxVersion)), nil
}
