package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/servertest"
)

func (s realServer) runs(args string, want ...string) {
	s.t.Helper()
	expect(s.t, &node{addr: s.addr}, args, want...)
}

// holdsOnly checks that a directory has exactly one file, with this content.
func holdsOnly(t *testing.T, path, content string) {
	t.Helper()
	entries, _ := os.ReadDir(filepath.Dir(path))
	if got, err := os.ReadFile(path); err != nil || string(got) != content || len(entries) != 1 {
		t.Errorf("the file has %.40q, %v; its directory has %v", got, err, entries)
	}
}

func olderBackup(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(path, []byte("older"), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestBackupOfEmptiedCluster(t *testing.T) {
	target, path := startTarget(t), rdbPath(t, rdbString("a", "1"), rdbEnd)
	t.Setenv("RINGCACHE_STRICT", "yes")
	target.runs("backup "+path, "was not replaced", "exit 1")
	target.runs("-o json backup --strict=false "+path, `"displaced":"`+path+displacedSuffix, "because it has 1 key", "exit 0")
	t.Setenv("RINGCACHE_STRICT", "")
	target.runs("backup "+path, "exit 0")
}

func TestKeepVariable(t *testing.T) {
	for text, want := range map[string]int{"3": 3, "0": 0, "10001": 0, "x": 0} {
		t.Setenv(keepVariable, text)
		if n, err := new(backupCmd).generations(true); n != want || (err == nil) != (want > 0) {
			t.Errorf("%s: got %d, %v", text, n, err)
		}
		if n, err := new(backupCmd).generations(false); n != 0 || err != nil {
			t.Errorf("%s, for a pipe: got %d, %v", text, n, err)
		}
		if n, err := (&backupCmd{Keep: new(5)}).generations(true); n != 5 || err != nil {
			t.Errorf("%s, with --keep 5: got %d, %v", text, n, err)
		}
	}
}

func TestBackupRoundTrip(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it copies data between servers for seconds")
	for release, version := range map[testenv.Server]int{testenv.Redis7: 10, testenv.Redis8: 14} {
		t.Run(string(release), func(t *testing.T) {
			source := release.Start(t, "--repl-diskless-sync-delay", "0")
			keys := dataset.Fill(t, release, source, 3)
			if release == testenv.Redis7 { // these streams need version 14
				keys -= int(realServer{t, source}.do("EVAL", `local n = 0
					for db = 0, 15 do
						redis.call('SELECT', db)
						for _, key in ipairs(redis.call('KEYS', 'backlen-stream:*')) do n = n + redis.call('DEL', key) end
					end
					return n`, "0").Int)
			}
			cluster, path := realServer{t, servertest.StartCluster(t, 3).Addr()}, olderBackup(t)
			cluster.imports("redis://"+source, "exit 0")

			var r backupReport
			out := call(t, false, "-o", "json", "-a", cluster.addr, "backup", path)
			err := json.NewDecoder(strings.NewReader(out)).Decode(&r)
			if err != nil || !r.OK || r.Keys != int64(keys) || r.Functions != 2 || r.RDBVersion != version || r.WithTTL == 0 {
				t.Fatalf("want %d keys in version %d: %v\n%s", keys, version, err, out)
			}
			content, _ := os.ReadFile(path)
			holdsOnly(t, path, string(content))
			if info, _ := os.Stat(path); info.Mode().Perm() != 0o600 || info.Size() != r.Bytes {
				t.Errorf("mode %v and %d bytes:\n%s", info.Mode(), info.Size(), out)
			}
			dataset.Equal(t, source, release.Start(t, "--dir", filepath.Dir(path)))

			target := startTarget(t)
			target.runs("restore --verify "+path, "exit 0")
			dataset.Equal(t, source, target.addr)
		})
	}
}

// Redis 7 and 8.8 encode a listpack element of this length differently, and crash on each other's encoding.
func TestBackupOfAmbiguousListpackElements(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it takes a second or so")
	long := strings.Repeat("x", 16378)
	cluster, path := startTarget(t), olderBackup(t)
	cluster.do("CONFIG SET hash-max-listpack-value 20000 zset-max-listpack-value 20000 set-max-listpack-value 20000 list-max-listpack-size -5")
	var reads []string
	for _, c := range []struct {
		write, read string
		version     int
	}{
		{"RPUSH l 1 @ b", "LRANGE l 0 -1", 10},
		{"SADD s @", "SMEMBERS s", 10},
		{"HSET h a @ 1 2", "HMGET h a 1", 10},
		{"ZADD z 1 @ 2 3", "ZRANGE z 0 -1 WITHSCORES", 10},
		{"HSETEX ttl EX 9000 FIELDS 2 a @ 1 2", "HMGET ttl a 1", 12},
		{"XADD x 1 a @", "XRANGE x - +", 14},
	} {
		cluster.do(strings.ReplaceAll(c.write, "@", long))
		cluster.runs("backup "+path, "in RDB version "+strconv.Itoa(c.version), "exit 0")
		if reads = append(reads, c.read); c.version == 10 && c.write[0] != 'Z' {
			continue // the last file of each version has the earlier keys too
		}
		releases := []testenv.Server{testenv.Redis8}
		if c.version == 10 {
			releases = append(releases, testenv.Redis7)
		}
		for _, release := range releases {
			loaded := realServer{t, release.Start(t, "--dir", filepath.Dir(path))}
			for _, read := range reads {
				if !reflect.DeepEqual(loaded.do(read), cluster.do(read)) {
					t.Errorf("%s differs on %s, in version %d", read, release, c.version)
				}
			}
		}
	}
}

func TestBackupToStdoutAndRestore(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it copies data between servers for seconds")
	cluster := realServer{t, servertest.StartCluster(t, 2).Addr()}
	cluster.do("MSET a 1 b 2")
	cluster.do("SETRANGE long 40000000 x") // longer than a node's buffer
	var zipped, stderr bytes.Buffer
	w, _ := gzip.NewWriterLevel(&zipped, gzip.BestSpeed) // fails only for an invalid level
	code := run(t.Context(), []string{"-a", cluster.addr, "backup", "-", "--spool-dir", t.TempDir()}, w, &stderr, false)
	if code != exitDone || !strings.Contains(stderr.String(), "Backed up 3 keys") {
		t.Fatalf("exit %d: %s", code, &stderr)
	}
	path := filepath.Join(t.TempDir(), "dump.rdb.gz")
	if err := errors.Join(w.Close(), os.WriteFile(path, zipped.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	cluster.do("MSET a changed own 1")
	cluster.runs("restore "+path, "already has 4 keys", "exit 1")
	cluster.runs("restore --merge "+path, "exit 0")
	cluster.replies("MGET a own", "1", "1")
	cluster.runs("restore --replace "+path, "exit 0")
	cluster.replies("MGET a b own", "1", "2", "")
	if n := cluster.do("STRLEN long").Int; n != 40000001 {
		t.Errorf("the long value has %d bytes", n)
	}
	cluster.runs("restore redis://"+cluster.addr, "cachectl import", "exit 2")
	if out := call(t, true, "-a", cluster.addr, "backup", "-"); !strings.Contains(out, "is a terminal") {
		t.Error(out)
	}
}

func TestFailedBackupLeavesNothing(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	cluster, path := startTarget(t), olderBackup(t)
	cluster.runs("backup "+filepath.Dir(path), "is a directory", "exit 1")
	cluster.runs("backup "+filepath.Join(filepath.Dir(path), "missing", "f"), "cannot write", "exit 1")
	cluster.runs("backup --spool-dir "+path+" "+path, "create the spool", "exit 1")

	id := cluster.do("CLUSTER MYID").Str
	for i := range 4 {
		cluster.do("CLUSTER BACKUP-OPEN", "other"+strconv.Itoa(i), id, "1")
	}
	cluster.runs("-o json backup "+path, `"ok":false`, "4 backups are already running", "exit 1")
	cluster.do("CLUSTER BACKUP-CLOSE other0", id, "1")
	holdsOnly(t, path, "older")

	ctx, cancel := context.WithCancel(t.Context())
	err := writeAtomically(path, func(w io.Writer) error {
		_, _ = contextWriter{ctx, w}.Write([]byte("REDIS0010"))
		cancel()
		_, err := contextWriter{ctx, w}.Write([]byte("rest"))
		return err
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted write returned %v", err)
	}
	holdsOnly(t, path, "older")

	for range 2 { // the first one must free the last stream
		cluster.runs("backup "+path, "Backed up 0 keys", "exit 0")
	}
}

func TestInterruptedBackupLeavesNothing(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	cluster, path := startTarget(t), olderBackup(t)
	cluster.do("CONFIG SET busy-reply-threshold 10")
	c, err := client.Dial(t.Context(), cluster.addr, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	await := func(what string, holds func(info string) bool) {
		for deadline := time.Now().Add(time.Minute); !holds(cluster.do("INFO everything").Str); <-time.After(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("timed out waiting for", what)
			}
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	// No backup can lock the script's slot.
	running.Go(func() { _, _ = c.Do(t.Context(), "EVAL", "while true do end", "1", "k") })
	defer cluster.do("SCRIPT KILL")
	await("the script", func(string) bool {
		probe, err := client.Dial(t.Context(), cluster.addr, client.Options{})
		if err == nil {
			defer probe.Close()
			_, err = probe.Do(t.Context(), "GET", "k")
		}
		return strings.HasPrefix(errorReply(err), "BUSY")
	})

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var stderr bytes.Buffer
	code := make(chan int, 1)
	go func() { code <- run(ctx, []string{"-a", cluster.addr, "backup", path}, io.Discard, &stderr, false) }()
	await("a read", func(info string) bool { return strings.Contains(info, "cmdstat_cluster|backup-read") })
	if interrupt(); <-code != exitFailed || !strings.Contains(stderr.String(), "interrupted") {
		t.Error(&stderr)
	}
	holdsOnly(t, path, "older")
}

func TestBackupOfOlderNodes(t *testing.T) {
	path := olderBackup(t)
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}}) // it knows no other command
	expect(t, n, "backup "+path, "upgrade all nodes first", "exit 1")
	holdsOnly(t, path, "older")
}

func TestBackupCommandsRefuseBadInput(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	cluster := startTarget(t)
	id := cluster.do("CLUSTER MYID").Str
	c, err := client.Dial(t.Context(), cluster.addr, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	cluster.do("CLUSTER BACKUP-OPEN b", id, "1")
	for command, want := range map[string]string{
		"BACKUP-OPEN b @ 0": "syntax", "BACKUP-OPEN b nobody 1": "NOSTREAM", "BACKUP-READ b @ 2 0": "NOSTREAM",
		"BACKUP-READ b @ 1 -1": "offset", "BACKUP-READ b @ 1 99999999999": "offset", "BACKUP-READ b @ 1 x": "integer",
		"BACKUP-OPEN b @ 1 REPLICAS": "syntax", "BACKUP-OPEN b @ 1 YIELD YIELD": "syntax", "BACKUP-OPEN b @ 1 PRIMARIES PRIMARIES": "syntax",
		"BACKUP-MARK " + strings.Repeat("x", 65): "syntax",
	} {
		_, err := c.Do(t.Context(), strings.Fields("CLUSTER "+strings.ReplaceAll(command, "@", id))...)
		if !strings.Contains(errorReply(err), want) {
			t.Errorf("%s: %v", command, err)
		}
	}
}
