package persistence

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/boottest"
)

// movedKeys is how many keys move during a snapshot. Some of them cross its cursor, whatever the hash function is.
const movedKeys = 200

// keyMove is a way to move keys in two steps.
type keyMove struct {
	swapDB bool // from database 2 to 1 to 0; otherwise they are renamed
	atomic bool // in a transaction with another node
}

// at returns the database and the names of the keys after that many steps.
func (m keyMove) at(tag string, steps int) (db int, keys []string) {
	if m.swapDB {
		db, steps = 2-steps, 0
	}
	for i := range movedKeys {
		keys = append(keys, fmt.Sprint(tag, steps, ":", i))
	}
	return db, keys
}

func (m keyMove) commands(tag string, step int) (lines []string) {
	fromDB, from := m.at(tag, step)
	toDB, to := m.at(tag, step+1)
	if m.swapDB {
		return []string{fmt.Sprint("SWAPDB ", fromDB, " ", toDB)}
	}
	for i := range from {
		lines = append(lines, "RENAME "+from[i]+" "+to[i])
	}
	return lines
}

// Keys move while a replica's snapshot is in the middle of their slot. One such snapshot is completed, and power fails
// during the next. Only the replica's journal is left.
func TestVirtualKeysMoveInReplicaSnapshot(t *testing.T) {
	checkOnly(t)
	for name, move := range map[string]keyMove{"RENAME": {}, "SWAPDB": {swapDB: true}, "transaction": {atomic: true}} {
		t.Run(name, func(t *testing.T) {
			boottest.Run(t, 3, nil, func(c *boottest.Cluster) { moveInSnapshots(c, move) })
		})
	}
}

func moveInSnapshots(c *boottest.Cluster, move keyMove) {
	const fillers, marker = 2000, "filler-value" // 4 MB, of which a snapshot queues one for a disk that hangs
	primary, replica := c.Nodes[0], c.Nodes[1]
	tag, other := "{"+c.KeyOn("key", primary, replica)+"}", c.KeyOn("other", c.Nodes[2])
	db, keys := move.at(tag, 0)
	fill := []string{fmt.Sprint("SELECT ", db)}
	for i := range fillers {
		fill = append(fill, fmt.Sprint("SET ", tag, "filler", i, " ", marker, garbage))
	}
	for _, key := range keys { // RENAME of a string or a listpack would be replicated by value
		fill = append(fill, "HSET "+key+" field "+garbage[:600])
	}
	primary.Want(":1|", fill...)
	for step := range 2 {
		replica.Disk.SetWriteRate(100 * slowDisk)
		c.Await("the end of the last snapshot", func() bool { return len(replica.Segments()) == 1 })
		boottest.Pause(lossWindow)
		replica.Disk.HangAt(marker)
		replica.WantNoError("BGREWRITEAOF")
		c.Await("the snapshot to reach the slot", replica.Disk.Hangs)
		// The transaction also syncs the journal, with the part of the snapshot before it.
		lines, transaction := move.commands(tag, step), []string{"SELECT 9", "MULTI", "INCR " + tag, "INCR " + other, "EXEC"}
		if move.atomic {
			transaction = slices.Concat([]string{"MULTI"}, lines, []string{"SELECT 9"}, transaction[2:])
		} else {
			primary.Want("+OK|", lines...)
		}
		reply := primary.Background(transaction...)
		boottest.Pause(10 * boottest.SyncTime)
		replica.Disk.SetWriteRate(4 * slowDisk)
		replica.Disk.Resume()
		if got := <-reply; !strings.HasSuffix(got, fmt.Sprintf("|:%d|:%[1]d|", step+1)) {
			c.T.Fatalf("the transaction returns %q", got)
		}
	}
	boottest.CutPower(c.Nodes...)
	last := replica.Disk.Files()[slices.Max(replica.Segments())]
	if copied := bytes.Count(last, []byte(marker)); copied == 0 || copied >= fillers {
		c.T.Fatalf("the power cut has missed the slot's snapshot, which has %d keys", copied)
	}
	primary.Disk.SetFiles(nil)
	replica.Disk.SetWriteRate(100 * slowDisk)
	c.RestartAll()
	db, keys = move.at(tag, 2)
	replica.Want(fmt.Sprintf(":%d|", movedKeys), fmt.Sprint("SELECT ", db), "EXISTS "+strings.Join(keys, " "))
	replica.Want(fmt.Sprintf(":%d|", movedKeys+fillers), fmt.Sprint("SELECT ", db), "DBSIZE")
	replica.Want("*2|$1|2|$1|2|", "SELECT 9", "MGET "+tag+" "+other)
}
