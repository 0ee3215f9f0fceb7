package operations

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func (n *node) path(name string) string { return filepath.Join(n.cfg.Dir, name) }

// read returns the contents of the files in the node's directory that match a pattern.
func (n *node) read(pattern string) (text string) {
	paths, err := filepath.Glob(n.path(pattern))
	must(n.t, err)
	for _, path := range paths {
		b, err := os.ReadFile(path)
		must(n.t, err)
		text += string(b)
	}
	return text
}

// restart stops the node with a command, and starts it with settings in place of its former ones.
func (n *node) restart(shutdown string, settings map[string]string) conn {
	dial(n.t, n.addr()).want(shutdown, "EOF")
	must(n.t, n.Wait())
	_, settings["port"], _ = net.SplitHostPort(n.addr())
	settings["dir"], settings["node-timeout"] = n.cfg.Dir, n.cfg.NodeTimeout.String()
	cfg, err := config.FromValues(settings)
	must(n.t, err)
	n.cfg = cfg
	n.start()
	n.awaitServing()
	awaitSettled([]*node{n})
	return dial(n.t, n.addr())
}

func TestSaveRulesKeepTheJournal(t *testing.T) {
	nodetest.SkipHeavy(t)
	parallel(t)
	nd := startCluster(t, 1, "save", "3600 1", "appendonly", "no", "drop-in", "yes")[0]
	c := dial(t, nd.addr())
	c.want("SET k v", "OK")
	c.want("CONFIG GET appendonly", "yes")

	c = nd.restart("SHUTDOWN", map[string]string{"appendonly": "no"})
	c.want("GET k", "v")
	c.want("INFO persistence", "aof_enabled:1")
	if nd.log.Count("this node has had save rules") != 1 || nd.read("dump.rdb") != "" {
		t.Error("no warning about the lost rules, or an RDB file that nobody has asked for")
	}

	c.want("CONFIG SET appendonly no", "OK")
	c.want("INFO persistence", "aof_enabled:0")
	for _, rules := range []string{"60 1", ""} {
		_, err := c.Do(t.Context(), "CONFIG", "SET", "save", rules)
		must(t, err)
		c.want("INFO persistence", "aof_enabled:1")
	}
}

func TestAppendOnlyNoBesideSaveRules(t *testing.T) {
	nodetest.SkipHeavy(t)
	parallel(t)
	nd := startCluster(t, 1, "save", "3600 1")[0]
	c := dial(t, nd.addr())
	c.want("SET journaled v", "OK")
	must(t, os.WriteFile(nd.path("dump.rdb"), []byte("notes"), 0o600))
	c.await("CONFIG SET appendonly no", "change dbfilename, so save rules keep the journal on")
	c.want("INFO persistence", "aof_enabled:1")

	c.want("CONFIG SET dbfilename other.rdb", "OK")
	c.want("CONFIG SET appendonly no", "OK")
	c.want("INFO persistence", "aof_enabled:0")
	contains(t, nd.read("other.rdb"), "journaled")
	c.await("CLUSTER VIEW doctor", "Save rules ask for persistence")

	c.want("SET only-saved v", "OK")
	dial(t, nd.addr()).want("SHUTDOWN", "EOF")
	must(t, nd.Wait())
	nd.cfg.DBFilename = "other.rdb"
	nd.start()
	nd.awaitServing()
	dial(t, nd.addr()).await("DBSIZE", "2")
}

func TestSaveReplacesTheRDBFile(t *testing.T) {
	nodetest.SkipHeavy(t)
	parallel(t)
	nd := startCluster(t, 1, "maxclients", "4", "client-output-buffer-limit", "normal 100000 0 0")[0]
	c := dial(t, nd.addr())
	c.want("SET first "+strings.Repeat("v", 300_000), "OK")
	must(t, os.WriteFile(nd.path("dump.rdb"), []byte("notes"), 0o600))
	c.await("SAVE", "is not an RDB file")
	c.want("INFO persistence", "rdb_last_bgsave_status:err")
	c.want("CLUSTER VIEW doctor", "has failed", "no save rule keeps it current")

	const old = "REDIS0010 of another server"
	must(t, os.WriteFile(nd.path("dump.rdb"), []byte(old), 0o600))
	c.want("CONFIG SET requirepass secret", "OK")
	before := c.do("LASTSAVE")
	c.want("BGSAVE", "Background saving started")
	waitFor(t, "LASTSAVE to change", func() bool { return c.do("LASTSAVE") != before })
	c.want("INFO persistence", "rdb_bgsave_in_progress:0", "rdb_last_bgsave_status:ok", "rdb_changes_since_last_save:0\r", "aof_enabled:0")
	c.want("SET second v", "OK")
	c.want("SAVE", "OK")
	if file := nd.read("dump.rdb"); !strings.Contains(file, "second") || nd.read("dump.rdb.kept-*") != old || nd.read(".ringcache*") != "" {
		t.Errorf("the file has %d bytes, and the kept ones are %.80q", len(file), nd.read("dump.rdb.kept-*"))
	}

	_, err := c.Do(t.Context(), "CONFIG", "SET", "requirepass", "")
	must(t, err)
	nd.restart("SHUTDOWN", map[string]string{}).await("SAVE", "OK")
	if !strings.Contains(nd.read("dump.rdb.kept-*"), "second") {
		t.Error("a node that has restarted empty has erased the last copy of its keys")
	}
}

