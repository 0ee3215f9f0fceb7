package command

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// testChunkEncoder returns an encoder for an item in the slot of "k".
func testChunkEncoder(it store.Item, emit func([][]byte)) *ChunkEncoder {
	cursor := store.CursorOptions{Wanted: func() bool { return true }}
	return testTable.NewChunkEncoder(it, ChunkOptions{CursorOptions: cursor, Staging: []byte("{k}staging"), Emit: emit})
}

// A replica must get the same contents and encoding for any chunk size.
func TestChunkEncoder(t *testing.T) {
	cl := newCluster(1)
	long := strings.Repeat("v", 70)
	for i := range 150 {
		cl.text(fmt.Sprint("RPUSH {k}list ", long, i))
		cl.text(fmt.Sprint("SADD {k}set ", long, i))
		cl.text(fmt.Sprint("ZADD {k}zset ", float64(i%40)/7, " ", long, i))
		cl.text(fmt.Sprint("HSET {k}hash ", long, i, " ", i))
		cl.text(fmt.Sprint("XADD {k}stream ", i+1, "-1 f ", long))
	}
	cl.text("ZADD {k}zset inf a -inf b -0 c 1e-320 d")
	cl.text("HPEXPIREAT {k}hash 4000000000000 FIELDS 1 " + long + "7")
	cl.text("PEXPIREAT {k}set 4000000000000")
	cl.text("XGROUP CREATE {k}stream g 0")
	cl.text("XREADGROUP GROUP g c COUNT 20 STREAMS {k}stream >")
	from, slot := cl.nodes[0].KS, testSlot([]byte("{k}"))
	for _, bytes := range []int{1, 500, 1 << 20} {
		to := replica(1)
		from.LockSlot(slot)
		var items []store.Item
		from.Walk(slot, 0, 0, 1<<20, 0, func(it store.Item) { items = append(items, it) })
		for _, it := range items {
			if !IsChunkable(it, true) || IsChunkable(it, false) != (it.Type() != store.TypeStream) {
				t.Fatalf("%s is not chunkable", it.Key())
			}
			first := true
			ce := testChunkEncoder(it, func(args [][]byte) {
				to.Out = resp.Writer{}
				if !to.Apply(slot, 0, args) || resp.IsError(to.Out.B) {
					t.Fatalf("%.100q: %s", args, to.Out.B)
				}
				if want := first || string(args[0]) == "DEL"; OverwritesKey(args) != want {
					t.Errorf("%.60q overwrites its key: %v", args, !want)
				}
				first = false
			})
			for n := 0; !ce.Next(it, bytes); n++ {
				if n > 1000 {
					t.Fatalf("%s does not end", it.Key())
				}
			}
		}
		from.UnlockSlot(slot)
		want, got := dump(from), dump(to.KS)
		for at, value := range want {
			if got[at] != value {
				t.Errorf("chunks of %d bytes: %s is\n%.300v\nnot\n%.300v", bytes, at.Key, got[at], value)
			}
		}
	}
}

// An arbitrary stream chunk must either be rejected or leave a valid stream.
func FuzzExtend(f *testing.F) {
	cl := newCluster(1)
	for i := range 5 {
		cl.text(fmt.Sprint("XADD s ", i+10, "-1 f v"))
	}
	dumped := []byte(cl.text("DUMP s"))
	dumped = dumped[bytes.IndexByte(dumped, '\n')+1 : len(dumped)-2]
	f.Add(dumped[:len(dumped)-10]) // without its footer
	f.Add([]byte("anything"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		cl := newCluster(1)
		cl.text("XADD s 5-1 f v")
		args := [][]byte{restoreName, []byte("s"), []byte("0"), rdb.AppendFooter(bytes.Clone(payload), 0), absttlName, extendName}
		cl.nodes[0].Out = resp.Writer{}
		if !cl.nodes[0].Apply(testSlot(args[1]), 0, args) {
			t.Fatal("the effect is not known")
		}
		for _, line := range []string{"XLEN s", "XRANGE s - +", "XREVRANGE s + -", "XINFO STREAM s", "XTRIM s MAXLEN 1"} {
			if reply := cl.text(line); resp.IsError([]byte(reply)) {
				t.Errorf("%s: %q", line, reply)
			}
		}
	})
}
