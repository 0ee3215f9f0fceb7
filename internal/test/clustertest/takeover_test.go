package clustertest

import (
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const notLoading = "not loading a file of Redis"

func putFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// redisFilesIn returns the contents of Redis's files by path.
func redisFilesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && (strings.Contains(path, ".rdb") || strings.Contains(path, ".aof")) {
			content, err := os.ReadFile(path)
			files[path] = string(content)
			return err
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

func awaitKeys(t *testing.T, n *Node) (keys int64) {
	t.Helper()
	c := n.Client()
	Eventually(t, readyTimeout, "the node serves", func() bool {
		var err error
		keys, err = c.DBSize(t.Context()).Result()
		return err == nil
	})
	return keys
}

// Debian's file has no save line and says appendonly no, so Redis keeps its keys only by its default rules.
func TestTakeoverWithDebianConfig(t *testing.T) {
	parallel(t)
	original, err := os.ReadFile("/etc/redis/redis.conf")
	if os.IsPermission(err) {
		testenv.SkipUnprivileged(t, "reading /etc/redis/redis.conf")
	} else if err != nil {
		testenv.Missing(t, "/etc/redis/redis.conf")
	}
	for name, extra := range map[string][]string{"rdb": nil, "aof": {"--appendonly", "yes"}} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			n, scratch, text := NewNode(t), t.TempDir(), string(original)
			for setting, value := range map[string]string{
				"port": strconv.Itoa(n.Port), "dir": n.Dir, "pidfile": filepath.Join(scratch, "pid"), "logfile": filepath.Join(scratch, "log"),
			} {
				text = regexp.MustCompile("(?m)^"+setting+" .*$").ReplaceAllLiteralString(text, setting+" "+value)
			}
			conf := filepath.Join(scratch, "redis.conf")
			putFile(t, conf, text)
			if err := os.MkdirAll(n.Dir, 0o700); err != nil {
				t.Fatal(err)
			}
			addr := testenv.Redis7.Start(t, append([]string{"--dir", n.Dir, "--appendfsync", "always"}, extra...)...)
			source := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: -1})
			defer source.Close()
			dataset.Fill(t, testenv.Redis7, addr, 2)
			mustDo(t, source, "save")
			var loadTimes []string // properties that a replay sets to its own time
			if extra != nil {
				mustDo(t, source, "set", "only in the append-only file", "1")
				mustDo(t, source, "config", "set", "appendonly", "no")
				// The files lack some state of streams, so compare with a Redis that has loaded them.
				twin := t.TempDir()
				if err := os.CopyFS(twin, os.DirFS(n.Dir)); err != nil {
					t.Fatal(err)
				}
				addr = testenv.Redis7.Start(t, "--dir", twin, "--appendonly", "yes")
				reloaded := redis.NewClient(&redis.Options{Addr: addr})
				defer reloaded.Close()
				Eventually(t, readyTimeout, "Redis has loaded", func() bool { return reloaded.Ping(t.Context()).Err() == nil })
				loadTimes = []string{"seen-time", "active-time"}
			}
			contents := func() []string {
				files := redisFilesIn(t, n.Dir)
				maps.DeleteFunc(files, func(path, _ string) bool { return takeover.IsStopper(path) })
				return slices.Sorted(maps.Values(files))
			}
			before := contents()

			n.SetArgs(append([]string{"--config", conf}, extra...)...)
			for i, end := range []func(){n.Kill, n.Stop, n.Kill} {
				n.Start()
				awaitKeys(t, n)
				dataset.Equal(t, addr, n.Addr(), loadTimes...)
				if i == 0 && !slices.Equal(before, contents()) {
					t.Error("the takeover has changed Redis's files")
				}
				if _, err := os.Stat(filepath.Join(n.Dir, "appendonlydir")); err == nil {
					t.Error("the append-only files still look current")
				}
				if i == 1 {
					mustDo(t, n.Client(), "save") // its file gets no warning either
				}
				end()
			}
			log, _ := os.ReadFile(filepath.Join(scratch, "log"))
			if strings.Count(string(log), "loaded Redis's keys") != 1 || strings.Contains(string(log), notLoading) {
				t.Errorf("the files were not loaded exactly once, and in silence afterwards:\n%s", log)
			}
		})
	}
}

