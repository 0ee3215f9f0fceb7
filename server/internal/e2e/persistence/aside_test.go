package persistence

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/boottest"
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
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		old, late := c.Nodes[0], c.Nodes[2]
		key := c.KeyOn("key", old, late)
		old.Want("+OK|", "SET "+key+" old")
		image := old.Disk.Files()
		old.Want("+OK|", "SET "+key+" new")
		boottest.CutPower(c.Nodes...)
		old.Disk.SetFiles(image)
		boottest.Start(c.Others(late)...)
		old.AwaitReply(bulk("old"), "GET "+key)
		late.Start()
		c.AwaitHealthy()
		if s := late.Status(); !strings.Contains(s.Health.Reason, "writes may be lost") || s.RollbackEpoch == 0 {
			c.T.Errorf("the status is %s", s.Raw)
		}
		if old.Disk.Aside(journal.Bypassed) != nil {
			c.T.Error("a journal that was restored is set aside")
		}
		if got := exported(c.T, late.Disk.Aside(journal.Bypassed), image); len(got) != 1 || !bytes.HasSuffix(got[0], []byte("new")) {
			c.T.Errorf("exported %q", got)
		}
	})
}

// The node with the newer copy is partitioned, and returns without a restart. Its journal is set aside once.
func TestVirtualRunningJournalIsSetAside(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		old, late := c.Nodes[0], c.Nodes[2]
		key := c.KeyOn("key", old, late)
		old.Want("+OK|", "SET "+key+" old")
		image := old.Disk.Files()
		old.Want("+OK|", "SET "+key+" new")
		late.Mute(true)
		boottest.CutPower(old)
		old.Disk.SetFiles(image)
		old.Start()
		old.AwaitReply(bulk("old"), "GET "+key)
		late.Mute(false)
		c.AwaitHealthy()
		c.RestartAll()
		if got := exported(c.T, late.Disk.Aside(journal.Bypassed)); len(got) != 1 || !bytes.HasSuffix(got[0], []byte("new")) {
			c.T.Errorf("exported %q", got)
		}
	})
}

// With --auto-remove-after, each long outage would otherwise leave another journal on the disk.
func TestVirtualRemovedJournalIsSuperseded(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, nil, func(c *boottest.Cluster) {
		first, removed := c.Nodes[0], c.Nodes[2]
		id := strings.Split(removed.Do("CLUSTER MYID"), "|")[1]
		boottest.CutPower(removed)
		first.AwaitReply("+OK|", "CLUSTER FORGET "+id)
		removed.Start()
		c.AwaitHealthy()
		if removed.Disk.Aside(journal.Foreign) != nil {
			c.T.Error("the journal is set aside, although other nodes have its slots")
		}
	})
}

func TestVirtualRecoveryWithoutQuorumRecordsBypass(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		survivor, abandoned := c.Nodes[0], c.Nodes[1]
		survivor.Want("+OK|", "SET "+c.KeyOn("key", abandoned, c.Nodes[2])+" last")
		boottest.CutPower(c.Nodes...)
		survivor.Start()
		c.Await("a recovery", func() bool {
			var r client.Recovery
			survivor.DoJSON("CLUSTER RECOVER PLAN", &r)
			return r.Plan != "" && survivor.Do("CLUSTER RECOVER START " + r.Plan)[0] == '$'
		})
		survivor.AwaitReply(":0|", "DBSIZE")
		boottest.Start(c.Nodes...)
		c.AwaitHealthy()
		if s := survivor.Status(); s.RollbackEpoch == 0 {
			c.T.Errorf("no rollback is recorded, and the health is %+v", s.Health)
		}
		if got := exported(c.T, abandoned.Disk.Aside(journal.Foreign)); len(got) != 1 {
			c.T.Errorf("exported %q", got)
		}
	})
}
