package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/disknode"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A real server must load all keys from the directory of a node that has replaced it.
func TestHandbackToRealServers(t *testing.T) {
	testenv.CheckOnly(t, "it starts many servers")
	testenv.SkipUnderRace(t, "a handback is sequential")
	for name, c := range map[string]struct {
		server testenv.Server
		flags  []string
	}{
		"redis-7": {server: testenv.Redis7}, "redis-8": {server: testenv.Redis8}, "valkey-9": {server: testenv.Valkey9},
		"redis-6": {testenv.Redis7, []string{"--for", "redis-6.2"}}, // Redis 7 reads its files too
	} {
		t.Run(name, func(t *testing.T) {
			sourceDir, dir := t.TempDir(), testenv.FastDir(t)
			source := realServer{t, c.server.Start(t, "--dir", sourceDir)}
			dataset.Fill(t, c.server, source.addr, 1)
			var lost []string
			if c.flags != nil {
				source.do("FUNCTION FLUSH")
				lost = []string{"entries-added", "entries-read", "max-deleted-entry-id", "recorded-first-entry-id"}
			}
			source.do("SAVE")
			if err := os.CopyFS(dir, os.DirFS(sourceDir)); err != nil {
				t.Fatal(err)
			}
			node := disknode.Start(t, dir, "yes")
			source.do("SET later 1")
			node.Do("SET|later|1")
			node.Stop()
			if got := call(t, false, append([]string{"handback", dir}, c.flags...)...); !strings.Contains(got, "exit 0") {
				t.Fatal(got)
			}
			for _, appendOnly := range []string{"no", "yes"} {
				back := realServer{t, c.server.Start(t, "--dir", dir, "--appendonly", appendOnly, "--sanitize-dump-payload", "yes")}
				back.awaitInfo("\nloading:0")
				dataset.Equal(t, source.addr, back.addr, lost...)
			}
		})
	}
}

func TestHandbackOutput(t *testing.T) {
	dir := testenv.FastDir(t)
	node := disknode.Start(t, dir, "yes")
	node.Do("SET|a|1", "HSETEX|h\xff|EX|100000|FIELDS|1|f|v")
	node.Stop()
	var report handbackReport
	out := call(t, false, "handback", dir, "-o", "json")
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&report); err != nil || report.OK || string(report.Listed[0].Raw) != "h\xff" {
		t.Errorf("%v in\n%s", err, out)
	}
	for _, c := range [][]string{
		{"", `db 0, key "h\xff": a hash with field TTLs`, "--skip-unsupported", "exit 1"},
		{"--for=memcached", "such as redis-7.2", "exit 2"},
		{"--skip-unsupported", "Wrote 1 key ", "Left out 1 ", filepath.Join(dir, "dump.rdb"), "appendonly yes or no", "exit 0"},
		{"--for=valkey-9 --rdb-only", "Wrote 2 keys", "appendonlydir.superseded-", "must have appendonly no", "exit 0"},
	} {
		got := call(t, false, append([]string{"handback", dir}, strings.Fields(c[0])...)...)
		for _, want := range c[1:] {
			if !strings.Contains(got, want) {
				t.Errorf("handback %s lacks %q:\n%s", c[0], want, got)
			}
		}
	}
}