// rdbStrings returns the start of an RDB file with keys of 60 bytes each. rdbFileEnd completes it.
func rdbStrings(prefix string, keys int) string {
	var b strings.Builder
	b.WriteString("REDIS0009")
	for i := range keys {
		fmt.Fprintf(&b, "\x00\x09%s%08d\x30%048d", prefix, i, i)
	}
	return b.String()
}

const rdbFileEnd = "\xff\x00\x00\x00\x00\x00\x00\x00\x00"

// A named pipe in the place of dump.rdb holds the node in the middle of the loading.
func TestTakeoverIsNeverServedHalf(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--appendonly", "yes", "--appendfsync", "always")
	n.HTTPPort = testenv.FreePort(t)
	path := filepath.Join(n.Dir, "dump.rdb")
	putFile(t, path, "")
	feed := func(content string) *os.File {
		_ = os.Remove(path)
		if err := syscall.Mkfifo(path, 0o600); err != nil {
			t.Fatal(err)
		}
		pipe, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { pipe.Close() })
		n.Start()
		if _, err := pipe.WriteString(content); err != nil { // exceeds the pipe's buffer
			t.Fatal(err)
		}
		return pipe
	}
	c := n.Client(func(o *redis.Options) { o.MaxRetries = -1 })
	feed(rdbStrings("a", 5000))
	Eventually(t, readyTimeout, "some keys are loaded", func() bool { return strings.Contains(c.Info(t.Context(), "keyspace").Val(), "db0:") })
	n.Kill()
	feed(rdbStrings("a", 5000))
	_ = c.Shutdown(t.Context()) // it has no reply
	n.awaitStop()

	pipe := feed(rdbStrings("b", 3000))
	for _, command := range [][]any{{"ping"}, {"get", "b00000000"}, {"set", "k", "v"}, {"save"}} {
		if err := c.Do(t.Context(), command...).Err(); !redis.HasErrorPrefix(err, "LOADING") {
			t.Errorf("%v: %v", command, err)
		}
	}
	if info := c.Info(t.Context(), "persistence").Val(); !strings.Contains(info, "\nloading:1") {
		t.Errorf("INFO:\n%s", info)
	}
	reply, err := http.Get(n.URL("/readyz?scope=node"))
	if err != nil {
		t.Fatal(err)
	}
	if reply.Body.Close(); reply.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("/readyz: %s", reply.Status)
	}
	other := NewNode(t, "--join", n.Addr())
	putFile(t, filepath.Join(other.Dir, "dump.rdb"), rdbStrings("c", 1)+rdbFileEnd)
	other.Start()
	other.waitLog("admits other nodes afterwards")
	if _, err := pipe.WriteString(rdbFileEnd); err != nil {
		t.Fatal(err)
	}
	pipe.Close()
	if keys := awaitKeys(t, other); keys != 3000 {
		t.Errorf("%d keys", keys)
	}
	mustDo(t, c, "set", "k", "v") // on a connection that has seen LOADING
	other.waitLog("cachectl import --merge '" + filepath.Join(other.Dir, "dump.rdb"))
	out, _ := testenv.Command(Tool(t, "cachectl"), "-a", n.Addr(), "doctor").CombinedOutput() // it may find more
	if !strings.Contains(string(out), filepath.Join(other.Dir, "dump.rdb")) {
		t.Errorf("the doctor does not name the file:\n%s", out)
	}
}

// valkeyCompressed puts a short file into Valkey's envelope, as a Zstandard frame with one raw block.
func valkeyCompressed(file string) string {
	return "VCS\x01\x02\x00\x01\x28\xb5\x2f\xfd\x20" + string([]byte{byte(len(file)), byte(len(file)<<3 | 1), byte(len(file) >> 5), 0}) + file
}

