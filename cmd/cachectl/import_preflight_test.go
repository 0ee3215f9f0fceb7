package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/preflight"
)

// rdbValues returns the records of n strings of one size.
func rdbValues(prefix string, n, size int) string {
	var records strings.Builder
	value := string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(size))) + strings.Repeat("v", size)
	for i := range n {
		key := fmt.Sprint(prefix, i)
		fmt.Fprintf(&records, "\x00%c%s%s", len(key), key, value)
	}
	return records.String()
}

func rdbLibrary(body string) string {
	code := "#!lua name=l\n" + body
	return fmt.Sprintf("\xf5%c%s", len(code), code)
}

// rdbPipe returns the name of a pipe that holds a short file.
func rdbPipe(t *testing.T, records ...string) string {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	defer w.Close()
	fmt.Fprint(w, "REDIS0009", strings.Join(records, ""))
	return fmt.Sprint("/dev/fd/", r.Fd())
}

// refusesFirst checks that a command and its dry run fail alike, and leave the target's key "own".
func (s realServer) refusesFirst(args, want string) {
	s.t.Helper()
	s.do("SET own 1")
	s.runs(args+" --dry-run", want, "exit 1")
	s.runs(args, want, "nothing was imported", "exit 1")
	s.replies("MGET own", "1")
}

func TestPreflightOfFormats(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	target, key := startTarget(t), rdbString("a", "1")
	for want, records := range map[string]string{
		"truncated":          key,
		"Bad data format":    key + "\x10\x01h\x03bad" + rdbEnd,
		"Error compiling":    key + rdbLibrary("(") + rdbEnd,
		"--skip-unsupported": key + rdbModule + rdbEnd,
	} {
		target.refusesFirst("restore --replace "+rdbPath(t, records), want)
		target.runs("restore --replace "+rdbPipe(t, records), want, "exit 1")
		target.replies("MGET own", "1")
	}
	for want, records := range map[string]string{"--skip-check empty": rdbEnd, "(1 expired": rdbExpired + key + rdbEnd} {
		target.refusesFirst("restore --strict --replace "+rdbPath(t, records), want)
		target.runs("restore --strict --replace "+rdbPipe(t, records), want, "exit 1")
		target.replies("MGET own", "1")
	}
	target.runs("restore --strict --replace --spool-limit 10 "+rdbPipe(t, key, rdbEnd), "--spool-limit", "exit 1")
	target.runs("restore --verify --replace --spool-limit 10 "+rdbPipe(t, key, rdbEnd), "--spool-limit", "nothing was imported", "exit 1")
	target.runs("restore --strict --replace --skip-check empty "+rdbPath(t, rdbEnd), "exit 0")
	target.runs("restore --verify "+rdbPipe(t, key), "truncated", "nothing was imported", "exit 1")
	target.runs("restore --verify --skip-unsupported "+rdbPipe(t, key, rdbModule, rdbEnd), "Verified 1 key", "exit 0")
}

// These calls succeed in release 0.3.0.
func TestDoubtsOnlyWarn(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	target, key := startTarget(t), rdbString("a", "1")
	target.do("MSET own 1 other 2")
	empty := "restore --replace " + rdbPath(t, rdbEnd)
	target.runs(empty+" --dry-run", "only deletes the target's 2 keys", "Would delete 2 keys", "exit 0")
	target.runs(empty, "only deletes the target's 2 keys", "Deleted 2 keys", "exit 0")
	for _, flag := range []string{"--spool-limit 10 ", "--spool-dir /dev/null "} {
		target.runs("restore --merge --dry-run "+flag+rdbPipe(t, key, rdbEnd), "cannot be checked", "Would import 1 key", "exit 0")
		target.runs("restore --replace "+flag+rdbPipe(t, key, rdbEnd), "cannot be checked", "Imported 1 key", "exit 0")
	}
}

func TestReplaceCountsDeletedKeys(t *testing.T) {
	target, file := startTarget(t), rdbPath(t, rdbString("a", "1"), rdbEnd)
	target.do("MSET a 0 b 0 c 0")
	target.do("MOVE c 1")
	target.imports(file+" --replace --match a --dry-run", "do not limit --replace", "Would delete 3 keys", "exit 0")
	for _, step := range []struct {
		flags string
		want  int64
	}{{"--replace --dry-run", 3}, {"--merge", 0}, {"--replace --db 0", 2}, {"--replace --match a --strict", 2}} {
		if r := target.report(file + " " + step.flags); !r.OK || r.KeysDeleted != step.want {
			t.Errorf("%s: %+v", step.flags, r)
		}
	}
}

func TestEstimateAllowsForEncodings(t *testing.T) {
	nodes := []transfer.NodeMemory{{MaxMemory: 1000, Needed: 2000}}
	counts := &transfer.Counts{Types: map[string]transfer.Totals{"hash": {Bytes: 500, Memory: 2000}}}
	counts.Memory = 2000
	for _, tuned := range []bool{false, true} {
		c := importChecks{importJob: &importJob{settings: transfer.Settings{CompactsMore: tuned}}}
		if got := c.mayFit(nodes, counts, new(preflight.Usage)); got != tuned {
			t.Errorf("with higher thresholds %v, mayFit is %v", tuned, got)
		}
	}
}

