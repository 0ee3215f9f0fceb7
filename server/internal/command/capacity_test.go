package command

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// fullShard is a node whose keys all map to one small shard, with a replica of half the capacity.
type fullShard struct {
	t        *testing.T
	rnd      *rand.Rand
	node     *Ctx
	replica  *Ctx
	sink     recorder
	behind   bool // the replica has refused an effect
	refusals int
}

// oneShard maps keys to two slots of the same shard.
func oneShard(key []byte) uint16 { return 5 + testSlot(key)%2*store.Shards }

func newFullShard(t *testing.T, seed uint64, arena int) *fullShard {
	f := &fullShard{t: t, rnd: rand.New(rand.NewPCG(seed, 3))}
	side := func(arena int, sink store.Sink) *Ctx {
		ks := store.New(store.Options{Hash: testHash, Sink: sink, Arena: arena})
		t.Cleanup(ks.Close)
		return &Ctx{Env: Env{KS: ks, SlotOf: oneShard, Table: testTable, Owned: func(uint16) bool { return true }}, Call: Call{Now: testNow}}
	}
	f.node, f.replica = side(arena, &f.sink), side(arena/2, nil)
	return f
}

// do runs a keyed command, and applies its effects to the replica until the replica rejects one.
func (f *fullShard) do(args ...[]byte) (refused bool) {
	c := f.node
	row := testTable.Lookup(args)
	if testTable.CheckError(args) != "" || row.Route != ByKey {
		return false
	}
	pos, err := row.KeyPositions(args, nil)
	if err != nil || len(pos) == 0 {
		return false
	}
	c.Args, c.Slot, c.Out = args, oneShard(args[pos[0]]), resp.Writer{}
	c.Execute(row)
	if !f.behind {
		for _, e := range f.sink.effects {
			f.replica.Out = resp.Writer{}
			if !f.replica.Apply(e.slot, e.db, e.args) {
				f.behind = true
				break
			}
		}
	}
	f.sink.effects = f.sink.effects[:0]
	if refused = string(c.Out.B) == "-"+resp.ErrOOM+"\r\n"; refused {
		f.refusals++
	}
	return refused
}

func (f *fullShard) text(format string, args ...any) (refused bool) {
	return f.do(bytes.Split(fmt.Appendf(nil, format, args...), []byte(" "))...)
}

// grow adds data to a random key.
func (f *fullShard) grow() (refused bool) {
	key, n := f.rnd.IntN(5000), f.rnd.IntN(1<<30)
	val := strings.Repeat("v", f.rnd.IntN(1<<f.rnd.IntN(13)))
	switch key % 7 {
	case 0:
		return f.text("HSET fill:%d %d x%s", key, n, val)
	case 1:
		return f.text("SADD fill:%d %d %s%d", key, n, val, n)
	case 2:
		return f.text("ZADD fill:%d %d %d %d %s%d", key, n, n, n, val, n)
	case 3:
		return f.text("RPUSH fill:%d %d x%s", key, n, val)
	case 4:
		return f.text("XADD fill:%d * field x%s", key, val)
	default:
		return f.text("SET fill:%d x%s", key, val)
	}
}

// change runs a random command that brings no new data, but may allocate.
func (f *fullShard) change() {
	key, other := f.rnd.IntN(5000), f.rnd.IntN(5000)
	switch f.rnd.IntN(12) {
	case 0, 1, 2:
		f.text("EXPIRE fill:%d 1000", key)
	case 3:
		f.text("PERSIST fill:%d", key)
	case 4:
		f.text("RENAME fill:%d fill:%d", key, other)
	case 5:
		f.text("COPY fill:%d fill:%d REPLACE", key, other)
	case 6:
		f.text("SUNIONSTORE fill:%d fill:%d fill:%d", key, key/7*7+1, other/7*7+1)
	case 7:
		f.text("ZUNIONSTORE fill:%d 2 fill:%d fill:%d", key, key/7*7+1, other/7*7+2)
	case 8:
		f.text("XGROUP CREATE fill:%d group 0", key/7*7+4)
	case 9:
		f.text("XREADGROUP GROUP group me STREAMS fill:%d >", key/7*7+4)
	case 10:
		f.text("SPOP fill:%d %d", key/7*7+1, other%20)
	default:
		f.text("LPOP fill:%d", key/7*7+3)
	}
}