func allRedisFiles(t *testing.T, n *Node) string {
	t.Helper()
	return strings.Join(slices.Collect(maps.Values(redisFilesIn(t, n.Dir))), "")
}

func TestRDBFileAfterTakeover(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--save", "3600 1", "--appendfsync", "always")
	path := filepath.Join(n.Dir, "dump.rdb")
	putFile(t, path, valkeyCompressed(rdbStrings("a", 1)+rdbFileEnd))
	start := func(wantKeys int64, wantWarnings int) {
		t.Helper()
		n.Start()
		if keys, warnings := awaitKeys(t, n), strings.Count(n.Log(), notLoading); keys != wantKeys || warnings > wantWarnings {
			t.Fatalf("%d keys, and %d warnings", keys, warnings)
		}
	}
	start(1, 0)
	mustDo(t, n.Client(), "set", "before the kill", "v")
	n.Kill()
	start(2, 0)
	n.Stop()
	backup := redisFilesIn(t, n.Dir)[path]
	if !strings.Contains(backup, "before the kill") {
		t.Fatal("a graceful shutdown has left Redis's file in place, although it lacks a write")
	}

	start(2, 0)
	mustDo(t, n.Client(), "rename", "before the kill", "renamed after the backup")
	mustDo(t, n.Client(), "function", "load", "#!lua name=later\nredis.register_function('f', function() end)")
	n.Stop()
	putFile(t, path, backup[:len(backup)-1])
	n.Start()
	n.waitLog("to go on with the keys of the journal, move that file away")
	n.wait()

	putFile(t, path, backup) // which restores a Redis
	start(2, 0)
	status, _ := testenv.Command(Tool(t, "cachectl"), "-a", n.Addr(), "status").CombinedOutput()
	if strings.Contains(n.Log(), "lost their data") || strings.Contains(string(status), "lost") {
		t.Errorf("the restore counts as a loss:\n%s", status)
	}
	c, exported := n.Client(), filepath.Join(t.TempDir(), "aside.rdb")
	mustDo(t, c, "rename", "before the kill", "restored")
	if libraries := c.FunctionList(t.Context(), redis.FunctionListQuery{}).Val(); len(libraries) > 0 {
		t.Errorf("the backup has no functions, but the node has %v", libraries)
	}
	journals, _ := filepath.Glob(filepath.Join(n.Dir, "journal", "aside-*-displaced"))
	functions, _ := filepath.Glob(filepath.Join(n.Dir, "functions.superseded-*"))
	if len(journals) != 1 || len(functions) != 1 {
		t.Fatalf("%q and %q were set aside", journals, functions)
	}
	out, err := testenv.Command(Tool(t, "cachectl"), "export", exported, journals[0]).CombinedOutput()
	if keys, _ := os.ReadFile(exported); !strings.Contains(string(keys), "renamed after the backup") {
		t.Errorf("the displaced journal lacks a key: %v: %s", err, out)
	}
	dump, _ := os.ReadFile(functions[0])
	mustDo(t, c, "function", "restore", dump)
}

// An older version has only warned of such a file, so the journal may be the newer one.
func TestUpgradeBesideAFileKeepsTheJournal(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--save", "3600 1")
	n.Start()
	awaitKeys(t, n)
	mustDo(t, n.Client(), "set", "k", "v")
	n.Stop()
	putFile(t, filepath.Join(n.Dir, "dump.rdb"), rdbStrings("a", 5)+rdbFileEnd)
	dropNodeField(t, n, "watches_files")
	for range 2 {
		n.Start()
		keys := awaitKeys(t, n)
		out, err := testenv.Command(Tool(t, "cachectl"), "-a", n.Addr(), "doctor").CombinedOutput()
		if keys != 1 || err == nil || !strings.Contains(string(out), "were not loaded") {
			t.Errorf("%d keys, and the doctor says %v:\n%s", keys, err, out)
		}
		n.Stop()
	}
}

