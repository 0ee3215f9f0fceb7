package persistence

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/replay"
)

// exported returns the serialized values that cachectl export finds in some journals.
func exported(t *testing.T, journals ...map[string][]byte) (values [][]byte) {
	t.Helper()
	j := replay.Journals{Warn: func(err error) error { return err }}
	for _, files := range journals {
		dir := t.TempDir()
		for name, data := range files {
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		j.Dirs = append(j.Dirs, dir)
	}
	if err := j.Dump(t.Context(), 0, func(k replay.Key) error { values = append(values, bytes.Clone(k.Value)); return nil }); err != nil {
		t.Fatal(err)
	}
	return values
}

// One disk returns from an older image, and the other copy returns too late. The rollback is reported, and the newer
// journal is kept.
func TestVirtualBypassedJournalIsSetAside(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *cluster) {
		old, late := c.nodes[0], c.nodes[2]
		key := c.keyOn("key", old, late)
		old.want("+OK|", "SET "+key+" old")
		image := old.disk.Files()
		old.want("+OK|", "SET "+key+" new")
		cutPower(c.nodes...)
		old.disk.SetFiles(image)
		start(c.others(late)...)
		old.awaitReply(bulk("old"), "GET "+key)
		late.start()
		c.awaitHealthy()
		if s := late.status(); !strings.Contains(s.Health.Reason, "writes may be lost") || s.RollbackEpoch == 0 {
			c.t.Errorf("the status is %s", s.Raw)
		}
		if old.disk.Aside(journal.Bypassed) != nil {
			c.t.Error("a journal that was restored is set aside")
		}
		if got := exported(c.t, late.disk.Aside(journal.Bypassed), image); len(got) != 1 || !bytes.HasSuffix(got[0], []byte("new")) {
			c.t.Errorf("exported %q", got)
		}
	})
}
