package command

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/feature"
	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// Random commands must answer as in Redis 8, also after the two servers have restored a DUMP of either.
func TestStreamsAsRedis8(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	conn, err := redisoracle.Dial(testenv.Redis8.Start(t, "--stream-node-max-entries", "3"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	redis, cl := &redisSession{t, conn}, newCluster(1)
	limits := store.DefaultThresholds
	limits.StreamLength = 3
	cl.nodes[0].KS.SetThresholds(limits)
	cl.nodes[0].ExtendedInfo = true
	g := redisoracle.NewGen(testenv.Seed(t), redisoracle.Options{Families: []redisoracle.Family{redisoracle.Streams8}, CrossSlot: true})
	for _, line := range []string{"XADD e 1 f v", "XADD e 3 f v", "XDEL e 3", "XTRIM e MINID 2"} {
		cl.text(line)
	}
	if got := redis.run(args("RESTORE", "e", 0, bulk(t, cl.do(words("DUMP e")...)))...); resp.IsError(got) || !hasEmptyNode(cl, "e") {
		t.Errorf("a stream with an empty node: %q", got)
	}
	var history []string
	for step := range testenv.Iterations(100_000, 5000) {
		line := g.Next()
		history = append(history[max(0, len(history)-40):], redisoracle.Show(line))
		cl.now = time.Now().UnixMilli()
		if diff := redisoracle.CompareCurrent(line, redis.run(line...), cl.do(line...)); diff != "" {
			t.Fatalf("step %d: %s\nafter:\n%s", step, diff, strings.Join(history, "\n"))
		}
		if step%50 == 0 && cl.text("TYPE {a}3") == "+stream\r\n" {
			// Loading reorders deliveries of the same millisecond, so both servers must load the same times.
			from := redis.run
			if step%100 == 0 || hasEmptyNode(cl, "{a}3") { // Redis refuses its own payload with an empty node
				from = cl.do
			}
			restore := args("RESTORE", "{a}3", 0, bulk(t, from(words("DUMP {a}3")...)), "REPLACE")
			if got := string(redis.run(restore...)) + string(cl.do(restore...)); got != "+OK\r\n+OK\r\n" {
				t.Fatalf("step %d: %q: %q", step, restore, got)
			}
			look := words("XINFO STREAM {a}3 FULL COUNT 0")
			if want, got := withoutLag(redis.run(look...)), withoutLag(cl.do(look...)); !bytes.Equal(want, got) {
				t.Fatalf("step %d: restored\n got %q\nwant %q", step, got, want)
			}
		}
	}
}

func wantInfo(t *testing.T, cl *cluster, line, field string, want int) {
	t.Helper()
	if got := cl.text(line); !strings.Contains(got, fmt.Sprintf("%s\r\n:%d\r\n", field, want)) {
		t.Errorf("%s: %s is not %d: %q", line, field, want, got)
	}
}

// wantSameOnReplica replays all effects on a replica with the default settings and another clock.
func wantSameOnReplica(t *testing.T, cl *cluster) {
	t.Helper()
	if diff := cmp.Diff(dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects)); diff != "" {
		t.Errorf("the replica differs: %s", diff)
	}
}

func TestStreamIIDsExpire(t *testing.T) {
	const producers = 600 // more than one write expires
	cl := newCluster(1)
	limits := store.DefaultThresholds
	limits.StreamIdmp = store.IdmpConfig{Seconds: 5, Size: 2}
	cl.nodes[0].KS.SetThresholds(limits)
	add := func(producer int) string { return cl.text(fmt.Sprintf("XADD s MAXLEN 0 IDMP p%d i * f v", producer)) }
	usage := func() int64 { n, _ := resp.ParseInt([]byte(cl.text("MEMORY USAGE s"))); return n }
	cl.text("XGROUP CREATE s g 0 MKSTREAM")
	empty, id := usage(), ""
	for p := range producers {
		id = add(p)
	}
	if got := usage(); got < empty+producers*100 {
		t.Errorf("the IIDs take %d bytes", got-empty)
	}
	cl.now += 4999
	if got := add(producers - 1); got != id {
		t.Errorf("a retry within the duration got %q, want %q", got, id)
	}
	wantInfo(t, cl, "XINFO STREAM s", "iids-tracked", producers)
	cl.now++
	wantInfo(t, cl, "XINFO STREAM s", "pids-tracked", 0)
	if add(producers-1) == id {
		t.Error("an expired IID still counts")
	}
	wantInfo(t, cl, "XINFO STREAM s", "iids-duplicates", 1)
	wantSameOnReplica(t, cl)
	cl.now += 5000
	cl.text("XADD s MAXLEN 0 * f v")
	cl.text("XADD s MAXLEN 0 * f v")
	if got := usage(); got > empty+100 {
		t.Errorf("%d bytes remain after all IIDs have expired", got-empty)
	}
	wantSameOnReplica(t, cl)
}

// An import replays XADD IDMP with the ID that its source has chosen.
func TestStreamIIDsInImportMode(t *testing.T) {
	cl := newCluster(1)
	wantReply(t, cl, "XADD s IDMP p i 9000000000000-1 f v", "-ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
	cl.nodes[0].KS.SetImportMode(true)
	cl.text("XADD s IDMP p i 9000000000000-1 f v")
	cl.text("XADD s IDMP p i 9000000000000-2 f v")
	cl.nodes[0].KS.SetImportMode(false)
	wantReply(t, cl, "XADD s IDMP p i * f v", "$15\r\n9000000000000-2")
	wantSameOnReplica(t, cl)
}

func TestStreamEntriesReadLimit(t *testing.T) {
	cl := newCluster(1)
	cl.text("XGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 7")
	wantInfo(t, cl, "XINFO GROUPS s", "entries-read", 0)
	wantSameOnReplica(t, cl)
	cl.text("XADD s 1 f v")
	cl.text("XGROUP SETID s g $ ENTRIESREAD 7")
	wantInfo(t, cl, "XINFO GROUPS s", "entries-read", 1)
	wantSameOnReplica(t, cl)
}

// Each feature raises the payload's type, and must survive a copy and a transfer in chunks.
func TestStreamOldestFormat(t *testing.T) {
	cl := newCluster(1)
	c, limits := cl.nodes[0], store.DefaultThresholds
	limits.StreamLength = 3
	c.KS.SetThresholds(limits)
	someStream(cl, "k")
	item := func(key string) store.Item {
		return c.KS.Lookup(c.KS.Ref(testSlot([]byte(key)), 0, []byte(key)), cl.now, 0)
	}
	for _, tc := range []struct {
		line string
		want rdb.Type
	}{
		{"XREADGROUP GROUP g c CLAIM 0 STREAMS k >", rdb.TypeStreamListpacks2},
		{"XADD k IDMPAUTO p * f v", rdb.TypeStreamListpacks4},
		{"XNACK k g FAIL IDS 2 8-1 7-1", rdb.TypeStreamListpacks5},
		{"XACK k g 7-1 8-1", rdb.TypeStreamListpacks4},
	} {
		cl.text(tc.line)
		if got := rdb.Type(bulk(t, cl.do(words("DUMP k")...))[0]); got != tc.want {
			t.Errorf("after %s: type %d, want %d", tc.line, got, tc.want)
		}
		cl.text("COPY k l REPLACE")
		if diff := cmp.Diff(streamContents(item("k")), streamContents(item("l"))); diff != "" {
			t.Errorf("after %s the copy differs: %s", tc.line, diff)
		}
		cl.text("DEL l")
		cl.sinks[0].effects = nil
		ce := testChunkEncoder(item("k"), func(args [][]byte) { cl.sinks[0].Effect(testSlot([]byte("k")), 0, args) })
		for !ce.Next(item("k"), 1) {
		}
		wantSameOnReplica(t, cl)
	}
}

// Names that look like new options must not make a call wait for the end of a rolling upgrade.
func TestStreamOptionsNeedLevel(t *testing.T) {
	for line, old := range map[string]bool{
		"XADD acked MAXLEN ~ 5 LIMIT 3 * idmp delref":     true,
		"XADD s 1-1 idmpauto p":                           true,
		"XTRIM acked MAXLEN 1":                            true,
		"XREADGROUP GROUP claim claim STREAMS claim >":    true,
		"XADD s NOMKSTREAM MINID = 5 KEEPREF * f v":       false,
		"XADD s MAXLEN ~\x00x 5 LIMIT 1 IDMPAUTO p * f v": false,
		"XREADGROUP NOACK CLAIM 1 GROUP g c STREAMS s >":  false,
	} {
		if call := words(line); testTable.Lookup(call).RunsAt(feature.Redis8-1, call) != old {
			t.Errorf("%q runs with older nodes: %v", line, !old)
		}
	}
}