func TestKeptRDBFilesAreLimited(t *testing.T) {
	nodetest.SkipHeavy(t)
	parallel(t)
	nd := startCluster(t, 1)[0]
	c := dial(t, nd.addr())
	for _, name := range []string{"dump.rdb", "a.rdb.kept-1", "a.rdb.kept-2", "dump.rdb.kept-3", "dump.rdb.kept-4"} {
		must(t, os.WriteFile(nd.path(name), []byte("REDIS0010 foreign "+name), 0o600))
	}
	c.want("SET only-copy v", "OK")
	c.await("SAVE", "OK")
	c.want("SAVE", "OK") // the limit is reached, but this one keeps no file
	must(t, os.WriteFile(nd.path("dump.rdb"), []byte("REDIS0010 foreign dump.rdb"), 0o600))
	c.want("SAVE", "OK") // neither does this one, as a copy is kept already

	c = nd.restart("SHUTDOWN", map[string]string{})
	c.await("SAVE", "5 older ones are kept already")
	c.want("CLUSTER VIEW doctor", "kept already")
	contains(t, nd.read("dump.rdb"), "only-copy")
	if n := strings.Count(nd.read("*.kept-*"), "foreign"); n != 5 {
		t.Errorf("%d kept files are left", n)
	}
	must(t, os.Remove(nd.path("a.rdb.kept-1")))
	c.want("SAVE", "OK")
	contains(t, nd.read("*.kept-*"), "only-copy")
}

func TestSaveRulesRefreshAnExistingFile(t *testing.T) {
	nodetest.SkipHeavy(t)
	parallel(t)
	nd := startCluster(t, 1, "save", "1 1")[0]
	c := dial(t, nd.addr())
	c.want("SET by-rule v", "OK") // before the file exists, so that the rule saves only once
	must(t, os.WriteFile(nd.path("dump.rdb"), nil, 0o600))
	waitFor(t, "the rule", func() bool { return strings.Contains(nd.read("dump.rdb"), "by-rule") })

	_, err := c.Do(t.Context(), "CONFIG", "SET", "save", "3600 1")
	must(t, err)
	c.want("SET at-shutdown v", "OK")
	nd.restart("SHUTDOWN NOSAVE", map[string]string{"save": "3600 1"})
	if strings.Contains(nd.read("dump.rdb"), "at-shutdown") {
		t.Error("SHUTDOWN NOSAVE has saved")
	}
	dial(t, nd.addr()).want("SHUTDOWN", "EOF")
	contains(t, nd.read("dump.rdb"), "at-shutdown")
}

func TestRedisCLISavesTheCluster(t *testing.T) {
	nodetest.SkipHeavy(t)
	cli := testenv.Tool(t, "redis-cli")
	parallel(t)
	nodes := startCluster(t, 2, "replicas", "0", "cluster-secret", "a secret for the tests of SYNC")
	c, dir := dial(t, nodes[1].addr()), t.TempDir()
	host, port, _ := net.SplitHostPort(nodes[1].addr())
	c.writeEverywhere()
	_, err := c.Do(t.Context(), "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 7 end)")
	must(t, err)
	c.want("ACL SETUSER all on >pw %R~* +sync +replconf", "OK")
	c.want("ACL SETUSER some on >pw ~k1* +@all", "OK")
	save := func(user, option string) string {
		out, _ := testenv.Command(cli, "-h", host, "-p", port, "--user", user, "--pass", "pw", option, filepath.Join(dir, "dump.rdb")).CombinedOutput()
		return string(out)
	}
	contains(t, save("some", "--rdb"), "NOPERM")
	contains(t, save("all", "--functions-rdb"), "finished with success")
	redis := dial(t, testenv.RedisServer(t, "--dir", dir))
	contains(t, redis.do("DBSIZE")+" "+redis.do("FCALL f 0"), "0 7")
	contains(t, save("all", "--rdb"), "finished with success")
	redis = dial(t, testenv.RedisServer(t, "--dir", dir))
	contains(t, redis.do("DBSIZE")+" "+redis.do("FCALL f 0"), "50 7")

	// A replica falls back from PSYNC to SYNC, and would discard its keys for the file.
	c.want("REPLCONF capa eof capa psync2", "OK")
	c.want("PSYNC ? -1", "cannot have Redis replicas")
	c.want("SYNC", "cannot have Redis replicas")
}