// Backup jobs save under another name, which takes the receipt of dump.rdb.
func TestOwnFileNeverDisplacesTheJournal(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--save", "3600 1")
	n.Start()
	awaitKeys(t, n)
	for _, command := range [][]any{{"save"}, {"config", "set", "dbfilename", "other.rdb"}, {"save"}, {"set", "k", "v"}} {
		mustDo(t, n.Client(), command...)
	}
	for range 2 {
		n.Kill()
		n.Start()
		if keys := awaitKeys(t, n); keys != 1 {
			t.Fatalf("%d keys", keys)
		}
	}
}

// A schedule may write its backups to the name dump.rdb.
func TestFileThatWritesHaveFollowedIsNotNew(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--save", "3600 1")
	n.Start()
	awaitKeys(t, n)
	putFile(t, filepath.Join(n.Dir, "dump.rdb"), rdbStrings("a", 5)+rdbFileEnd)
	mustDo(t, n.Client(), "set", "k", "v")
	Eventually(t, readyTimeout, "the node has recorded the file", func() bool {
		record, _ := takeover.ReadRecord(n.Dir)
		return len(record.Ignored) > 0
	})
	n.Kill()
	n.Start()
	if keys := awaitKeys(t, n); keys != 1 || !strings.Contains(n.Log(), notLoading) {
		t.Errorf("%d keys, or no warning", keys)
	}
}

// An operator finds out that appendonly yes ignores the copied backup, and tries again.
func TestRestoreAtTheSecondAttempt(t *testing.T) {
	parallel(t)
	n := NewNode(t)
	path, backup := filepath.Join(n.Dir, "dump.rdb"), rdbStrings("a", 5)+rdbFileEnd
	for range 2 {
		n.Start("--appendonly", "yes")
		if keys := awaitKeys(t, n); keys != 0 {
			t.Fatalf("%d keys", keys)
		}
		n.Stop()
		putFile(t, path, backup)
	}
	n.Start("--appendonly", "no")
	if keys := awaitKeys(t, n); keys != 5 {
		t.Errorf("%d keys", keys)
	}
}

// dropNodeField does to node.json what a version without that field would.
func dropNodeField(t *testing.T, n *Node, field string) {
	t.Helper()
	identity, err := os.ReadFile(filepath.Join(n.Dir, "node.json"))
	if err != nil || !strings.Contains(string(identity), strconv.Quote(field)) {
		t.Fatalf("%v: %s", err, identity)
	}
	putFile(t, filepath.Join(n.Dir, "node.json"), strings.Replace(string(identity), strconv.Quote(field), `"dropped"`, 1))
}

func TestTakeoverChecksFirst(t *testing.T) {
	parallel(t)
	const shards = "a 10.0.0.1:6379@1 myself,master - 0 0 1 connected 0-99\nb 10.0.0.2:6379@1 master - 0 0 2 connected 100-16383\n"
	n := NewNode(t)
	conf := filepath.Join(t.TempDir(), "redis.conf")
	putFile(t, conf, "cluster-enabled yes\ndaemonize yes\ndir "+n.Dir)
	putFile(t, filepath.Join(n.Dir, "dump.rdb"), rdbStrings("a", 7)+rdbFileEnd)
	putFile(t, filepath.Join(n.Dir, "nodes.conf"), shards)
	check := func(ok bool, args []string, wants ...string) {
		t.Helper()
		out, err := testenv.Command(Binary(t), append([]string{"check", conf}, args...)...).CombinedOutput()
		files, _ := os.ReadDir(n.Dir)
		if missing := slices.DeleteFunc(wants, func(w string) bool { return strings.Contains(string(out), w) }); (err == nil) != ok || len(missing)+len(files) != 2 {
			t.Errorf("%v with %d files, and %q is missing in:\n%s", err, len(files), missing, out)
		}
	}
	check(false, nil, "cachectl import redis://10.0.0.1:6379")
	check(true, []string{"--cluster-enabled", "no"}, "would load 7 keys", "its journal needs", "warning: daemonize", "default rules apply")
	n.Start("--cluster-enabled", "yes")
	n.waitLog("one of the 2 shards of a Redis Cluster")
	n.wait()
}

