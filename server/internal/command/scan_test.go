package command

import (
	"bytes"
	"fmt"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// scanAll runs a full SCAN and counts how often each key is returned. It calls between after each page.
func scanAll(t testing.TB, cl *cluster, options string, between func()) map[string]int {
	t.Helper()
	seen := map[string]int{}
	cursor := "0"
	for calls := 0; ; calls++ {
		reply := []byte(cl.text("SCAN " + cursor + options))
		_, body, ok := resp.ParseArray(reply)
		if !ok || calls > 100_000 {
			t.Fatalf("call %d: %q", calls, reply)
		}
		n, _, _ := resp.ReplyLen(body)
		next, _ := resp.ParseBulk(body[:n])
		keys, rest, _ := resp.ParseArray(body[n:])
		for range keys {
			n, _, _ := resp.ReplyLen(rest)
			key, _ := resp.ParseBulk(rest[:n])
			seen[string(key)]++
			rest = rest[n:]
		}
		if cursor = string(next); cursor == "0" {
			return seen
		}
		if _, err := strconv.ParseInt(cursor, 10, 64); err != nil {
			t.Fatalf("the cursor %s does not fit an int64, which some clients take it for", cursor)
		}
		between()
	}
}

// SCAN must return each stable key exactly once while other keys come and go, on one to four nodes.
func TestScanGuarantee(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	testenv.Property(t, 100, func(rt *rapid.T) {
		cl := newCluster(rapid.IntRange(1, 4).Draw(rt, "nodes"))
		stay := rapid.IntRange(0, 300).Draw(rt, "stay")
		tag := rapid.SampledFrom([]string{"", "{t}"}).Draw(rt, "tag") // all over the cluster, or all in one slot
		for i := range stay {
			cl.text(fmt.Sprintf("SET %sstay%d v", tag, i))
		}
		cl.text("SET dead v PXAT 5")
		options := fmt.Sprintf(" COUNT %d", rapid.SampledFrom([]int{1, 10, 30, 77, 5000}).Draw(rt, "count"))
		seen := scanAll(t, cl, options, func() {
			for range rapid.SampledFrom([]int{0, 0, 0, 0, 1, 2}).Draw(rt, "changes") {
				i := rapid.IntRange(0, 1000).Draw(rt, "key")
				if rapid.Bool().Draw(rt, "set") {
					for j := range 30 {
						cl.text(fmt.Sprintf("SET %sother%d v", tag, i+j))
					}
				} else {
					for j := range 60 {
						cl.text(fmt.Sprintf("DEL %sother%d", tag, i+j))
					}
				}
			}
		})
		for i := range stay {
			if n := seen[fmt.Sprintf("%sstay%d", tag, i)]; n != 1 {
				rt.Fatalf("%sstay%d came %d times", tag, i, n)
			}
		}
		for key, n := range seen {
			if n > 1 || key == "dead" {
				rt.Fatalf("%s came %d times", key, n)
			}
		}
	})
}

// A call must return about COUNT keys for any number of nodes.
func TestScanCount(t *testing.T) {
	for _, nodes := range []int{1, 3, 4} {
		cl := newCluster(nodes)
		const keys, count = 3000, 100
		for i := range keys {
			cl.text(fmt.Sprintf("SET key%d v", i))
		}
		calls := 1
		seen := scanAll(t, cl, fmt.Sprintf(" COUNT %d", count), func() { calls++ })
		if len(seen) != keys || calls < keys/count/2 || calls > keys/count*2 {
			t.Errorf("%d nodes: %d keys in %d calls", nodes, len(seen), calls)
		}
		if got := len(scanAll(t, cl, " MATCH key1* COUNT 1000", func() {})); got != 1111 {
			t.Errorf("%d nodes: MATCH key1* gives %d keys", nodes, got)
		}
		if got := len(scanAll(t, cl, " TYPE list", func() {})); got != 0 {
			t.Errorf("%d nodes: TYPE list gives %d keys", nodes, got)
		}
	}
}

// Any uint64 must be a valid cursor.
func TestScanCursors(t *testing.T) {
	rng := testenv.Rand(t)
	cl := newCluster(2)
	for i := range 100 {
		cl.text(fmt.Sprintf("SET key%d v", i))
	}
	for _, cursor := range []uint64{1, scanEnd - 1, scanEnd, scanEnd + 1, 1 << 63, 1<<64 - 1, rng.Uint64(), rng.Uint64() >> 2} {
		if reply := cl.text(fmt.Sprintf("SCAN %d COUNT 5", cursor)); reply[0] != '*' {
			t.Errorf("SCAN %d: %q", cursor, reply)
		}
	}
	wantReply(t, cl, "SCAN x", "-ERR invalid cursor")
	wantReply(t, cl, "SCAN 99999999999999999999", "-ERR invalid cursor")
	wantReply(t, cl, "SCAN 0 COUNT", "-ERR syntax error")
	wantReply(t, cl, "SCAN 0 COUNT 0", "-ERR syntax error")
	wantReply(t, cl, "SCAN 0 COUNT x", "-ERR value is not an integer or out of range")
	if !scanIsSlow(words("SCAN 0 MATCH x count 5000")) || scanIsSlow(words("SCAN 0 COUNT 10")) ||
		scanIsSlow(words("SCAN 0 COUNT")) || !scanIsSlow(words("SCAN 0 COUNT 10 COUNT 5000")) {
		t.Error("scanIsSlow misjudges COUNT")
	}
}

// Malformed parts from other nodes must cause an error, not a panic.
func FuzzJoins(f *testing.F) {
	for _, part := range []string{
		"", ":1\r\n", "+OK\r\n", "*1\r\n$1\r\na\r\n", "*3\r\n:5\r\n:1\r\n$1\r\na\r\n",
		"*2\r\n:1\r\n$1\r\nk\r\n", "*2\r\n$1\r\n7\r\n*1\r\n$1\r\nk\r\n", "*2\r\n$1\r\n7\r\n*2\r\n:1\r\n", "*2\r\n$",
		"*1\r\n:99\r\n", "*2\r\n:1\r\n", "*-1\r\n", "-ERR x\r\n", "*2\r\n:9223372036854775807\r\n$-1\r\n",
	} {
		f.Add([]byte(part), []byte("*2\r\n:4\r\n$1\r\nk\r\n"))
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		cl := newCluster(1)
		for _, row := range testTable.Rows() {
			if row.Join != JoinNone && row.Join != JoinCustom || row.JoinFn != nil {
				for _, parts := range [][][]byte{{a}, {a, b}, {}} {
					order := []int{0}
					if len(parts) == 0 {
						order = nil
					}
					if got := cl.on(0, words("SCAN 0"), func(c *Ctx) { c.Join(row, parts, order) }); len(got) == 0 {
						t.Errorf("%s: no reply", row.FullName())
					}
				}
			}
		}
	})
}

