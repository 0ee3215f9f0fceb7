package persistence

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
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

// The node with the newer copy is partitioned, and returns without a restart. Its journal is set aside once.
func TestVirtualRunningJournalIsSetAside(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *cluster) {
		old, late := c.nodes[0], c.nodes[2]
		key := c.keyOn("key", old, late)
		old.want("+OK|", "SET "+key+" old")
		image := old.disk.Files()
		old.want("+OK|", "SET "+key+" new")
		late.nic.down.Store(true)
		cutPower(old)
		old.disk.SetFiles(image)
		old.start()
		old.awaitReply(bulk("old"), "GET "+key)
		late.nic.down.Store(false)
		c.awaitHealthy()
		c.restartAll()
		if got := exported(c.t, late.disk.Aside(journal.Bypassed)); len(got) != 1 || !bytes.HasSuffix(got[0], []byte("new")) {
			c.t.Errorf("exported %q", got)
		}
	})
}

// With --auto-remove-after, each long outage would otherwise leave another journal on the disk.
func TestVirtualRemovedJournalIsSuperseded(t *testing.T) {
	checkOnly(t)
	run(t, 3, nil, func(c *cluster) {
		first, removed := c.nodes[0], c.nodes[2]
		id := strings.Split(removed.do("CLUSTER MYID"), "|")[1]
		cutPower(removed)
		first.awaitReply("+OK|", "CLUSTER FORGET "+id)
		removed.start()
		c.awaitHealthy()
		if removed.disk.Aside(journal.Foreign) != nil {
			c.t.Error("the journal is set aside, although other nodes have its slots")
		}
	})
}

func TestVirtualRecoveryWithoutQuorumRecordsBypass(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always"}, func(c *cluster) {
		survivor, abandoned := c.nodes[0], c.nodes[1]
		survivor.want("+OK|", "SET "+c.keyOn("key", abandoned, c.nodes[2])+" last")
		cutPower(c.nodes...)
		survivor.start()
		c.await("a recovery", func() bool {
			var r client.Recovery
			survivor.doJSON("CLUSTER RECOVER PLAN", &r)
			return r.Plan != "" && survivor.do("CLUSTER RECOVER START " + r.Plan)[0] == '$'
		})
		survivor.awaitReply(":0|", "DBSIZE")
		start(c.nodes...)
		c.awaitHealthy()
		if s := survivor.status(); s.RollbackEpoch == 0 {
			c.t.Errorf("no rollback is recorded, and the health is %+v", s.Health)
		}
		if got := exported(c.t, abandoned.disk.Aside(journal.Foreign)); len(got) != 1 {
			c.t.Errorf("exported %q", got)
		}
	})
}