// Redis has default save rules. A directory that has run without a journal may have no space for one.
func TestConfigFileWithoutSave(t *testing.T) {
	parallel(t)
	conf := filepath.Join(t.TempDir(), "redis.conf")
	putFile(t, conf, "databases 16")
	for _, hasRun := range []bool{false, true} {
		n := NewNode(t)
		if hasRun {
			n.Start()
			awaitKeys(t, n)
			n.Stop()
		}
		n.SetArgs("--config", conf)
		n.Start()
		awaitKeys(t, n)
		mustDo(t, n.Client(), "set", "k", "v")
		n.Stop()
		n.Start()
		if keys := awaitKeys(t, n); (keys == 0) != hasRun || !strings.Contains(n.Log(), "no save line") {
			t.Errorf("has run before: %v; %d keys, or no warning", hasRun, keys)
		}
		n.Stop()
	}
}

// A version without takeovers ignores an unfinished one, and serves clients.
func TestTakeoverIsNotRepeatedAfterAnOlderVersion(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--appendonly", "yes")
	putFile(t, filepath.Join(n.Dir, "dump.rdb"), rdbStrings("a", 1)+rdbFileEnd)
	n.Start()
	awaitKeys(t, n)
	mustDo(t, n.Client(), "set", "newer", "v")
	n.Stop()
	putFile(t, filepath.Join(n.Dir, "takeover.json"), `{"unfinished":true}`)
	dropNodeField(t, n, "takeover")
	n.Start()
	if keys := awaitKeys(t, n); keys != 2 {
		t.Errorf("%d keys", keys)
	}
}

func TestTakeoverOfDamagedFiles(t *testing.T) {
	parallel(t)
	const keys = 40_000
	n := NewNode(t, "--dbfilename", "old.rdb", "--aof-load-truncated", "no", "--maxmemory", "2mb", "--maxmemory-policy", "noeviction")
	rdb, aof := filepath.Join(n.Dir, "old.rdb"), filepath.Join(n.Dir, "appendonly.aof")
	fails := func(want string) {
		t.Helper()
		before := redisFilesIn(t, n.Dir)
		n.Start()
		n.waitLog(want)
		if n.wait(); n.cmd.ProcessState.ExitCode() != 1 || !maps.Equal(before, redisFilesIn(t, n.Dir)) {
			t.Errorf("%v, or the files have changed", n.cmd.ProcessState)
		}
	}
	putFile(t, aof, "*2\r\n$3\r\nDEL")
	fails("appendonly.aof: offset 0: the file ends in an incomplete command")
	putFile(t, rdb, rdbStrings("a", 2000))
	fails("old.rdb: offset 120009: truncated RDB data")

	putFile(t, rdb, rdbStrings("b", keys)+rdbFileEnd)
	n.Start()
	if got := awaitKeys(t, n); got != keys {
		t.Errorf("%d keys", got)
	}
	n.waitLog("exceed maxmemory")
	n.waitLog(notLoading + ", because appendonly is not set to yes")
	if err := n.Client().Set(t.Context(), "k", "v", 0).Err(); !redis.HasErrorPrefix(err, "OOM") {
		t.Errorf("maxmemory does not apply afterwards: %v", err)
	}
	n.Kill()
	n.Start("--appendonly", "no") // the takeover has turned the journal on, although nothing asks for it
	if got := awaitKeys(t, n); got != keys || strings.Count(n.Log(), "loaded Redis's keys") != 1 {
		t.Errorf("%d keys after a restart, or they were loaded twice", got)
	}
}
