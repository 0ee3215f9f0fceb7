package config

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSaveRulesTurnTheJournalOn(t *testing.T) {
	for _, tc := range []struct {
		file    string
		on, off bool // the node's vote on appendonly
		warning string
	}{
		{file: "save 900 1", on: true},
		{file: "save 900 1\nappendonly no", on: true},
		{file: "save 900 1\nsave \"\""},
		{file: "save \"\"\nappendonly no\ndbfilename dump.rdb", off: true},
		{file: "appendonly yes", on: true},
		{file: "appendonly yes\ndbfilename dump.rdb", on: true},
		{file: "appendonly no\ndbfilename dump.rdb", on: true, warning: "Redis's default rules apply"},
		{file: "maxmemory 1gb", warning: "a restart of all nodes loses them"},
		{file: "appendonly no", off: true, warning: "a restart of all nodes loses them"},
		{file: "appendonly no\nnew-cluster-density yes", off: true},
	} {
		c, err := parseText(t, tc.file)
		if err != nil || (c.AppendOnly == Yes) != tc.on || c.NoAppendOnly != tc.off {
			t.Errorf("%q: appendonly %v, explicit no %v: %v", tc.file, c.AppendOnly, c.NoAppendOnly, err)
		}
		if got := c.SaveWarning(tc.on); !strings.Contains(got, tc.warning) || (got == "") != (tc.warning == "") {
			t.Errorf("%q: warnings %q", tc.file, got)
		}
	}
	t.Setenv("RINGCACHE_SAVE", "60 5 99999999999 0")
	c := parse(t, "--appendonly", "no")
	if want := []SaveRule{{time.Minute, 5}, {(1<<31 - 1) * time.Second, 0}}; c.AppendOnly != Yes || !slices.Equal(c.SaveRules(), want) {
		t.Errorf("appendonly %v, rules %v", c.AppendOnly, c.SaveRules())
	}
}

func TestSampleConfigGetsNoWarningAboutSave(t *testing.T) {
	c, _, err := Parse([]string{filepath.Join("..", "..", "deploy", "systemd", "ringcache.conf")}, "", "", io.Discard)
	if err != nil || c.SaveWarning(false) != "" || c.AppendOnly == Yes {
		t.Errorf("appendonly %v, warnings %q: %v", c.AppendOnly, c.SaveWarning(false), err)
	}
}

func TestDBFilenameIsAFileOfItsOwn(t *testing.T) {
	open := NewStore(parse(t, "--enable-protected-configs", "yes", "--logfile", "node.log"))
	ignored := func(name string) { // as in version 0.3.0
		st := NewStore(Default())
		err := st.Set(pairs("dbfilename", name))
		if c := st.Load(); err != nil || c.DBFilename != "dump.rdb" || c.WantsRDB() || !strings.Contains(warnings(c), "no effect") {
			t.Errorf("by default, CONFIG SET of %q gives the file %q, and the warnings %q: %v", name, c.DBFilename, warnings(c), err)
		}
	}
	ignored("index.php")
	for _, name := range []string{"../x.rdb", "/x.rdb", `a\b`, "..", "raft.db", "Node.JSON", "journal", "lock", "node.log", SaveRulesFile} {
		if err := open.Set(pairs("dbfilename", name)); err == nil {
			t.Errorf("CONFIG SET accepts %q", name)
		}
		ignored(name)
		c := parse(t, "--dbfilename", name, "--logfile", "node.log")
		if c.DBFilename != "dump.rdb" || c.WantsRDB() || !strings.Contains(warnings(&c), "neither loads nor writes "+name) {
			t.Errorf("the flag %q gives the file %q, and the warnings %q", name, c.DBFilename, warnings(&c))
		}
	}
	if c := parse(t, "--logfile", "dump.rdb"); c.DBFilename != "" {
		t.Errorf("the log is also the RDB file %q", c.DBFilename)
	}
	if err := open.Set(pairs("dbfilename", "other.rdb")); err != nil || !open.Load().WantsRDB() {
		t.Errorf("another name: %v", err)
	}
	if err := NewStore(Default()).Set(pairs("dbfilename", "other.rdb")); err != nil {
		t.Errorf("by default: %v", err)
	}
	closed := NewStore(parse(t, "--enable-protected-configs", "no"))
	if err := closed.Set(pairs("dbfilename", "other.rdb")); err == nil || !strings.HasSuffix(err.Error(), "can't set protected config") {
		t.Errorf("with protection: %v", err)
	}
}
