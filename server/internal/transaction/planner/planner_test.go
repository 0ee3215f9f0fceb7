package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// A multi-key command must name its strategy, unless it computes its reply or result from entire values.
func TestTable(t *testing.T) {
	var look func(rows []*command.Row)
	look = func(rows []*command.Row) {
		for _, row := range rows {
			look(row.Sub)
			if row.Op == command.OpMigrate { // runs in the session, and never reaches the planner
				continue
			}
			computes := !row.Has(command.Blocking) && !row.Has(command.MovesValue) && row.Flags&(command.ReadOnly|command.StoresResult|command.AlwaysNotifies) != 0
			// publishing uses only one channel
			if row.Route == command.ByKey && row.Keyed() && !row.OneKey() && !row.Publishes() && row.Group != "scripting" && row.Strategy == command.OnImages && !computes {
				t.Errorf("%s needs a strategy", row.FullName())
			}
		}
	}
	look(table.Rows())
}

// Keys with three different primaries.
const a, b, c = "k0", "k5", "k1"

func three(t *testing.T) *nodes {
	s := newNodes(t, 3)
	primaries := map[int]bool{}
	for _, key := range []string{a, b, c} {
		primaries[s.primary(slotOf(key))] = true
	}
	if len(primaries) != 3 {
		t.Fatal("the keys do not have three primaries")
	}
	return s
}

// LMOVE transfers only the element, not the lists.
func TestLmoveTransfersOnlyElement(t *testing.T) {
	s := three(t)
	for _, key := range []string{a, b} {
		s.want("RPUSH "+key+strings.Repeat(" element", 5000), ":5000|")
	}
	s.reset()
	s.want("LMOVE "+a+" "+b+" LEFT RIGHT", "$7|element|")
	s.want("LLEN "+a, ":4999|")
	s.want("LLEN "+b, ":5001|")
	if s.rounds != 2 || s.sent+s.received > 1000 {
		t.Errorf("it took %d rounds, and %d bytes went between nodes", s.rounds, s.sent+s.received)
	}
}

// A storing command transfers only its result, not the source collection.
func TestOnlyResultsAreTransferred(t *testing.T) {
	s := three(t)
	for i := range 3000 {
		s.want(fmt.Sprintf("GEOADD %s %f 50 member-%d", a, float64(i)/100, i), ":1|")
	}
	for _, tc := range [][2]string{
		{"ZRANGESTORE " + b + " " + a + " 0 1", ":2|"},
		{"GEOSEARCHSTORE " + b + " " + a + " FROMMEMBER member-5 BYRADIUS 1 km ASC COUNT 2", ":2|"},
		{"GEORADIUSBYMEMBER " + a + " member-5 1 km STOREDIST " + b, ":3|"},
		{"SORT " + a + " ALPHA LIMIT 0 3 STORE " + b, ":3|"},
		{"ZRANGESTORE " + b + " " + a + " 1 0", ":0|"},
	} {
		s.reset()
		s.want(tc[0], tc[1])
		if s.rounds != 2 || s.sent+s.received > 1500 {
			t.Errorf("%s: %d rounds, %d bytes", tc[0], s.rounds, s.sent+s.received)
		}
	}
	s.want("EXISTS "+b, ":0|")
	if n := s.ctx[s.primary(slotOf(a))].KS.Keys(); n != 1 {
		t.Errorf("the primary has %d keys", n)
	}
}

// Independent commands take one round, with one step per primary.
func TestIndependentCommandsShareRound(t *testing.T) {
	s := three(t)
	reply := s.exec("SET "+a+" 1", "SET "+b+" 2", "INCR "+a, "GET "+b, "SET "+c+" 3", "MGET "+a+" "+b+" "+c)
	if want := "*6|+OK|+OK|:2|$1|2|+OK|*3|$1|2|$1|2|$1|3|"; lines(reply) != want {
		t.Errorf("want %s\n got %s", want, lines(reply))
	}
	if s.rounds != 1 || s.steps != 3 {
		t.Errorf("%d steps in %d rounds", s.steps, s.rounds)
	}
}

func lines(reply []byte) string { return strings.ReplaceAll(string(reply), "\r\n", "|") }