// In a full shard every command must succeed or fail cleanly, also on a smaller replica. Deletes must always work.
func TestFullShardRandomCommands(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	seed := testenv.Seed(t)
	const arena, commands = 24 << 20, 40_000
	f := newFullShard(t, seed, arena)
	for !f.grow() {
	}
	gen := redisoracle.NewGen(seed, redisoracle.Options{CrossSlot: true, Families: []redisoracle.Family{
		redisoracle.Redis8, redisoracle.Valkey9,
		redisoracle.Strings, redisoracle.Keys, redisoracle.Hashes, redisoracle.HashTTL, redisoracle.Lists, redisoracle.Sets, redisoracle.Pops,
		redisoracle.Zsets, redisoracle.Geo, redisoracle.Bits, redisoracle.HLLs, redisoracle.Streams, redisoracle.Sort,
	}})
	for i := range commands {
		switch f.rnd.IntN(4) {
		case 0:
			f.do(gen.Next()...)
		case 1:
			f.change()
		default:
			f.grow()
		}
		if i%1000 == 0 {
			f.node.KS.MaintainSlice(time.Millisecond)
		}
	}
	if !f.behind || f.refusals < commands/100 {
		t.Errorf("%d of %d commands were refused, and the replica refused an effect: %v", f.refusals, commands, f.behind)
	}
	for key := range 5000 {
		if f.text("DEL fill:%d", key) {
			t.Fatal("DEL is refused")
		}
	}
	for f.node.KS.MaintainSlice(time.Hour) {
	}
	if f.text("SET key value") {
		t.Error("a write is refused though the shard is empty")
	}
}

// A short command or payload can create a value larger than all its keys.
func TestCapacityForAmplifyingCommands(t *testing.T) {
	f := newFullShard(t, 1, 16<<20)
	f.text("SET {a}text:1 %s", strings.Repeat("x", 10_000))
	f.text("RPUSH {a}list%s", strings.Repeat(" 1", 3000))
	if !f.text("SORT {a}list BY nosort GET {a}text:* STORE {a}other") { // 30 MB
		t.Errorf("SORT GET: %.100q", f.node.Out.B)
	}
	members := make([][]byte, 0, 1<<18)
	for i := range 1 << 18 {
		members = append(members, fmt.Append(nil, i))
	}
	payload := rdb.AppendLength(rdb.AppendType(nil, rdb.TypeSet), uint64(len(members)))
	for _, m := range members {
		payload = rdb.AppendString(payload, m) // 3 to 5 bytes encoded, about 20 in memory
	}
	if !f.do(args("RESTORE", "set", 0, rdb.AppendFooter(payload, 0))...) {
		t.Errorf("RESTORE: %.100q", f.node.Out.B)
	}
	if f.text("SET key value") || f.behind {
		t.Error("nothing was stored, and the shard is full")
	}
}

// alreadyApplied is a Deduplicator that treats every request as a duplicate.
type alreadyApplied struct{ Deduplicator }

func (alreadyApplied) Before(c *Ctx, _ []uint16) bool {
	c.Out.Simple("done")
	return true
}

// A duplicate must get its recorded reply even if the shard has filled up since.
func TestRetryInFullShard(t *testing.T) {
	f := newFullShard(t, 1, 8<<20)
	for i := 0; !f.text("SET key:%d %s", i, strings.Repeat("x", 1000)); i++ {
	}
	f.node.Dedup, f.node.Request = alreadyApplied{}, RequestID{ID: writeid.ID{Origin: 1, Number: 1}}
	if !f.text("APPEND key value") {
		t.Errorf("a new request is answered %q", f.node.Out.B)
	}
	f.node.Request.Retry = true
	for _, line := range []string{"APPEND key value", "MSET key value other value"} {
		if f.text("%s", line); string(f.node.Out.B) != "+done\r\n" {
			t.Errorf("%s, repeated: %q", line, f.node.Out.B)
		}
	}
}

