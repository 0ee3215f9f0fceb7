package handback

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/test/disknode"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

const (
	library = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
	write   = "*3\r\n$3\r\nSET\r\n$1\r\nr\r\n$1\r\n1\r\n"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stoppedNode returns the directory of a node that has run the commands, whose words are separated by "|".
func stoppedNode(t *testing.T, appendOnly string, commands ...string) string {
	t.Helper()
	testenv.CheckOnly(t, "it starts a node, and replays its journal many times")
	dir := testenv.FastDir(t)
	node := disknode.Start(t, dir, appendOnly)
	node.Do(commands...)
	refuses(t, Options{Dir: dir}, "stop the node first")
	node.Stop()
	return dir
}

func copyOf(t *testing.T, dir string) string {
	to := testenv.FastDir(t)
	must(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

func put(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must(t, err)
	_, err = f.WriteString(content)
	must(t, errors.Join(err, f.Close()))
}

// redisFile returns an RDB file without keys.
func redisFile(version uint16, field, release string) string {
	var b bytes.Buffer
	w := backup.NewRDBWriter(&b, version)
	w.Aux(field, release)
	_, _ = w.Finish()
	return b.String()
}

// contentsOf returns all files below dir, by their relative paths.
func contentsOf(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			var content []byte
			content, err = os.ReadFile(filepath.Join(dir, name))
			files[name] = string(content)
		}
		return err
	}))
	return files
}

func handBack(t *testing.T, o Options) (Result, error) {
	o.Warn = func(error) {}
	return Run(t.Context(), o)
}

func refuses(t *testing.T, o Options, want string) Result {
	t.Helper()
	r, err := handBack(t, o)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want an error with %q", err, want)
	}
	return r
}

func refusesUnchanged(t *testing.T, o Options, want string) Result {
	t.Helper()
	before := contentsOf(t, o.Dir)
	r := refuses(t, o, want)
	if !maps.Equal(before, contentsOf(t, o.Dir)) {
		t.Error("a refused run has changed the directory")
	}
	return r
}

// handsBack checks that both kinds of files have the keys, where "lib" is a library, and are new to the node.
func handsBack(t *testing.T, o Options, keys ...string) Result {
	t.Helper()
	r, err := handBack(t, o)
	must(t, err)
	files := takeover.Find(o.Dir, r.Names)
	listed, err := files.AppendOnlyFiles()
	must(t, err)
	for _, path := range []string{files.RDB, listed[0]} {
		var got []string
		_, err := eachEntry(t.Context(), path, 0, func(e *rdbfile.Entry) error {
			if e.Kind == rdbfile.Function {
				got = append(got, "lib")
			} else if e.Kind != rdbfile.Aux {
				got = append(got, string(e.Key))
			}
			return nil
		})
		if slices.Sort(got); err != nil || !slices.Equal(got, keys) {
			t.Errorf("%s has %q, want %q: %v", path, got, keys, err)
		}
		content, _ := os.ReadFile(path)
		if header := redisFile(uint16(r.RDBVersion), "", "")[:len("REDIS0010")]; !bytes.HasPrefix(content, []byte(header)) {
			t.Errorf("%s starts with %.9q, want %s", path, content, header)
		}
	}
	record, err := takeover.ReadRecord(o.Dir)
	if err != nil || record.Standing(files, takeover.RDB) != takeover.New || record.Standing(files, takeover.AOF) != takeover.New {
		t.Errorf("the node would not take the files for new: %v", err)
	}
	return r
}

// addOutdated adds append-only files that the node knows to be older than its keys.
func addOutdated(t *testing.T, dir string) {
	put(t, dir, "appendonlydir/appendonly.aof.manifest", "file appendonly.aof.1.incr.aof seq 1 type i\n")
	put(t, dir, "appendonlydir/appendonly.aof.1.incr.aof", write)
	seen := takeover.Record{}.Note(takeover.Find(dir, defaultNames), true)
	must(t, seen.Write(dir))
	refusesUnchanged(t, Options{Dir: dir}, "may have newer keys") // a start with them present is not enough
	seen.Older, seen.Ignored = seen.Ignored, nil
	must(t, seen.Write(dir))
}