// Commands see each other's effects in order, across primaries.
func TestInOrder(t *testing.T) {
	s := three(t)
	reply := s.exec(
		"RPUSH "+a+" x y", "LMOVE "+a+" "+b+" LEFT LEFT", "LRANGE "+b+" 0 -1", "RENAME "+b+" "+c, "EXISTS "+b, "RPOPLPUSH "+a+" "+c, "LRANGE "+c+" 0 -1", "DEL "+a+" "+b+" "+c,
	)
	if want := "*8|:2|$1|x|*1|$1|x|+OK|:0|$1|y|*2|$1|y|$1|x|:1|"; lines(reply) != want {
		t.Errorf("want %s\n got %s", want, lines(reply))
	}
}

// A changed watched key on any primary aborts the transaction.
func TestWatched(t *testing.T) {
	for proto, null := range map[uint8]string{2: "*-1|", 3: "_|"} {
		s := three(t)
		s.proto = proto
		list := [][][]byte{words("SET " + a + " 1"), words("SET " + b + " 2")}
		if reply := s.transact([]string{c}, list); lines(reply) != "*2|+OK|+OK|" || s.undo {
			t.Errorf("unchanged: %q, %v", reply, s.undo)
		}
		s.ctx[s.primary(slotOf(c))].Watcher.(*watcher).changed = true
		if reply := s.transact([]string{c}, list); lines(reply) != null || !s.undo {
			t.Errorf("changed: %q, %v", reply, s.undo)
		}
	}
}

// If one primary refuses its step, everything is rolled back.
func TestRefused(t *testing.T) {
	s := three(t)
	s.want("SET "+a+" 1", "+OK|")
	s.ctx[s.primary(slotOf(b))].WriteGuard = func(*command.Row, uint16) string { return resp.ErrNoReplicas }
	s.want("RENAME "+a+" "+b, "-NOREPLICAS Not enough good replicas to write.|")
	if !s.undo {
		t.Error("not rolled back")
	}
	if reply := lines(s.exec("SET "+a+" 1", "SET "+b+" 1")); reply != "-EXECABORT Transaction discarded because of: NOREPLICAS Not enough good replicas to write.|" || !s.undo {
		t.Errorf("%s, %v", reply, s.undo)
	}
}

// RENAME preserves the expiry and the encoding.
func TestExpiryMoves(t *testing.T) {
	s := three(t)
	s.want("SET "+a+" 12 EX 100", "+OK|")
	s.want("APPEND "+a+" 3", ":3|")
	s.want("RENAME "+a+" "+b, "+OK|")
	s.want("TTL "+b, ":100|")
	s.want("GET "+b, "$3|123|")
	s.want("OBJECT ENCODING "+b, "$3|raw|")
	s.want("EXISTS "+a, ":0|")
	s.want("HSET "+a+" f v", ":1|")
	s.want("PEXPIRE "+a+" 5000", ":1|")
	s.want("COPY "+a+" "+b, ":0|")
	s.want("COPY "+a+" "+b+" REPLACE DB 0", ":1|")
	s.want("PTTL "+b, ":5000|")
	s.want("HGETALL "+b, "*2|$1|f|$1|v|")
}

// SORT patterns may refer to keys on any primary, and only the needed ones are fetched.
func TestSortFetchesPatternKeys(t *testing.T) {
	s := three(t)
	for i := range 50 {
		s.want(fmt.Sprintf("RPUSH l %d", i), fmt.Sprintf(":%d|", i+1))
		s.want(fmt.Sprintf("SET w%d %d", i, -i), "+OK|")
		s.want(fmt.Sprintf("HSET h%d name n%d other %s", i, i, strings.Repeat("x", 1000)), ":2|")
	}
	s.reset()
	s.want("SORT l BY w* LIMIT 0 2 GET # GET h*->name", "*4|$2|49|$3|n49|$2|48|$3|n48|")
	if s.rounds != 3 || s.received > 5000 {
		t.Errorf("%d rounds, %d bytes", s.rounds, s.received)
	}
	s.want("SORT l BY w* LIMIT 0 2 GET h*->name STORE "+b, ":2|")
	s.want("LRANGE "+b+" 0 -1", "*2|$3|n49|$3|n48|")
	s.want("SORT none STORE "+b, ":0|")
	s.want("EXISTS "+b, ":0|")
}

// A long chain of dependent commands completes.
func TestLongDependencyChain(t *testing.T) {
	s := three(t)
	var list []string
	for range 1000 {
		list = append(list, "RPUSH "+a+" x", "LMOVE "+a+" "+b+" LEFT LEFT", "SET "+c+" 1")
	}
	list = append(list, "LLEN "+b)
	if reply := lines(s.exec(list...)); !strings.HasSuffix(reply, ":1000|") {
		t.Errorf("%.100s", reply[max(0, len(reply)-100):])
	}
}