// The capacity estimate must not reject a command just because it has many small keys.
func TestCapacityForManyKeys(t *testing.T) {
	f := newFullShard(t, 1, 64<<20)
	const keys = 5000
	mset, union := args("MSET"), args("SUNIONSTORE", "all")
	for i := range keys {
		mset = append(mset, args(fmt.Sprint("text", i), "value")...)
		union = append(union, args(fmt.Sprint("set", i))...)
		f.text("SADD set%d a%d", i, i)
	}
	for _, command := range [][][]byte{mset, mset, union, union} { // the second time, the destinations exist
		if f.do(command...) {
			t.Errorf("%s with %d keys is refused: the shard has %d bytes", command[0], len(command), f.node.KS.MemoryUsed())
		}
	}
}

// The capacity estimate of XREADGROUP and XAUTOCLAIM depends on the entries delivered, not on the stream's length.
func TestReadgroupOfLongStream(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const entries = 130_000 // too many to be pending in this shard
	f := newFullShard(t, 1, 8<<20)
	for range entries {
		if f.text("XADD stream * f v") {
			t.Fatal("the shard has no capacity for the stream")
		}
	}
	f.text("XGROUP CREATE stream group $")
	f.text("XADD stream * f v")
	for _, line := range []string{"XREADGROUP GROUP group me STREAMS stream >", "XAUTOCLAIM stream group other 0 0"} {
		if f.text("%s", line) || !bytes.Contains(f.node.Out.B, []byte("$1\r\nf\r\n$1\r\nv\r\n")) {
			t.Errorf("%s: %.100q", line, f.node.Out.B)
		}
	}
	f.text("XGROUP CREATE stream all 0")
	for _, line := range []string{
		"XREADGROUP GROUP all me STREAMS stream >", "XREADGROUP GROUP all me COUNT 0 STREAMS stream >", "XREADGROUP GROUP all me COUNT -1 STREAMS stream >",
	} {
		if !f.text("%s", line) {
			t.Errorf("%s is not refused: %.100q", line, f.node.Out.B)
		}
	}
	for _, line := range []string{
		"XREADGROUP GROUP all me COUNT 10 STREAMS stream >", "XREADGROUP GROUP group me COUNT 1000000 STREAMS stream >", "XREADGROUP GROUP all me NOACK STREAMS stream >",
	} {
		if f.text("%s", line) {
			t.Errorf("%s is refused", line)
		}
	}
}

// SUNION and SDIFF must work in a shard that has no capacity for a temporary set.
func TestReadsInFullShard(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	f := newFullShard(t, 1, 4<<20)
	f.text("SADD few other")
	f.text("SADD fewer another")
	members := 0
	for !f.text("SADD many member:%d", members) {
		members++
	}
	for line, want := range map[string]int{"SUNION many few fewer": members + 2, "SDIFF many few fewer": members} {
		f.text("%s", line)
		if n, _, ok := resp.ParseArray(f.node.Out.B); !ok || n != want {
			t.Errorf("%s: %.50q, want %d members", line, f.node.Out.B, want)
		}
	}
}

// SUNION and SDIFF must free temporary sets immediately, or reads could fill a shard faster than background cleanup.
func TestReadsFreeTemporarySets(t *testing.T) {
	cl := newCluster(1)
	add := args("SADD", "{s}many")
	for i := range 5000 {
		add = append(add, fmt.Append(nil, "member:", i))
	}
	cl.do(add...)
	cl.text("SADD {s}few other")
	cl.text("SADD {s}fewer another")
	ks := cl.nodes[0].KS
	used := ks.Memory().Active
	for _, line := range []string{"SUNION {s}many {s}few {s}fewer", "SDIFF {s}many {s}few {s}fewer"} {
		if reply := cl.text(line); !strings.HasPrefix(reply, "*500") {
			t.Errorf("%s: %.50q", line, reply)
		}
		if m := ks.Memory(); m.Pending != 0 || m.Active != used {
			t.Errorf("%s leaves %d structures, and %d bytes where %d were", line, m.Pending, m.Active, used)
		}
	}
}
