package takeover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

var usualNames = Names{"dump.rdb", "appendonlydir", "appendonly.aof"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, path, text string) string {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
	return path
}

func TestStandingOfRDBFiles(t *testing.T) {
	dir := t.TempDir()
	path, partial := dir+"/dump.rdb", dir+"/partial"
	start := func(want Standing) { // a start that loads nothing
		t.Helper()
		r, err := ReadRecord(dir)
		must(t, err)
		if got := r.Standing(Find(dir, usualNames), RDB); got != want {
			t.Fatalf("the standing is %d, want %d", got, want)
		}
		must(t, r.Note(Find(dir, usualNames), true).Write(dir))
	}
	load := func() {
		_, err := Finish(dir, usualNames, RDB, Origin{})
		must(t, err)
	}
	errKilled := errors.New("killed")
	save := func(text string, renames bool, result error) {
		t.Helper()
		if err := CommitSave(put(t, partial, text), path, func() error {
			if renames {
				must(t, os.Rename(partial, path))
			}
			return result
		}); !errors.Is(err, result) {
			t.Fatal(err)
		} else if err == nil {
			_, err = Update(dir, usualNames, false)
			must(t, err)
		}
	}
	start(Absent)
	put(t, path, "Redis's file")
	start(New)
	start(Ignored)
	load()
	start(Loaded)
	start(Loaded)

	save("first save", true, nil)
	put(t, path, "Redis's file") // restored before any start has seen the save
	start(New)
	load()
	put(t, path, "first save")
	start(New)

	save("the second save", true, errKilled)
	start(Saved)
	save("a third save", false, errKilled)
	start(Saved)

	must(t, forgetLastSave(dir)) // as a save under another name does
	start(Loaded)
	for outdates, want := range map[bool]Standing{true: Ignored, false: New} {
		put(t, path, fmt.Sprint("written while the node runs: ", outdates))
		_, err := Update(dir, usualNames, outdates)
		must(t, err)
		start(want)
	}
}

func TestSetAOFAside(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		put(t, dir+"/appendonlydir/appendonly.aof.manifest", "manifest")
		put(t, dir+"/appendonly.aof", "single")
		if renamed, err := SetAOFAside(dir, usualNames); err != nil || len(renamed) != 2 || Find(dir, usualNames).AOF != "" {
			t.Fatal(renamed, err)
		}
	}
	if all, _ := filepath.Glob(dir + "/append*"); len(all) != 4 || exists(dir+"/appendonlydir") {
		t.Errorf("the directory has %q", all)
	}
}

func TestSupersedeLeavesFilesInUse(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has leases")
	}
	dir := t.TempDir()
	server, err := os.OpenFile(put(t, dir+"/appendonly.aof", "single"), os.O_WRONLY, 0)
	must(t, err)
	if _, err := Supersede(dir, usualNames); !errors.Is(err, ErrInUse) || Find(dir, usualNames).AOF == "" {
		t.Errorf("while it is open: %v", err)
	}
	must(t, server.Close())
	if renamed, err := Supersede(dir, usualNames); len(renamed) != 1 || err != nil || Find(dir, usualNames).AOF != "" || !exists(dir+"/appendonly.aof") {
		t.Errorf("after that: %q, %v", renamed, err)
	}
}

// A backup job copies the name that its server has used.
func TestStopperCannotBeCopiedAsABackup(t *testing.T) {
	for _, copied := range []string{"appendonly.aof", "appendonlydir/appendonly.aof.manifest"} {
		dir := t.TempDir()
		put(t, filepath.Join(dir, copied), "Redis's")
		_, err := Supersede(dir, usualNames)
		must(t, err)
		if text, err := os.ReadFile(filepath.Join(dir, copied)); err == nil {
			t.Errorf("a job would copy %q from %s", text, copied)
		}
		stopsRedis := IsStopper(dir+"/appendonly.aof") || IsStopper(usualNames.manifest(dir))
		if f := Find(dir, usualNames); !stopsRedis || f.AOF != "" {
			t.Errorf("after %s, there is a stopper: %v, and the node finds %q", copied, stopsRedis, f.AOF)
		}
		_, err = SetAOFAside(dir, usualNames)
		if left, _ := filepath.Glob(dir + "/*"); err != nil || len(left) != 1 {
			t.Errorf("after %s, a handback finds %q: %v", copied, left, err)
		}
	}
}

func TestHandbackMarkEndsWithTheNextNode(t *testing.T) {
	dir := t.TempDir()
	put(t, dir+"/journal/MANIFEST", "first")
	want := func(when string, wantHandedBack, wantSameAOF bool) {
		t.Helper()
		if handedBack, sameAOF := HandedBack(dir, Find(dir, usualNames)); handedBack != wantHandedBack || sameAOF != wantSameAOF {
			t.Errorf("%s: handed back: %v, the same append-only files: %v", when, handedBack, sameAOF)
		}
	}
	put(t, dir+"/appendonly.aof", "keys")
	want("before", false, false)
	must(t, MarkHandback(dir, usualNames))
	want("marked", true, true)
	put(t, dir+"/appendonly.aof", "keys and writes")
	want("after Redis", true, false)
	put(t, dir+"/journal/MANIFEST", "second")
	want("after a start", false, false)
}

func TestOriginOf(t *testing.T) {
	const redis, valkey = "\xfa\x09redis-ver\x057.2.4", "\xfa\x0avalkey-ver\x058.1.0"
	earlier := Origin{Server: "earlier"}
	for header, want := range map[string]Origin{
		"REDIS0010" + redis:           {Names: usualNames, RDBVersion: 10, Server: "redis 7.2.4"},
		"REDIS0011" + redis + valkey:  {Names: usualNames, RDBVersion: 11, Server: "valkey 8.1.0"},
		"REDIS0010\xfa\x05ctime\x011": earlier,
	} {
		if got := OriginOf(Files{RDB: put(t, t.TempDir()+"/dump.rdb", header)}, RDB, usualNames, earlier); got != want {
			t.Errorf("%q: %+v", header, got)
		}
	}
}

const (
	firstShard  = "a1 10.0.0.1:6379@16379,,tls-port=0 myself,master - 0 0 1 connected 0-8000\n"
	secondShard = "b2 10.0.0.2:6379@16379 master - 0 0 2 connected 8001-16383\n"
	noShards    = "c3 10.0.0.3:6379@16379 slave a1 0 0 1 connected\nd4 :0@0 master - 0 0 0 connected\nvars currentEpoch 2 lastVoteEpoch 0\n"
)

func TestCheckNotShard(t *testing.T) {
	path := t.TempDir() + "/nodes.conf"
	must(t, CheckNotShard(path))
	must(t, CheckNotShard(put(t, path, firstShard+noShards)))
	if err := CheckNotShard(put(t, path, firstShard+secondShard+noShards)); err == nil || !strings.Contains(err.Error(), "cachectl import redis://10.0.0.1:6379") {
		t.Error(err)
	}
}

func FuzzFilesOfRedis(f *testing.F) {
	f.Add(firstShard + secondShard + noShards)
	f.Add("REDIS0010\xfa\x09redis-ver\x057.2.4")
	f.Fuzz(func(t *testing.T, text string) {
		_, server := readHeader(strings.NewReader(text))
		if shown := strings.Join(shardAddresses(text), "") + server; len(server) > 20 || strings.ContainsAny(shown, "`'\"$;\n\x1b") {
			t.Errorf("%q is no plain text", shown)
		}
	})
}
