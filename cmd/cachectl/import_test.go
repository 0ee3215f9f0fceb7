package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/servertest"
)

// Records of an RDB file.
const (
	rdbEnd     = "\xff\x00\x00\x00\x00\x00\x00\x00\x00" // without a checksum
	rdbExpired = "\xfc\x01\x00\x00\x00\x00\x00\x00\x00"
	rdbModule  = "\x07\x03doc\x81\xbd\xe7\x2d\xa2\xbb\x1e\xb4\x00\x00" // the key doc, of the type vectorset
)

func rdbString(key, value string) string {
	return fmt.Sprintf("\x00%c%s%c%s", len(key), key, len(value), value)
}

func rdbPath(t *testing.T, records ...string) string {
	path := filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(path, []byte("REDIS0009"+strings.Join(records, "")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// realServer is a source or a target.
type realServer struct {
	t    *testing.T
	addr string
}

func (s realServer) do(command string, more ...string) client.Value {
	s.t.Helper()
	c, err := client.Dial(s.t.Context(), s.addr, client.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	v, err := c.Do(s.t.Context(), append(strings.Fields(command), more...)...)
	if err != nil {
		s.t.Fatalf("%s: %v", command, err)
	}
	return v
}

// replies checks the elements of an array reply.
func (s realServer) replies(command string, want ...string) {
	s.t.Helper()
	got := s.do(command).Elems
	for i := range want {
		if got[i].Str != want[i] {
			s.t.Errorf("%s: element %d is %q, want %q", command, i, got[i].Str, want[i])
		}
	}
}

func (s realServer) imports(args string, want ...string) {
	s.t.Helper()
	expect(s.t, &node{addr: s.addr}, "import "+args, want...)
}

func (s realServer) report(args string) (r importReport) {
	s.t.Helper()
	out := call(s.t, false, strings.Fields("-o json -a "+s.addr+" import "+args)...)
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&r); err != nil || r.OK != strings.HasSuffix(out, "exit 0\n") {
		s.t.Fatalf("%v:\n%s", err, out)
	}
	return r
}

func startTarget(t *testing.T) realServer { return realServer{t, servertest.StartCluster(t, 1).Addr()} }

func startSource(t *testing.T, flags ...string) realServer {
	return realServer{t, testenv.Redis7.Start(t, append(flags, "--repl-diskless-sync-delay", "0")...)}
}

func TestImportUsage(t *testing.T) {
	n := startNode(t, nil)
	url := "redis://u:secret@" + n.addr
	for _, args := range []string{
		"", "f --merge --replace", "f --follow", "f --source-user u", "f --db 16", "f --rate 0", "f --dry-run --verify-only",
		"f --verify-only --replace", url + "/1 --db 2", url + "/x", url + " --follow --method scan", url + " --skip-check all",
		url + " --source-cert c", url + " --spool-limit 0", "f " + url, url + " --source-pass=secret",
	} {
		out := call(t, false, strings.Fields("-a "+n.addr+" import "+args)...)
		if !strings.HasSuffix(out, "exit 2\n") || strings.Contains(out, "secret") || n.conns.Load() > 0 {
			t.Errorf("%s:\n%s", args, out)
		}
	}
}

func TestImportMergeAndReplace(t *testing.T) {
	target := startTarget(t)
	file := rdbPath(t, rdbString("a", "new"), rdbExpired, rdbString("gone", "x"), "\xfe\x01", rdbString("b", "1"), rdbEnd)
	target.do("MSET a old own 1")
	target.imports(file, "already has 2 keys", "nothing was imported", "exit 1")
	target.imports(file+" --dry-run", "Would import 2 keys", "already has 2 keys", "exit 1")
	target.imports(file+" --dry-run --replace", "Would skip 1 expired key", "exit 0")
	target.imports(file+" --db 1", "Imported 1 key", "2 filtered keys", "exit 0")
	target.imports(file+" --db 1 --replace --verify", "exit 0")
	target.imports("redis://"+strings.Replace(target.addr, "127.0.0.1", "localhost", 1)+" --replace", "same cluster", "exit 1")
	target.replies("MGET a own", "old", "1")

	target.imports(file+" --merge --verify", "Imported 2 keys", "Skipped 1 expired key", "exit 0")
	target.replies("MGET a own", "new", "1")
	target.imports(file+" --verify-only", `"own"`, "exit 1")
	target.imports(file+" --replace --verify", "exit 0")
	target.replies("MGET a own", "new", "")
	target.imports(file+" --replace --match [ab] --exclude a", "Imported 1 key", "exit 0")
	target.imports(file, "already has 1 key", "exit 1") // in database 1
}

func TestImportRefusesShardPortUnderAnyName(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	port := startTarget(t).do("CLUSTER SLOTS").Elems[0].Elems[2].Elems[1].Int
	for _, host := range []string{"127.0.0.1:", "localhost:"} {
		realServer{t, fmt.Sprint(host, port)}.imports(rdbPath(t, rdbEnd), "is a shard port", "exit 1")
	}
}

func TestImportBadFiles(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it takes a second or so")
	target := startTarget(t)
	for want, rest := range map[string]string{
		`key "b": truncated`:                   rdbString("b", "value")[:6],
		"wrong RDB checksum":                   "\xff12345678",
		`key "doc" in database 0 at offset 16`: rdbModule + rdbEnd,
		"only the databases 0 to 15":           "\xfe\x10" + rdbString("b", "1") + rdbEnd,
	} {
		file := rdbPath(t, rdbString("a", "new"), rest)
		target.do("SET a old")
		target.imports(file+" --dry-run --merge", want, "exit 1")
		target.imports(file+" --replace", want, "nothing was imported", "exit 1")
		target.imports(file+" --merge", want, "nothing was imported", "exit 1")
		target.replies("MGET a", "old")
		target.do("FLUSHALL")
		target.imports(file, want, "nothing was imported", "exit 1")
		file += " --skip-check data"
		target.imports(file, want, "imported so far: 1 key", "exit 1")
		target.do("FLUSHALL")
		if r := target.report(file); r.Keys != 1 || !strings.Contains(r.Error, want) {
			t.Errorf("%+v", r)
		}
	}
	target.imports(rdbPath(t, rdbModule, rdbEnd)+" --merge --skip-unsupported", "1 unsupported key", "vectorset", "exit 0")
	target.imports(rdbPath(t, "\x10\x01h\x03bad", rdbEnd)+" --merge", `key "h"`, "exit 1")
}

func TestImportFullTarget(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it takes a second or so")
	target := startTarget(t)
	var records []string
	for i := range 60_000 {
		records = append(records, rdbString(strconv.Itoa(i), strings.Repeat("v", 60)))
	}
	file := rdbPath(t, append(records, rdbEnd)...)
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		target.do("CONFIG SET maxmemory 3mb")
		target.do("CONFIG SET maxmemory-policy", policy)
		target.imports(file+" --replace --dry-run", "does not fit", "exit 1")
		r := target.report(file + " --replace --skip-check memory")
		if !strings.Contains(r.Error, "the target is full") || r.FailedKey == nil || !r.Flushed {
			t.Errorf("%s: %+v", policy, r)
		}
		if keys := target.do("DBSIZE").Int; policy == "noeviction" && (keys < r.Keys || keys > r.Keys+r.InDoubt) {
			t.Errorf("the target has %d keys: %s", keys, r.Error)
		}
		if info := target.do("INFO ringcache").Str; !strings.Contains(info, "import_mode:0\r\nimport_lease:0") {
			t.Errorf("eviction is still suspended:\n%s", info)
		}
	}
}

func TestImportFromServer(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it takes a second or so")
	certs := testenv.NewCerts(t)
	port, targetPort := strconv.Itoa(testenv.FreePort(t)), strconv.Itoa(testenv.FreePort(t))
	source, target := startSource(t, append(certs.Flags(), "--tls-port", port)...), startTarget(t)
	target.do("CONFIG SET", "tls-cert-file", certs.CertFile, "tls-key-file", certs.KeyFile, "tls-ca-cert-file", certs.CAFile, "tls-port", targetPort)
	keys := dataset.Fill(t, testenv.Redis7, source.addr, 1)
	source.do("ACL SETUSER reader on >from ~* +@all")
	target.do("ACL SETUSER writer on >to ~* +@read +@write +@connection +info +config|get +config|set +cluster|status +cluster|view +function")
	secured := realServer{t, "rediss://writer:to@127.0.0.1:" + targetPort}
	files := fmt.Sprintf(" --cacert %s --cert %s --key %s", certs.CAFile, certs.CertFile, certs.KeyFile)
	args := "rediss://reader@127.0.0.1:" + port + " --replace --verify" + files + strings.ReplaceAll(files, " --", " --source-")

	secured.imports(args, "WRONGPASS", "--source-pass-file", "exit 1")
	t.Setenv(sourcePasswordVariable, "from")
	for warnings, method := range []string{methodPSync, methodScan} {
		if r := secured.report(args); !r.OK || r.Method != method || r.Keys < int64(keys) || len(r.Warnings) != warnings {
			t.Fatalf("%+v", r)
		}
		dataset.Equal(t, source.addr, target.addr)
		source.do("ACL SETUSER reader -psync")
	}
	secured.imports(args+" --follow", "--follow needs", "nothing was imported", "exit 1")
	dataset.Equal(t, source.addr, target.addr)
}

func TestImportModeEnds(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	source, target := startSource(t), startTarget(t)
	source.do("RPUSH a 1")
	ctx, interrupt := context.WithTimeout(t.Context(), 2*time.Minute)
	var out bytes.Buffer
	code := make(chan int, 1)
	go func() {
		defer interrupt()
		code <- run(ctx, []string{"-a", target.addr, "import", "redis://" + source.addr, "--follow"}, &out, &out, false)
	}()
	target.replies("BLPOP a 100", "a", "1")
	wantInfo := func(want string) {
		t.Helper()
		if info := target.do("INFO ringcache").Str; !strings.Contains(info, want) {
			t.Errorf("no %q in\n%s", want, info)
		}
	}
	wantInfo("import_mode:0\r\nimport_lease:1")
	interrupt()
	if <-code != exitFailed || !strings.Contains(out.String(), "interrupted; imported so far") {
		t.Error(&out)
	}
	wantInfo("import_mode:0\r\nimport_lease:0")

	target.do("CONFIG SET import-mode yes") // as after SIGKILL, or during another import
	target.imports(rdbPath(t, rdbEnd)+" --merge", "stays on", "exit 0")
	target.replies("CONFIG GET import-mode", "import-mode", "yes")
	target.imports(rdbPath(t, rdbEnd)+" --replace --skip-check empty", "exit 0")
	target.replies("CONFIG GET import-mode", "import-mode", "no")
}

func TestMemoryEstimate(t *testing.T) {
	testenv.SoakOnly(t, "it imports millions of elements")
	source, target := startSource(t), startTarget(t)
	used := func() (bytes float64) {
		_, text, _ := strings.Cut(target.do("INFO memory").Str, "used_memory:")
		fmt.Sscan(text, &bytes)
		return bytes
	}
	for _, shape := range []struct {
		keys, elements, size int
		call                 string
	}{
		{200_000, 1, 16, "'SET',k,v"},
		{200_000, 1, 16, "'SET',k,v,'EX',9999"},
		{200_000, 1, 9, "'SET',k,i"},
		{50_000, 1, 300, "'SET',k,v"},
		{10_000, 1, 3000, "'SET',k,v"},
		{1000, 1, 50_000, "'SET',k,v"},
		{30_000, 10, 16, "'HSET',k,'f'..j,v"},
		{30_000, 5, 100, "'HSET',k,'f'..j,v"},
		{200, 1000, 16, "'HSET',k,'f'..j,v"},
		{30_000, 10, 16, "'SADD',k,v"},
		{200, 1000, 16, "'SADD',k,v"},
		{200, 1000, 16, "'SADD',k,j*1000"},
		{30_000, 10, 16, "'ZADD',k,j,v"},
		{1000, 200, 16, "'ZADD',k,j,v"},
		{2, 100_000, 16, "'ZADD',k,j,v"},
		{30_000, 10, 16, "'RPUSH',k,v"},
		{200, 1000, 16, "'RPUSH',k,v"},
		{30_000, 5, 16, "'XADD',k,'*','f',v"},
		{200, 1000, 16, "'XADD',k,'*','f',v"},
	} {
		source.do("FLUSHALL")
		source.do("EVAL", fmt.Sprintf("local pad = ('x'):rep(%d-8) for i=1,%d do for j=1,%d do local k, v = 'key:'..i, pad..(1e7+j) redis.call(%s) end end",
			shape.size, shape.keys, shape.elements, shape.call), "0")
		target.do("FLUSHALL SYNC")
		before := used()
		estimate := float64(target.report("redis://" + source.addr).Memory)
		actual := used() - before
		t.Logf("%v: estimated %.0f bytes per key, used %.0f", shape, estimate/float64(shape.keys), actual/float64(shape.keys))
		if ratio := estimate / actual; ratio < 0.75 || ratio > 1.25 {
			t.Errorf("%v: the estimate is %.2f times the use", shape, ratio)
		}
	}
}
