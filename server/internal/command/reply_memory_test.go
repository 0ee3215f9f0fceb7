package command

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/resp"
)

// fullNode has no memory for replies beyond the minimum.
type fullNode struct {
	limitNode
	replies ReplyMemory
}

func (n *fullNode) ReplyMemory() *ReplyMemory { return &n.replies }
func (*fullNode) Headroom() int64             { return 0 }
func (*fullNode) Keeps(int64) bool            { return false }
func (*fullNode) CollectFor(int64)            {}

// TestSearchResultsMustFit: a geospatial search needs memory for each member that it finds, unless COUNT excludes it.
func TestSearchResultsMustFit(t *testing.T) {
	cl := newCluster(1)
	args := []string{"GEOADD", "k", "1", "1", "nearest"}
	for i := range 90_000 {
		args = append(args, "1.001", "1", "m"+strconv.Itoa(i))
	}
	cl.runArgs(args...)
	cl.fill()
	wantReply(t, cl, "GEOSEARCH k FROMLONLAT 1 1 BYRADIUS 1 km", "-"+ErrNoMemoryForReply)
	if got := cl.runArgs("GEORADIUS", "k", "1", "1", "1", "km", "COUNT", "1"); got != "*1\r\n$7\r\nnearest\r\n" {
		t.Errorf("with COUNT: %.80q", got)
	}
}

// fill makes the first node a fullNode.
func (cl *cluster) fill() {
	node := new(fullNode)
	node.replies.Ledger, cl.nodes[0].Node = node, node
}

// TestWritesAskBeforeReturningValues covers each write whose reply may hold stored values. Each key has one value that
// does not fit, and most also have one that does.
func TestWritesAskBeforeReturningValues(t *testing.T) {
	cl, huge := newCluster(1), strings.Repeat("x", minRefusedReply+1)
	for _, args := range [][]string{
		{"SET", "string", huge},
		{"RPUSH", "list", huge},
		{"RPUSH", "short", "a", huge},
		{"SADD", "set", huge},
		{"SADD", "twins", huge, huge + "y"},
		{"ZADD", "zset", "1", huge},
		{"HSET", "hash", "huge", huge, "half", huge[:len(huge)*2/3]},
		{"JSON.SET", "json", "$", `["a","` + huge + `"]`},
		{"XADD", "stream", "1", "f", huge},
		{"XADD", "stream", "2", "f", huge[:len(huge)*2/3]},
	} {
		cl.runArgs(args...)
	}
	cl.text("XGROUP CREATE stream new 0")
	cl.text("XGROUP CREATE stream g 0")
	cl.text("XREADGROUP GROUP g c STREAMS stream >")
	cl.fill()
	cl.now += 10
	cl.sinks[0].effects = nil
	// These read a value, but return a few numbers or a status.
	covered := strings.Fields("rename renamenx move migrate smove pfmerge pfdebug json.numincrby json.nummultby json.numpowby json.toggle")
	for _, line := range []string{
		"getdel string", "getex string PERSIST", "getset string v", "set string v GET",
		"lpop list", "rpop list", "lpop list 1", "lmpop 1 list LEFT", "blpop list 0", "brpop list 0", "blmpop 0 1 list LEFT",
		"lmove list to LEFT LEFT", "blmove list to LEFT LEFT 0", "rpoplpush list to", "brpoplpush list to 0",
		"spop set", "spop set 2", "spop twins", "spop twins 1",
		"zpopmin zset", "zpopmax zset", "zmpop 1 zset MIN", "bzpopmin zset 0", "bzpopmax zset 0", "bzmpop 0 1 zset MIN",
		"hgetdel hash FIELDS 2 half huge", "hgetex hash EX 1 FIELDS 1 huge", "hgetex hash EX 1 FIELDS 2 half half",
		"json.arrpop json",
		"xreadgroup GROUP new c STREAMS stream >", "xautoclaim stream g other 0 -", "xclaim stream g other 0 1", "xclaim stream g other 0 2 2",
	} {
		args := strings.Fields(line)
		if got := cl.runArgs(args...); got != NoMemoryReply || len(cl.sinks[0].effects) > 0 {
			t.Fatalf("%s: got %.70q and %d effects", line, got, len(cl.sinks[0].effects))
		}
		covered = append(covered, args[0])
	}
	for i := range testTable.Len() {
		row := testTable.At(i)
		if returnsData := row.mayReturnData() && row.Flags&(Write|scripted|StoresResult) == Write; returnsData && !slices.Contains(covered, row.FullName()) {
			t.Errorf("%s may return values, and has no case", row.FullName())
		}
	}
	for _, line := range []string{
		"lpop short", "hgetdel hash FIELDS 2 half half", "json.arrpop json $ 0", "xclaim stream g other 5 2 2",
		"xclaim stream g other 999 1", "xclaim stream new other 0 1", "xclaim stream g other 0 1 JUSTID", "xautoclaim stream g c 0 - JUSTID",
	} {
		if got := cl.runArgs(strings.Fields(line)...); got[0] == '-' {
			t.Errorf("%s: %.70q", line, got)
		}
	}
}

// TestPopFromSetThatDoesNotFit: SPOP returns and replicates exactly the members that it has removed.
func TestPopFromSetThatDoesNotFit(t *testing.T) {
	const members, popped = 1100, MaxMembersPerEffect + 1
	cl, args := newCluster(1), []string{"SADD", "k"}
	for i := range members {
		args = append(args, strings.Repeat("x", 4000)+strconv.Itoa(i))
	}
	cl.runArgs(args...)
	cl.fill()
	cl.sinks[0].effects = nil
	got := cl.runArgs("SPOP", "k") + cl.runArgs("SPOP", "k", strconv.Itoa(popped))
	var want resp.Writer
	for i, e := range cl.sinks[0].effects {
		for _, member := range e.args[2:] {
			want.Bulk(member)
			wantReply(t, cl, "SISMEMBER k "+string(member), ":0")
		}
		if i == 0 {
			want.Set(popped)
		}
	}
	if got != string(want.B) {
		t.Errorf("the replies have %d bytes, and the effects make for %d", len(got), len(want.B))
	}
	wantReply(t, cl, "SCARD k", ":"+strconv.Itoa(members-popped-1))
}

func TestPositionsMustFit(t *testing.T) {
	cl := newCluster(1)
	cl.runArgs(append([]string{"RPUSH", "k"}, slices.Repeat([]string{"1"}, minRefusedReply/8)...)...)
	cl.fill()
	if got := cl.runArgs("LPOS", "k", "1", "COUNT", "0"); got != NoMemoryReply {
		t.Errorf("got %.70q", got)
	}
	wantReply(t, cl, "LPOS k 1 COUNT 1", "*1|:0")
}