// A deferred slot is scanned alone and must get the full COUNT, whether or not it is in the sample.
func TestScanShareOfBusySlot(t *testing.T) {
	for _, busy := range []uint16{scanStride, scanStride + 1} {
		c := Ctx{Env: Env{Owned: func(slot uint16) bool { return slot == busy }}}
		if got := leastShare(&c, 1000); got != 1000 {
			t.Errorf("slot %d: %d keys of 1000", busy, got)
		}
	}
}

// Calls must return about COUNT keys, and the primaries send at most twice that, however long their slot ranges are.
func TestScanCountOnRanges(t *testing.T) {
	const nodes, keys, count = 6, 20_000, 500
	cl, row := newCluster(1), testTable.Lookup([][]byte{[]byte("scan")})
	for i := range keys {
		cl.text(fmt.Sprintf("SET key%d v", i))
	}
	for _, length := range []int{1, 16, 300, 2731} {
		calls, sent := 0, 0
		for cursor := uint64(0); cursor < scanEnd; calls++ {
			args := bytes.Fields(fmt.Appendf(nil, "SCAN %d COUNT %d", cursor, count))
			cursor = scanEnd
			for node := range nodes {
				cl.nodes[0].Owned = func(slot uint16) bool { return int(slot)/length%nodes == node }
				part := cl.on(0, args, func(c *Ctx) { c.Execute(row) })
				frontier, _, _ := scanHead(part)
				cursor, sent = min(cursor, frontier), sent+bytes.Count(part, []byte("key"))
			}
		}
		t.Logf("ranges of %d slots: %d calls, %d keys sent", length, calls, sent)
		if calls > keys/count*3/2 || sent < keys || sent > keys*2 {
			t.Fail()
		}
	}
}

// A page must merge like a part with positions: alone, and with a later part that has stopped anywhere.
func TestScanPage(t *testing.T) {
	cl, row, rng := newCluster(1), testTable.LookupName("scan"), testenv.Rand(t)
	for i := range 200 {
		cl.text(fmt.Sprintf("MSET key%d v {t}%d v", i, i))
	}
	join := func(parts ...[]byte) []byte { return cl.on(0, nil, func(c *Ctx) { c.Join(row, parts, nil) }) }
	for _, options := range []string{"COUNT 1", "COUNT 50", "COUNT 1000", "MATCH key1*", "TYPE list"} {
		for cursor := uint64(0); cursor < scanEnd; {
			scan := func(only bool) []byte {
				cl.nodes[0].OnlyPart = only
				return cl.on(0, words(fmt.Sprintf("SCAN %d %s", cursor, options)), func(c *Ctx) { c.Execute(row) })
			}
			page, part := scan(true), scan(false)
			if want := join(part); !bytes.Equal(page, want) || !bytes.Equal(join(page), want) {
				t.Fatalf("SCAN %d %s: page %q, want %q", cursor, options, page, want)
			}
			frontier, _, _ := scanHead(part)
			for _, reached := range []uint64{cursor + 1 + rng.Uint64N(frontier-cursor), frontier, scanEnd} {
				later := fmt.Appendf(nil, "*3\r\n:%d\r\n:%d\r\n$4\r\nlate\r\n", reached, reached-1)
				if got, want := join(page, later), join(part, later); !bytes.Equal(got, want) {
					t.Fatalf("SCAN %d %s, up to %d: %q, want %q", cursor, options, reached, got, want)
				}
			}
			cursor = frontier
		}
	}
}

func TestScanPatterns(t *testing.T) {
	cl := newCluster(1)
	cl.text(`MSET "" v a v ab v abc v a* v b v`)
	for pattern, want := range map[string]int{
		`""`: 1, "*": 6, "**": 5, "a": 1, "a*": 4, "ab*": 2, "abcd*": 0, "a*c": 1, "a?": 2, `a\*`: 1, "[ab]*": 5,
	} {
		keys, _, _ := resp.ParseArray([]byte(cl.text("KEYS " + pattern)))
		if scanned := len(scanAll(t, cl, " MATCH "+pattern, func() {})); keys != want || scanned != want {
			t.Errorf("%s: KEYS finds %d keys and SCAN %d, want %d", pattern, keys, scanned, want)
		}
	}
}