// survivesCrashes stops a run after each of its steps. A second run must finish, and only the last save may be gone.
func survivesCrashes(t *testing.T, dir string, o Options, keys ...string) {
	errCrash, kept := errors.New("crash"), contentsOf(t, dir)
	if _, hasJournal := kept["journal/MANIFEST"]; hasJournal {
		delete(kept, "dump.rdb")
	}
	for steps, crashed := 0, true; crashed; steps++ {
		o.Dir = copyOf(t, dir)
		first, left := o, steps
		first.afterStep = func() error {
			if left--; left < 0 {
				return errCrash
			}
			return nil
		}
		_, err := handBack(t, first)
		crashed = errors.Is(err, errCrash)
		put(t, o.Dir, stagedRDB, "what a kill leaves")
		handsBack(t, o, keys...)
		after := slices.Collect(maps.Values(contentsOf(t, o.Dir)))
		for name, content := range kept {
			if !slices.Contains(after, content) {
				t.Errorf("%s is lost after a crash at step %d", name, steps)
			}
		}
	}
}

func TestFromJournal(t *testing.T) {
	node := stoppedNode(t, "yes", "SET|gone|1", "SAVE", "DEL|gone", "MSET|a|1|b|2")
	t.Run("crashes", func(t *testing.T) {
		dir := copyOf(t, node)
		addOutdated(t, dir)
		survivesCrashes(t, dir, Options{}, "a", "b")
		must(t, os.Remove(filepath.Join(dir, "appendonlydir/appendonly.aof.manifest"))) // as in a mount point
		survivesCrashes(t, dir, Options{}, "a", "b")
	})
	t.Run("Redis has run", func(t *testing.T) {
		for _, c := range [][2]string{
			{"redis-7", "appendonlydir/appendonly.aof.1.incr.aof"}, {"redis-7", "dump.rdb"}, {"redis-6", "appendonly.aof"},
		} {
			o := Options{Dir: copyOf(t, node), Server: c[0]}
			handsBack(t, o, "a", "b")
			before := contentsOf(t, o.Dir)
			if r := handsBack(t, o, "a", "b"); !r.Unchanged || r.Keys != 2 || !maps.Equal(before, contentsOf(t, o.Dir)) {
				t.Errorf("a second run: %+v", r)
			}
			put(t, o.Dir, c[1], write)
			refusesUnchanged(t, o, "may have newer keys")
		}
	})
	t.Run("another server", func(t *testing.T) {
		dir := copyOf(t, node)
		handsBack(t, Options{Dir: dir}, "a", "b")
		if r := handsBack(t, Options{Dir: dir, Server: "redis-6.2"}, "a", "b"); filepath.Base(r.AppendOnly) != "appendonly.aof" {
			t.Errorf("%+v", r)
		}
		if r, err := handBack(t, Options{Dir: dir, Server: "redis-6.2", NoAppendOnly: true}); err != nil || r.AppendOnly != "" {
			t.Errorf("%+v, %v", r, err)
		}
	})
	t.Run("origin", func(t *testing.T) {
		names := takeover.Names{DBFilename: "my.rdb", AppendDirname: "log", AppendFilename: "my log.aof"}
		recorded, inferred := copyOf(t, node), copyOf(t, node)
		must(t, takeover.Record{Origin: takeover.Origin{Names: names, RDBVersion: 80}}.Write(recorded))
		put(t, inferred, "stray.rdb", redisFile(9, "redis-ver", "6.2.6"))
		put(t, inferred, "my.rdb.kept-20260101T000000Z", redisFile(80, "valkey-ver", "9.1.0"))
		put(t, inferred, "log.superseded-20260101T000000Z/my log.aof.manifest", "")
		plainAOF := copyOf(t, inferred) // append-only files without an RDB base name no server
		must(t, takeover.Record{Origin: takeover.Origin{Names: names, AppendOnly: true, Manifest: true}}.Write(plainAOF))
		for _, dir := range []string{recorded, inferred, plainAOF} {
			if r := handsBack(t, Options{Dir: dir}, "a", "b"); r.Names != names || r.RDBVersion != 80 {
				t.Errorf("%+v", r)
			}
		}
	})
	t.Run("links only on a full disk", func(t *testing.T) {
		for free, links := range map[int64]bool{1: true, 1 << 20: false} {
			r := handsBack(t, Options{Dir: copyOf(t, node), freeBytes: func(string) int64 { return free }}, "a", "b")
			if info, err := os.Stat(r.RDB); err != nil || (info.Sys().(*syscall.Stat_t).Nlink == 2) != links {
				t.Errorf("with %d bytes free: %+v, %v", free, info, err)
			}
		}
	})
	t.Run("owner", func(t *testing.T) {
		const redisUser, old = 999, "dump.rdb.kept-20260101T000000Z"
		dir := copyOf(t, node)
		put(t, dir, old, redisFile(10, "redis-ver", "7.0.15"))
		if os.Geteuid() != 0 || os.Chown(dir, redisUser, redisUser) != nil {
			testenv.SkipUnprivileged(t, "changing a file's owner")
		}
		r := handsBack(t, Options{Dir: dir}, "a", "b")
		for path, mode := range map[string]fs.FileMode{r.RDB: 0o600, r.AppendOnly: 0o600, filepath.Dir(r.AppendOnly): 0o700} {
			if info, err := os.Stat(path); err != nil || info.Sys().(*syscall.Stat_t).Uid != redisUser || info.Mode().Perm() != mode {
				t.Errorf("%s: %+v, %v", path, info, err)
			}
		}
	})
	t.Run("refusals", func(t *testing.T) {
		segments, _ := filepath.Glob(filepath.Join(node, "journal/*.segment"))
		for _, c := range [][3]string{
			{"peers.json", `{"id":"127.0.0.1:1"}`, "cachectl backup"},
			{"takeover.json", `{"unfinished":true}`, "has not finished loading"},
			{"journal/" + filepath.Base(segments[0]), "damage", "--skip-damaged"},
		} {
			dir := copyOf(t, node)
			must(t, os.WriteFile(filepath.Join(dir, c[0]), []byte(c[1]), 0o600))
			refusesUnchanged(t, Options{Dir: dir}, c[2])
		}
		refusesUnchanged(t, Options{Dir: t.TempDir()}, "no node has run")
		refusesUnchanged(t, Options{Dir: node, Names: takeover.Names{DBFilename: "../x"}}, "not the name of a file")
	})
}

