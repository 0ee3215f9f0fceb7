package persistence

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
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
			run(t, 3, nil, func(c *cluster) { moveInSnapshots(c, move) })
		})
	}
}

func moveInSnapshots(c *cluster, move keyMove) {
	const fillers, marker = 2000, "filler-value" // 4 MB, of which a snapshot queues one for a disk that hangs
	primary, replica := c.nodes[0], c.nodes[1]
	tag, other := "{"+c.keyOn("key", primary, replica)+"}", c.keyOn("other", c.nodes[2])
	db, keys := move.at(tag, 0)
	fill := []string{fmt.Sprint("SELECT ", db)}
	for i := range fillers {
		fill = append(fill, fmt.Sprint("SET ", tag, "filler", i, " ", marker, garbage))
	}
	for _, key := range keys { // RENAME of a string or a listpack would be replicated by value
		fill = append(fill, "HSET "+key+" field "+garbage[:600])
	}
	primary.want(":1|", fill...)
	for step := range 2 {
		replica.disk.SetWriteRate(100 * slowDisk)
		c.await("the end of the last snapshot", func() bool { return len(replica.segments()) == 1 })
		pause(lossWindow)
		replica.disk.HangAt(marker)
		replica.wantNoError("BGREWRITEAOF")
		c.await("the snapshot to reach the slot", replica.disk.Hangs)
		// The transaction also syncs the journal, with the part of the snapshot before it.
		lines, transaction := move.commands(tag, step), []string{"SELECT 9", "MULTI", "INCR " + tag, "INCR " + other, "EXEC"}
		if move.atomic {
			transaction = slices.Concat([]string{"MULTI"}, lines, []string{"SELECT 9"}, transaction[2:])
		} else {
			primary.want("+OK|", lines...)
		}
		reply := primary.background(transaction...)
		pause(10 * syncTime)
		replica.disk.SetWriteRate(4 * slowDisk)
		replica.disk.Resume()
		if got := <-reply; !strings.HasSuffix(got, fmt.Sprintf("|:%d|:%[1]d|", step+1)) {
			c.t.Fatalf("the transaction returns %q", got)
		}
	}
	cutPower(c.nodes...)
	last := replica.disk.Files()[slices.Max(replica.segments())]
	if copied := bytes.Count(last, []byte(marker)); copied == 0 || copied >= fillers {
		c.t.Fatalf("the power cut has missed the slot's snapshot, which has %d keys", copied)
	}
	primary.disk.SetFiles(nil)
	replica.disk.SetWriteRate(100 * slowDisk)
	c.restartAll()
	db, keys = move.at(tag, 2)
	replica.want(fmt.Sprintf(":%d|", movedKeys), fmt.Sprint("SELECT ", db), "EXISTS "+strings.Join(keys, " "))
	replica.want(fmt.Sprintf(":%d|", movedKeys+fillers), fmt.Sprint("SELECT ", db), "DBSIZE")
	replica.want("*2|$1|2|$1|2|", "SELECT 9", "MGET "+tag+" "+other)
}
