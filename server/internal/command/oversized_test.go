package command

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// runWithLong runs commands, separated by "|", in which LONG stands for 100 bytes.
func runWithLong(cl *cluster, lines string) {
	for line := range strings.SplitSeq(strings.ReplaceAll(lines, "LONG", strings.Repeat("x", 100)), "|") {
		cl.do(words(line)...)
	}
}

// Nodes of earlier releases keep these collections in tables, so nothing that leaves the node may be a listpack.
func TestOversizedTravelsAsTable(t *testing.T) {
	for _, tc := range []struct {
		lines, encoding string
		code            rdb.Type
	}{
		{"HSET k a 1 b LONG", "$9|hashtable", rdb.TypeHash},
		{"HSET k a 1|HSET k LONG 2|HDEL k LONG", "$9|hashtable", rdb.TypeHash},
		{"SADD k LONG a", "$9|hashtable", rdb.TypeSet},
		{"SADD k 1 2|SADD k LONG|SREM k LONG", "$9|hashtable", rdb.TypeSet},
		{"SADD j a LONG|SUNIONSTORE k j", "$9|hashtable", rdb.TypeSet},
		{"ZADD k 0.1 a 1.5 LONG|ZREM k LONG", "$8|skiplist", rdb.TypeZset2},
		{"ZADD j 0.1 a 1.5 LONG|ZUNIONSTORE k 1 j", "$8|skiplist", rdb.TypeZset2},
	} {
		cl := newCluster(1)
		runWithLong(cl, tc.lines+"|COPY k copy")
		c := cl.nodes[0]
		for _, key := range []string{"k", "copy"} {
			wantReply(t, cl, "OBJECT ENCODING "+key, tc.encoding)
			it := c.KS.Lookup(c.KS.Ref(testSlot([]byte(key)), 0, []byte(key)), cl.now, store.Expired)
			if it.Object() != nil {
				t.Errorf("%s: %s is a table", tc.lines, key)
			}
			check := func(args [][]byte) {
				if rdb.Type(args[3][0]) != tc.code || !bytes.Equal(args[len(args)-1], largeName) {
					t.Errorf("%s: the effect is %q", tc.lines, args)
				}
			}
			check(c.Table.restoreEffect(it))
			(&KeyEncoder{Table: testTable}).Emit(it, check)
			if code := rdb.Type(c.Table.appendValue(nil, it)[0]); code != tc.code {
				t.Errorf("%s: DUMP has the type %d", tc.lines, code)
			}
		}
		if diff := cmp.Diff(dump(c.KS), replayed(t, cl.sinks[0].effects)); diff != "" {
			t.Errorf("%s: a replica differs:\n%s", tc.lines, diff)
		}
	}
}

func TestOversizedRepliesAsTable(t *testing.T) {
	for _, tc := range []struct{ lines, read, want string }{
		{"ZADD k 1 LONG -0 a", "ZSCORE k a", "$2|-0"},
		{"ZADD k -0 a 1 LONG", "ZSCORE k a", "$1|0"}, // it was a listpack first
		{"ZADD k 1 LONG 0.1 a", "ZSCAN k 0 MATCH a", "*2|$1|0|*2|$1|a|$19|0.10000000000000001"},
		{"HSET k a LONG|HEXPIRE k 100 FIELDS 1 a", "OBJECT ENCODING k", "$9|hashtable"},
	} {
		cl := newCluster(1)
		runWithLong(cl, tc.lines)
		wantReply(t, cl, tc.read, tc.want)
	}
}

// With unequal scores, a listpack and a tree find different members in a range of names.
func TestOversizedLexRemovalNamesItsMembers(t *testing.T) {
	cl := newCluster(1)
	runWithLong(cl, "ZADD k 1 b 2 a 3 LONG|ZREMRANGEBYLEX k - [c")
	effects := cl.sinks[0].effects
	if last := effects[len(effects)-1].args; string(last[0]) != "ZREM" {
		t.Errorf("the effect is %q", last)
	}
}