func TestFromLastSave(t *testing.T) {
	dir := stoppedNode(t, "no", "SET|a|1", "FUNCTION|LOAD|"+library, "SAVE", "SET|unsaved|1")
	addOutdated(t, dir)
	survivesCrashes(t, dir, Options{}, "a", "lib")
	must(t, os.Remove(filepath.Join(dir, "dump.rdb")))
	refusesUnchanged(t, Options{Dir: dir}, "has saved no RDB file")
}

func TestUnsupported(t *testing.T) {
	dir := stoppedNode(t, "yes", "SET|a|1", "HSETEX|h|EX|100000|FIELDS|1|f|v", "JSON.SET|j|$|1", "FUNCTION|LOAD|"+library)
	r := refusesUnchanged(t, Options{Dir: dir, Server: "redis-6.2"}, ErrUnsupported.Error())
	var names []string
	for _, u := range r.Unsupported {
		names = append(names, u.Library+string(u.Key))
	}
	if slices.Sort(names); !slices.Equal(names, []string{"#!lua name=lib", "h", "j"}) {
		t.Errorf("named %q", names)
	}
	handsBack(t, Options{Dir: dir, Server: "redis-6.2", SkipUnsupported: true}, "a")
	handsBack(t, Options{Dir: dir, Server: "valkey-9", JSON: true}, "a", "h", "j", "lib")
}
