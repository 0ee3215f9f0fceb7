package command

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// zsetContents returns a canonical text form of a large sorted set, which distinguishes -0 from 0.
func zsetContents(it store.Item) string {
	s := store.ScoresOf(it)
	var b strings.Builder
	members := s.Range(0, s.Len(), false)
	for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
		b.Write(e.Append(nil))
		b.WriteByte(0)
		b.WriteString(string(decimal.Append(nil, f)))
		if math.Signbit(f) {
			b.WriteByte('-')
		}
		b.WriteByte(0)
	}
	return b.String()
}

// Covers features that the reference Redis lacks, and cases that random commands miss.
func TestZsetReplies(t *testing.T) {
	for _, script := range [][][2]string{
		{
			{"ZADD k 1 a 2 b 2.5 c", ":3"},
			{"ZRANK k b WITHSCORE", "*2|:1|$1|2"},
			{"ZREVRANK k c withscore", "*2|:0|$3|2.5"},
			{"ZRANK k x WITHSCORE", "*-1"},
			{"ZRANK nosuch x WITHSCORE", "*-1"},
			{"ZRANK k b WITHSCORES", "-ERR syntax error"},
			{"ZRANK k b WITHSCORE x", "-ERR wrong number of arguments for 'zrank' command"},
			{"ZREVRANK k b WITHSCORE x", "-ERR wrong number of arguments for 'zrevrank' command"},
		},
		{{"SET k v", "+OK"}, {"ZRANK k b WITHSCORE", "-WRONGTYPE Operation against a key holding the wrong kind of value"}},
		{
			{"ZADD k 1 a", ":1"},
			{"ZRANDMEMBER k -4194305", "-ERR value is out of range"},
			{"ZRANDMEMBER k -2", "*2|$1|a|$1|a"},
			{"ZRANDMEMBER k -2 WITHSCORES", "*4|$1|a|$1|1|$1|a|$1|1"},
		},
		{{"ZADD k -0 a", ":1"}, {"ZSCORE k a", "$1|0"}, {"ZINCRBY k -0 a", "$1|0"}},
	} {
		cl := newCluster(1)
		for _, line := range script {
			wantReply(t, cl, line[0], line[1])
		}
	}
	cl := newCluster(1)
	cl.proto = 3
	wantReply(t, cl, "ZADD k 1 a 2 b 2.5 c", ":3")
	wantReply(t, cl, "ZRANK k c WITHSCORE", "*2|:2|,2.5")
	wantReply(t, cl, "ZRANK k x WITHSCORE", "_")
}

// With mixed scores, a lexicographic range depends on the insertion history. A replica must still remove the same
// members.
func TestZremrangebylexReplays(t *testing.T) {
	rng := testenv.Rand(t)
	removed := false
	for range 50 {
		cl := newCluster(1)
		th := store.DefaultThresholds
		th.ZsetEntries = 0
		cl.nodes[0].KS.SetThresholds(th)
		for range 300 {
			cl.text(fmt.Sprintf("ZADD k %d m%d", rng.IntN(5), rng.IntN(400)))
		}
		synced := newCluster(1) // built in sorted order, so its structure differs
		payload := bulk(t, cl.do(args("DUMP", "k")...))
		synced.do(args("RESTORE", "k", 0, payload)...)
		mark := len(cl.sinks[0].effects)
		low := rng.IntN(400)
		if reply := cl.text(fmt.Sprintf("ZREMRANGEBYLEX k [m%d (m%d", low, low+rng.IntN(300))); reply != ":0\r\n" {
			removed = true
		}
		for _, e := range cl.sinks[0].effects[mark:] {
			synced.do(e.args...)
		}
		const look = "ZRANGE k 0 -1 WITHSCORES"
		if want, got := cl.text(look), synced.text(look); want != got {
			t.Fatalf("want %.300q, got %.300q", want, got)
		}
	}
	if !removed {
		t.Error("nothing was ever removed")
	}
}