// TestManySlots: a request may read and change keys in any number of slots.
func TestManySlots(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	s := three(t)
	line := func(name string, n int) string {
		for i := range n {
			name += fmt.Sprintf(" key-%d x", i)
		}
		return name
	}
	s.want(line("MSETNX", 5000), ":1|")
	s.want(line("MSETNX", 6000), ":0|")
	s.want(line("SUNION", 2000), "-WRONGTYPE Operation against a key holding the wrong kind of value|")
}

// A composed command counts in the statistics, and its ops do not.
func TestComposedCommandStats(t *testing.T) {
	s := three(t)
	group := stats.NewStatsGroup(table)
	s.m.Stats = group.NewLoop()
	for _, node := range s.ctx {
		node.Stats = s.m.Stats
	}
	s.ctx[s.primary(slotOf(a))].Stats = nil
	s.want("RPUSH "+a+" 1 2", ":2|")
	s.want("LMOVE "+a+" "+b+" LEFT LEFT", "$1|1|")
	s.want("RENAME "+a+" "+b, "+OK|")
	s.exec("LMOVE "+b+" "+c+" LEFT LEFT", "GET "+c)
	s.m.Stats.Publish()
	got := ""
	for i, count := range group.Totals() {
		if count.Calls > 0 && i < table.Len() {
			got += fmt.Sprintf(" %s %d/%d", table.At(i).FullName(), count.Calls, count.Failed)
		}
	}
	if want := " get 1/1 lmove 2/0 rename 1/0"; got != want {
		t.Errorf("want%s, got%s", want, got)
	}
}

// The cost per key does not grow with the number of keys.
func TestManyKeys(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	s := three(t)
	for _, name := range []string{"MSETNX", "PFMERGE", "SUNIONSTORE", "DEL"} {
		args := words(name)
		for i := range 20_000 {
			args = append(args, fmt.Appendf(nil, "{%s}%s%d", []string{a, b, c}[i%3], name, i))
		}
		s.reset()
		if reply := lines(s.do(args...)); reply[0] == '-' || s.rounds == 0 {
			t.Errorf("%s: %.100s", name, reply)
		}
	}
}

// A script's call with unparsable key positions gets the command's own error.
func TestNoKeys(t *testing.T) {
	s := three(t)
	args := words("ZMPOP 9223372036854775807 " + a + " MIN")
	w, err := s.m.New(table.Lookup(args), args, command.Caller{Proto: 2}, s.primary)
	if err != nil {
		return // an immediate error is fine too
	}
	w.Begin()
	steps := w.Next(nil)
	if reply, _ := w.Reply(); len(steps) > 0 || string(reply) != "-ERR syntax error\r\n" {
		t.Errorf("%d steps, %q", len(steps), reply)
	}
}

// TestSortReadsItsTarget: a pattern of SORT leads to a field of the hash that the result replaces.
func TestSortReadsItsTarget(t *testing.T) {
	s := three(t)
	s.want("RPUSH l 1 2", ":2|")
	s.want("HSET h1 f x", ":1|")
	s.want("HSET h2 f y", ":1|")
	s.want("SORT l GET h*->f STORE h1", ":2|")
	s.want("LRANGE h1 0 -1", "*2|$1|x|$1|y|")
	s.want("SORT l BY h*->f ALPHA LIMIT 2 1 STORE h2", ":0|")
	s.want("EXISTS h2", ":0|")
}

// TestSortMissesExpiredField: one pattern of SORT leads to a whole hash, and another one to a field of it that has
// expired.
func TestSortMissesExpiredField(t *testing.T) {
	s := three(t)
	s.want("RPUSH l 1 2", ":2|")
	s.want("HSET h1 f x g y", ":2|")
	s.want("HPEXPIRE h1 100 FIELDS 1 f", "*1|:1|")
	s.want("SET h2 z", "+OK|")
	s.now += 200
	s.want("SORT l GET h* GET h*->f GET h*->g", "*6|$-1|$-1|$1|y|$1|z|$-1|$-1|")
	s.want("SORT l GET h*->f GET h*->g GET h*", "*6|$-1|$1|y|$-1|$-1|$-1|$1|z|")
}
