package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Imports what real servers write: first as increments, and then as a base in either form, with later changes.
func TestImportAppendOnlyDirectory(t *testing.T) {
	testenv.CheckOnly(t, "it starts many servers")
	testenv.SkipUnderRace(t, "TestImportAppendOnlyFile runs the same goroutines")
	for _, server := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			dir, target := t.TempDir(), startTarget(t)
			source := realServer{t, server.Start(t, "--dir", dir, "--appendonly", "yes", "--appendfsync", "always", "--aof-timestamp-enabled", "yes")}
			dir = filepath.Join(dir, "appendonlydir")
			compare := func() {
				t.Helper()
				target.imports(dir+" --replace --verify", "no differences", "exit 0")
				// Only a load shows what the files keep of streams. Consumers get the time of that load.
				dataset.Equal(t, loadedCopy(t, server, dir), target.addr, "seen-time", "active-time")
			}
			dataset.Fill(t, server, source.addr, 1)
			compare()
			for _, preamble := range []string{"no", "yes"} {
				source.do("CONFIG SET aof-use-rdb-preamble", preamble)
				source.do("BGREWRITEAOF")
				source.awaitInfo("aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0")
				keys := source.do("KEYS *").Elems // in an order that differs between runs
				slices.SortFunc(keys, func(a, b client.Value) int { return strings.Compare(a.Str, b.Str) })
				for _, key := range keys[:3] {
					source.do("RENAME", key.Str, key.Str+preamble)
				}
				source.do("EVAL", "redis.call('incrbyfloat', 'n', 0.5) redis.call('xadd', 's', 'maxlen', '~', 1, 'limit', 5, '*', 'f', 'v')", "0")
				source.do("FUNCTION RESTORE", source.do("FUNCTION DUMP").Str, "FLUSH")
				compare()
			}
			source.do("SWAPDB 0 1")
			source.do("FUNCTION DELETE lib0")
			compare()
			bases, _ := filepath.Glob(filepath.Join(dir, "*.base.rdb"))
			target.imports(bases[0]+" --replace --strict", "only a part of the data", "exit 1")
			target.imports(bases[0]+" --replace", "only a part of the data", "exit 0")
		})
	}
}

// loadedCopy starts a server on a copy of an append-only directory.
func loadedCopy(t *testing.T, server testenv.Server, dir string) (addr string) {
	if server == testenv.Redis7 {
		server = testenv.Redis72 // 7.0 drops a consumer whose pending entries were all deleted
	}
	to := t.TempDir()
	if err := os.CopyFS(filepath.Join(to, "appendonlydir"), os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	copied := realServer{t, server.Start(t, "--dir", to, "--appendonly", "yes")}
	copied.awaitInfo("\nloading:0")
	return copied.addr
}

func (s realServer) awaitInfo(text string) {
	s.t.Helper()
	poll, hung := time.Tick(10*time.Millisecond), time.After(time.Minute)
	for !strings.Contains(s.do("INFO persistence").Str, text) {
		select {
		case <-poll:
		case <-hung:
			s.t.Fatalf("INFO lacks %q", text)
		}
	}
}

func TestImportAppendOnlyFile(t *testing.T) {
	const flushAll, setB, torn = "*1\r\n$8\r\nFLUSHALL\r\n", "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\n2\r\n", "*2\r\n$3\r\nDEL"
	file := func(content string) string {
		path := filepath.Join(t.TempDir(), "appendonly.aof")
		if err := os.WriteFile(path, []byte("REDIS0009"+rdbString("a", "1")+rdbEnd+content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	target := startTarget(t)
	target.do("SET own 0")
	target.imports(file(setB)+" --merge --dry-run", "Would import 2 keys", "exit 0")
	target.imports(file(setB+"junk"+setB)+" --replace", "appendonly.aof: offset 50: damaged", "exit 1")
	target.imports(file(flushAll+setB+torn)+" --merge --verify", "offset 68: the file ends in an incomplete command", "Imported 1 key", "exit 0")
	target.replies("MGET own a b", "0", "", "2")
	target.imports(file(setB)+" --replace --match a", "1 filtered key", "exit 0")
	target.replies("MGET own a b", "", "1", "")
}