func TestPreflightOfMemory(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	target, file := startTarget(t), rdbPath(t, rdbValues("", 1000, 10), rdbValues("{tag}", 200, 8200), rdbEnd)
	needed := target.report(file).Nodes[0].Needed
	var used int64
	_, info, _ := strings.Cut(target.do("INFO memory").Str, "used_memory:")
	if fmt.Sscan(info, &used); max(used-needed, needed-used) > used/1000 {
		t.Fatalf("%d bytes were predicted, and %d are used", needed, used)
	}

	target.do("CONFIG SET maxmemory-policy noeviction")
	target.do(fmt.Sprint("CONFIG SET maxmemory ", used*3/2))
	for target.report(file + " --merge --dry-run --skip-check memory").Nodes[0].Used < used*9/10 {
		target.do("BLPOP absent 0.25") // until the node's next sample
	}
	target.refusesFirst("restore --merge "+rdbPath(t, rdbValues("other", 200, 8200), rdbEnd), "does not fit")
	target.imports(file+" --merge", "exit 0")
	target.do("MOVE own 1")
	target.imports(file+" --replace --db 0", "exit 0")

	target.do("FLUSHALL")
	target.do(fmt.Sprint("CONFIG SET maxmemory ", used*97/100))
	target.refusesFirst("restore --strict --replace "+file, "does not fit")
	target.runs("restore --replace --dry-run "+file, "by an estimate, the data does not fit", "exit 0")
	target.do("CONFIG SET maxmemory-policy allkeys-lru")
	target.runs("restore --replace "+file, "may be evicted", "exit 0")
}

func TestMergeLeavesEvictionOn(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it waits for the node's memory report")
	target, file := startTarget(t), rdbPath(t, rdbValues("", 500, 8200), rdbEnd)
	target.do("CONFIG SET maxmemory 3mb maxmemory-policy allkeys-lru")
	target.refusesFirst("restore --merge "+file, "--skip-check memory")
	target.runs("restore --merge --skip-check memory "+file, "Imported 500 keys", "exit 0")
}

func TestPreflightOfTargetRights(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	target := startTarget(t)
	file := rdbPath(t, rdbLibrary("redis.register_function('f', function() end)"), rdbString("a", "1"), rdbString("b", "1"), rdbEnd)
	target.do("CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru")
	args := "--user u --pass secret restore --strict --replace --verify " + file
	for rules, want := range map[string]string{
		"~* -restore": "'restore'", "~* -flushall": "'flushall'", "~* -function|flush": "'function|flush'",
		"~* -function|load": "'function|load'", "~* -dump": "'dump'", "~* -scan -multi": "'scan'",
		"~a": `RESTORE "b"`, "~a %W~b": `PEXPIRETIME "b"`, "~* -client": "'client|import-lease'",
	} {
		target.do("ACL SETUSER u reset on >secret +@all " + rules)
		target.refusesFirst(args, want)
	}
	target.do("ACL SETUSER u reset on >secret +@all ~a ~b -client")
	target.runs(args+" --strict=false --dry-run", "would use import-mode", "exit 0")
	target.runs(args+" --strict=false", "using import-mode", "Verified 2 keys", "exit 0")
	target.replies("CONFIG GET import-mode", "import-mode", "no")
	target.do("CONFIG SET maxmemory 0") // needs no lease
	target.runs(args, "Verified 2 keys", "exit 0")
}

func TestPreflightOfServer(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests of backups and imports run the same goroutines")
	testenv.CheckOnly(t, "it takes a second or so")
	source, target := startSource(t, "--databases", "17"), startTarget(t)
	source.do("MSET a 1 b 1")
	args := "import redis://u:secret@" + source.addr + " --replace"
	for _, step := range [][2]string{{"+psync +replconf +info", "SCAN"}, {"+scan", "DUMP"}, {"+dump +pttl ~a", `PTTL "b"`}} {
		source.do("ACL SETUSER u on >secret " + step[0])
		target.refusesFirst(args+" --verify", step[1])
	}
	target.runs(args+" --follow --dry-run --match a", "COMMAND", "exit 1")
	target.do("ACL SETUSER u on >secret ~* +@all -watch")
	target.runs("--user u --pass secret "+args+" --follow --dry-run", "WATCH", "exit 1")

	target.runs(args+" --spool-limit 64 --strict", "cannot be checked", "nothing was imported", "exit 1")
	target.runs(args+" --spool-limit 64", "cannot be checked", "Imported 2 keys", "exit 0")

	source.do("MOVE b 16")
	source.do("ACL SETUSER u ~* +select")
	for _, method := range []string{methodPSync, methodScan} {
		target.refusesFirst(args+" --method "+method, "only the databases 0 to 15")
	}
}
