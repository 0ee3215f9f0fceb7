package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

// diskFactor is how many times a node's data its journal can take, at the end of a compaction.
const diskFactor = 3

// maxAside limits Node.JournalsAside.
const maxAside = 16

const asideAction = "They may have keys that the cluster lacks: `cachectl export FILE DIR` saves those. Then move the directories off the disk, because no node deletes them."

func journalsText(f *Facts) string {
	if p := f.Status.Persistence; p.AppendOnly {
		return "All journals work, with appendfsync " + p.AppendFsync + "."
	}
	return "Persistence is off: keys do not survive a restart of all nodes."
}

// plainMemory returns the size of the node's data in a journal or a full sync.
func (n *Node) plainMemory() int64 { return n.MemoryUsed + n.MemorySaved }

func journals(f *Facts) (list []Finding) {
	for i := range f.Status.Nodes {
		switch n := &f.Status.Nodes[i]; n.Journal.State {
		case client.JournalFailed:
			action := "Free up space on the disk, or repair it. The node retries automatically. Do not restart it before that."
			if n.Journal.Intact {
				action = "Delete keys, or enlarge the disk. The journal has all writes, and the node recovers automatically."
			}
			list = addFinding(list, Problem, n.Addr, fmt.Sprintf("The journal has failed: %q.", n.Journal.Problem), action)
		case client.JournalStarting:
			list = addFinding(list, Note, n.Addr, "The first snapshot is being written, so the keys are not on disk yet.", "Run `cachectl wait`.")
		case client.JournalLoading, client.JournalLoaded:
			list = addFinding(list, Note, n.Addr, "The node is restoring its slots from its journal.", "Run `cachectl wait`.")
		}
	}
	tooSmall := func(n *Node, data int64) bool {
		return f.Status.Persistence.AppendOnly && n.DiskTotal > 0 && n.DiskTotal/diskFactor < data
	}
	return slices.Concat(list, rdbFiles(f),
		f.checkNodes(Problem, "If you need their keys, run `cachectl import --merge FILE`. Then move the files away.", func(n *Node) string {
			return textIf(len(n.RedisFiles) > 0, "Files of Redis were not loaded: %q.", n.RedisFiles)
		}),
		f.checkNodes(Problem, "Check the disk, and replace the node if the disk is at fault. A restart clears this finding.", func(n *Node) string {
			return textIf(n.JournalDamage != "", "The journal was damaged when the node started: %q.", n.JournalDamage)
		}),
		f.checkNodes(Note, asideAction, func(n *Node) string {
			return textIf(len(n.JournalsAside) > 0, "Journals were set aside, and take %s: %s.", humanize.Bytes(n.AsideBytes), strings.Join(n.JournalsAside, ", "))
		}),
		f.checkNodes(Problem, "Enlarge the disk.", func(n *Node) string {
			return textIf(tooSmall(n, n.plainMemory()), "The disk has %s, and the journal can take three times the data, which is %s.", humanize.Bytes(n.DiskTotal), humanize.Bytes(n.plainMemory()))
		}),
		f.checkNodes(Note, "Enlarge the disk, or lower `maxmemory`.", func(n *Node) string {
			return textIf(tooSmall(n, n.MemoryLimit) && !tooSmall(n, n.plainMemory()),
				"The disk has %s, and the journal can take three times maxmemory, which is %s.", humanize.Bytes(n.DiskTotal), humanize.Bytes(n.MemoryLimit))
		}),
	)
}

// rdbFiles checks that save rules take effect, and that no RDB file becomes stale unnoticed.
func rdbFiles(f *Facts) []Finding {
	p := f.Status.Persistence
	return slices.Concat(
		f.checkNodes(Problem, "Run `CONFIG SET appendonly yes`, or `CONFIG SET save \"\"` on these nodes.", func(n *Node) string {
			return textIf(n.RDB.HasRules && !p.AppendOnly && p.Pending == "", "Save rules ask for persistence, but appendonly is off.")
		}),
		f.checkNodes(Problem, "Remove the cause, and run `BGSAVE` on these nodes.", func(n *Node) string {
			return textIf(n.RDB.Problem != "", "The last save to %q has failed: %q.", n.RDB.Name, n.RDB.Problem)
		}),
		f.checkNodes(Note, "A backup job must run `BGSAVE` before it copies the file. Delete a file that nothing needs.", func(n *Node) string {
			unattended := !n.RDB.Modified.IsZero() && !n.RDB.HasRules
			return textIf(unattended, "%q is from %s, and no save rule keeps it current.", n.RDB.Name, n.RDB.Modified.UTC().Format(time.RFC3339))
		}),
	)
}
