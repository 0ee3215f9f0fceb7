package clustertest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// checkCosts sends a large request or reply down each path that a command can take. COMMANDLOG must have it once, with
// its client, and HOTKEYS must charge it to the key.
func (c *connectedCluster) checkCosts(t *testing.T) {
	const large = 1 << 20
	var members strings.Builder
	for i := range 20000 {
		fmt.Fprintf(&members, " %060d", i)
	}
	words := strings.NewReplacer("$a", c.keys[1], "$b", c.keys[2], " $members", members.String(), " $keys", strings.Repeat(" "+c.keys[1]+" "+c.keys[2], 50000),
		"$half", strings.Repeat("x", large/2), "$large", strings.Repeat("x", large), "$huge", strings.Repeat("x", 8*large))
	observer := dialLines(t, c.via[2].Options().Addr)
	hottest := regexp.MustCompile(`by-net-bytes\|.*\|` + c.keys[1] + `\|:(\d+)\|`)
	for _, via := range c.via[:2] { // forwarded, and local
		do := dialLines(t, via.Options().Addr)
		do("CLIENT SETNAME sender")
		for _, tc := range []struct {
			lines, log, shown string
			bytes             int // of the key $a, roughly
		}{
			{"SET $a $huge", "request", "SET", 8 * large},
			{"GET $a", "reply", "GET", 8 * large},
			{"SET $a $large", "request", "SET", large},
			{"EVAL return~redis.call('get',KEYS[1]) 1 $a", "reply", "EVAL", large},
			{"MULTI;GET $a;EXEC", "reply", "EXEC", large},
			{"MULTI;GET $a;DEL $b;EXEC", "reply", "EXEC", large},
			{"MSET $a $half $b $half", "request", "MSET", large / 2},
			{"MGET $a $b", "reply", "MGET", large / 2},
			{"DEL $a $b;MSETNX $a $half $b $half", "request", "MSETNX", large / 2},
			{"DEL $a $b;MGET $keys", "request", "MGET", large / 2},
			{"RPUSH $a $large", "request", "RPUSH", large},
			{"BLPOP $a 0", "reply", "BLPOP", large},
			{"SADD $a $members", "request", "SADD", large},
			{"SMEMBERS $a", "reply", "SMEMBERS", large},
			{"SORT $a ALPHA", "reply", "SORT", large},
		} {
			observer("COMMANDLOG RESET large-" + tc.log)
			observer("HOTKEYS START METRICS 1 NET")
			for line := range strings.SplitSeq(tc.lines, ";") {
				do(words.Replace(line))
			}
			observer("HOTKEYS STOP")
			log := observer("COMMANDLOG GET -1 large-" + tc.log)
			if !strings.HasPrefix(log, "*1|") || !strings.Contains(log, "|"+tc.shown+"|") || !strings.HasSuffix(log, "|sender|") {
				t.Errorf("%s through %s: the log is %.600s", tc.lines, via.Options().ClientName, log)
			}
			profile, charged := observer("HOTKEYS GET"), 0
			if m := hottest.FindStringSubmatch(profile); m != nil {
				charged, _ = strconv.Atoi(m[1])
			}
			// A script that runs for long becomes a transaction, whose calls are charged as well.
			if charged < tc.bytes || charged >= 2*tc.bytes && tc.shown != "EVAL" {
				t.Errorf("%s through %s: want about %d bytes in %s", tc.lines, via.Options().ClientName, tc.bytes, profile)
			}
		}
	}
}

func (c *connectedCluster) checkHotSlots(t *testing.T) {
	do := dialLines(t, shardAddrOf(c.Nodes[0]))
	words := strings.NewReplacer("$own", fmt.Sprint(ring.SlotOf([]byte(c.keys[0]))), "$other", fmt.Sprint(ring.SlotOf([]byte(c.keys[1]))), "$key", c.keys[0])
	const start = "HOTKEYS START METRICS 1 CPU SLOTS "
	for _, step := range [][2]string{
		{start + "0", "SLOTS count must be"},
		{start + "2 $own", "not enough slot numbers"},
		{start + "1 16384", "out of range slot"},
		{start + "2 $own $own", "duplicate slot"},
		{start + "1 $other", "slot $other not handled"},
		{start + "1 $own SLOTS 1 $own", "already specified"},
		{start + "1 $own COUNT 1", "+OK"},
		{"EXISTS $key {$key}cold $key", ":0"},
		{"HOTKEYS STOP", "+OK"},
		{"HOTKEYS GET", "selected-slots|*1|*1|:$own|$30|all-commands-selected-slots-us|"},
		{"HOTKEYS GET", fmt.Sprintf("by-cpu-time-us|*2|$%d|$key|", len(c.keys[0]))},
	} {
		if got := do(words.Replace(step[0])); !strings.Contains(got, words.Replace(step[1])) {
			t.Errorf("%s: %s, want %s", step[0], got, step[1])
		}
	}
}
