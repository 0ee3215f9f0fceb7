package session_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const noMemoryForReply = "-" + request.ErrNoMemoryForReply + "|"

// wantLong checks a reply that is too long to print.
func wantLong(t *testing.T, c *nodetest.Client, line, want string) {
	t.Helper()
	if got := c.Do(line); got != want {
		t.Errorf("%.40s: got %d bytes %.70q, want %d bytes %.70q", line, len(got), got, len(want), want)
	}
}

// TestReadBeyondFreeMemory has a key of 13 MB, which leaves 9 MB.
func TestReadBeyondFreeMemory(t *testing.T) {
	const total = 13 * mb
	for name, tc := range map[string]struct {
		elements int
		add      func(element string) []string
		reads    []string
	}{
		"inline list": {
			100, func(e string) []string { return []string{"RPUSH", "k", e} },
			[]string{"LRANGE k 0 -1", "DUMP k", "SORT k ALPHA"},
		},
		"incremental list": {
			command.OffloadThreshold, func(e string) []string { return []string{"RPUSH", "k", e} },
			[]string{"LRANGE k 0 -1", "SORT_RO k ALPHA"},
		},
		"hash": {
			100, func(e string) []string { return []string{"HSET", "k", e[:8], e} },
			[]string{"HGETALL k", "HSCAN k 0 COUNT 1000", "HRANDFIELD k -100 WITHVALUES"},
		},
		"set": {
			command.OffloadThreshold, func(e string) []string { return []string{"SADD", "k", e} },
			[]string{"SMEMBERS k", "SUNION k other"},
		},
		"stream": {
			100, func(e string) []string { return []string{"XADD", "k", "*", "f", e} },
			[]string{"XRANGE k - +", "XREAD STREAMS k 0"},
		},
		"keys": {1000, func(e string) []string { return []string{"SET", e, "v"} }, []string{"KEYS *"}},
	} {
		t.Run(name, func(t *testing.T) {
			nd := startSmall(t, 1, 1)[0]
			c, padding := nd.Client(t), strings.Repeat("x", total/tc.elements-8)
			for i, batch := 0, tc.elements/100; i < tc.elements; i += batch {
				for j := range batch {
					c.Send(nodetest.Encode(tc.add(fmt.Sprintf("%08d%s", i+j, padding))...))
				}
				for range batch {
					c.Reply()
				}
			}
			nodetest.WaitFor(t, "the ledger to see the keys", func() bool {
				nodetest.OnLoop(t, nd.Loops[0], nd.Ledger.Resample)
				return nd.Ledger.Headroom() < total
			})
			for _, read := range tc.reads {
				wantLong(t, c, read, noMemoryForReply)
			}
			wantSettled(t, nd)
		})
	}
}

// TestWriteBeyondFreeMemory has a key of 13 MB, which leaves 9 MB. A refused write must leave it as it was.
func TestWriteBeyondFreeMemory(t *testing.T) {
	const elements, total = 100, 13 * mb
	for name, tc := range map[string]struct {
		add            func(element string) []string
		prepare        string
		refused        []string
		fitting        string // returns a fifth of the elements
		count, counted string // after that
	}{
		"list": {
			func(e string) []string { return []string{"RPUSH", "k", e} },
			"PING",
			[]string{"LPOP k 100", "RPOP k 90", "LMPOP 1 k LEFT COUNT 999", "BLMPOP 0 1 k RIGHT COUNT 99"},
			"LPOP k 20", "LLEN k", ":80|",
		},
		"set": {
			func(e string) []string { return []string{"SADD", "k", e} },
			"PING",
			[]string{"SPOP k 100", "SPOP k 90"},
			"SPOP k 20", "SCARD k", ":80|",
		},
		"sorted set": {
			func(e string) []string { return []string{"GEOADD", "k", "1", "1", e} },
			"PING",
			[]string{"ZPOPMIN k 100", "ZMPOP 1 k MAX COUNT 90", "GEOSEARCH k FROMLONLAT 1 1 BYRADIUS 1 km"},
			"ZPOPMAX k 20", "ZCARD k", ":80|",
		},
		"stream": {
			func(e string) []string { return []string{"XADD", "k", "*", "f", e} },
			"XGROUP CREATE k g 0",
			[]string{"XREADGROUP GROUP g other STREAMS k >", "XREADGROUP GROUP g other COUNT 90 STREAMS k >"},
			"XREADGROUP GROUP g c COUNT 20 STREAMS k >", "XGROUP DELCONSUMER k g c", ":20|",
		},
		"string": {
			func(e string) []string { return []string{"SETRANGE", "k", fmt.Sprint(total - len(e)), e} },
			"PING",
			[]string{"GETDEL k", "GETSET k v", "SET k v GET", "GETEX k PXAT 1"},
			"GETRANGE k 0 2800000", "STRLEN k", fmt.Sprintf(":%d|", total),
		},
	} {
		t.Run(name, func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			c, padding := nd.Client(t), strings.Repeat("x", total/elements-8)
			for i := range elements {
				c.Send(nodetest.Encode(tc.add(fmt.Sprintf("%08d%s", i, padding))...))
				c.Reply()
			}
			c.Do(tc.prepare)
			resize(t, nd, func(s *settings.Set) { s.Memory = container })
			for _, write := range tc.refused {
				wantLong(t, c, write, noMemoryForReply)
			}
			if got := c.Do(tc.fitting); len(got) < total/5 {
				t.Errorf("%s: %.70q", tc.fitting, got)
			}
			c.Want(tc.count, tc.counted)
			wantSettled(t, nd)
		})
	}
}

func TestPendingEntriesBeyondFreeMemory(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, value := nd.Client(t), strings.Repeat("x", 13*mb/100)
	c.Want("XGROUP CREATE k g 0 MKSTREAM", "+OK|")
	for range 100 {
		c.Send(nodetest.Encode("XADD", "k", "*", "f", value))
		c.Reply()
	}
	c.Do("XREADGROUP GROUP g c STREAMS k >")
	resize(t, nd, func(s *settings.Set) { s.Memory = container })
	wantLong(t, c, "XREADGROUP GROUP g c STREAMS k 0", noMemoryForReply)
	wantLong(t, c, "XREADGROUP GROUP g other CLAIM 0 STREAMS k >", noMemoryForReply)
	wantLong(t, c, "XAUTOCLAIM k g other 0 -", noMemoryForReply)
	c.Want("XAUTOCLAIM k g other 9999999 -", "*3|$3|0-0|*0|*0|")
	c.Want("XGROUP DELCONSUMER k g c", ":100|")
}

// TestTransactionAcrossNodesBeyondFreeMemory has replies that fit on each primary, but not together.
func TestTransactionAcrossNodesBeyondFreeMemory(t *testing.T) {
	const values = 24
	nodes, value := nodetest.Start(t, 2, 1), strings.Repeat("0123456789", 50_000)
	c, near := nodes[0].Client(t), nodetest.KeyOn(0, 2, "near")
	reads, pops, exists := []string{"INCR " + near}, []string{"INCR " + near}, "EXISTS"
	for i := range values {
		key := nodetest.KeyOn(1, 2, fmt.Sprint("far", i, ":"))
		c.Send(nodetest.Encode("SET", key, value))
		c.WantReply("+OK|")
		reads, pops, exists = append(reads, "GET "+key), append(pops, "GETDEL "+key), exists+" "+key
	}
	resize(t, nodes[0], func(s *settings.Set) { s.Memory = container })
	got := c.Multi(reads...)
	if served := strings.Count(got, value); served < values/2 || served+strings.Count(got, noMemoryForReply) != values || served == values {
		t.Errorf("%d of %d reads were served: %.70q", served, values, got)
	}
	for _, lines := range [][]string{pops, append(reads, "DEL"+strings.TrimPrefix(exists, "EXISTS"))} {
		if got := c.Multi(lines...); got != "-"+command.ExecAborted+noMemoryForReply[1:] {
			t.Errorf("got %d bytes %.70q", len(got), got)
		}
	}
	c.Want(exists, fmt.Sprintf(":%d|", values))
	c.Want("GET "+near, "$1|1|")
}

// TestPopAcrossNodesBeyondFreeMemory has commands that the coordinator runs as several others.
func TestPopAcrossNodesBeyondFreeMemory(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, near, far := nodes[0].Client(t), nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	c.Send(nodetest.Encode("RPUSH", near, strings.Repeat("x", 12*mb)))
	c.WantReply(":1|")
	resize(t, nodes[0], func(s *settings.Set) { s.Memory = container })
	for _, line := range []string{
		"LMOVE " + near + " " + far + " LEFT LEFT", "BRPOPLPUSH " + near + " " + far + " 0",
		"LMPOP 2 " + far + " " + near + " LEFT", "BLPOP " + far + " " + near + " 0",
	} {
		wantLong(t, c, line, noMemoryForReply)
	}
	if got := c.Multi("SET "+far+" v", "BLPOP "+near+" "+far+" 0"); got != "-"+command.ExecAborted+noMemoryForReply[1:] {
		t.Errorf("got %d bytes %.70q", len(got), got)
	}
	c.Want("LLEN "+near, ":1|")
	c.Want("EXISTS "+far, ":0|")
}

// TestLongElementAcrossNodes has blocking pops whose replies are passed on without a copy, behind a new header.
func TestLongElementAcrossNodes(t *testing.T) {
	c, value := nodetest.Start(t, 2, 1)[0].Client(t), strings.Repeat("0123456789", 200_000)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	keys, bulk := " "+near+" "+far+" ", fmt.Sprintf("$%d|%s|", len(value), value)
	for _, key := range []string{near, far} {
		name := fmt.Sprintf("$%d|%s|", len(key), key)
		c.Send(nodetest.Encode("RPUSH", key, value, value))
		c.WantReply(":2|")
		wantLong(t, c, "BLPOP"+keys+"0", "*2|"+name+bulk)
		wantLong(t, c, "BLMPOP 0 2"+keys+"LEFT", "*2|"+name+"*1|"+bulk)
		c.Send(nodetest.Encode("ZADD", key, "1", value))
		c.WantReply(":1|")
		wantLong(t, c, "BZPOPMIN"+keys+"0", "*3|"+name+bulk+"$1|1|")
	}
}

// TestHeldReplyIsNotCopied has a reply that waits for a replica, and fits only once.
func TestHeldReplyIsNotCopied(t *testing.T) {
	primary, _ := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), "k")
	c, value := primary.Client(t), strings.Repeat("x", 500_000)
	for range 16 {
		c.Send(nodetest.Encode("RPUSH", "k", value))
		c.Reply()
	}
	resize(t, primary, func(s *settings.Set) { s.Memory = container })
	if got := c.Multi("LPOP k 16"); strings.Count(got, value) != 16 {
		t.Errorf("got %d bytes %.70q", len(got), got)
	}
	nodetest.WaitFor(t, "the reply to be released", func() bool { return primary.Ledger.Stats().Bytes[ledger.Forwarding] < ledger.Unit })
}

func TestJSONBeyondFreeMemory(t *testing.T) {
	c, text := startSmall(t, 1, 1)[0].Client(t), `"`+strings.Repeat("x", mb)+`"`
	c.Send(nodetest.Encode("JSON.SET", "k", "$", text))
	c.WantReply("+OK|")
	wantLong(t, c, "JSON.MGET"+strings.Repeat(" k", 23)+" .", noMemoryForReply)
	wantLong(t, c, "JSON.MGET"+strings.Repeat(" k", 15)+" .", "*15|"+strings.Repeat(fmt.Sprintf("$%d|%s|", len(text), text), 15))
}

// TestRepliesAroundFreeMemory names a value many times, so that the keys leave nearly all of the 22 MB.
func TestRepliesAroundFreeMemory(t *testing.T) {
	value := strings.Repeat("0123456789", 50_000)
	bulk := fmt.Sprintf("$%d|%s|", len(value), value)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	for name, tc := range map[string]struct {
		keys             string
		fitting, tooMany int
	}{
		"local":     {" " + near + " " + near, 18, 25},
		"forwarded": {" " + far + " " + far, 12, 25},
		"split":     {" " + near + " " + far, 5, 13},
	} {
		t.Run(name, func(t *testing.T) {
			c := startSmall(t, 2, 1)[0].Client(t)
			c.Send(nodetest.Encode("MSET", near, value, far, value))
			c.WantReply("+OK|")
			// The second reply fits only if the first has released its claim.
			wantLong(t, c, "MGET"+strings.Repeat(tc.keys, tc.tooMany), noMemoryForReply)
			wantLong(t, c, "MGET"+strings.Repeat(tc.keys, tc.fitting), fmt.Sprintf("*%d|%s", 2*tc.fitting, strings.Repeat(bulk, 2*tc.fitting)))
		})
	}
}

func TestLongMgetBeyondFreeMemory(t *testing.T) {
	c := startSmall(t, 1, 1)[0].Client(t)
	c.Want("SETRANGE k 1499 x", ":1500|")
	wantLong(t, c, "MGET"+strings.Repeat(" k", command.OffloadThreshold+1), noMemoryForReply)
}

// TestNoWriteFollowsRefusedRead has transactions that delete a key, although its value may not reach the client.
func TestNoWriteFollowsRefusedRead(t *testing.T) {
	c, value := startSmall(t, 1, 1)[0].Client(t), strings.Repeat("0123456789", 50_000)
	c.Send(nodetest.Encode("SET", "k", value))
	c.WantReply("+OK|")
	read, gets := "MGET"+strings.Repeat(" k", 24), slices.Repeat([]string{"GET k"}, 48)
	for _, lines := range [][]string{
		{read, read, "DEL k"},
		{"INCR n", read, read, "INCR n", "GETDEL k"},
		slices.Concat([]string{"INCR n"}, gets, []string{"DEL k"}),
	} {
		if got := c.Multi(lines...); got != "-"+command.ExecAborted+noMemoryForReply[1:] {
			t.Errorf("%.20q: got %d bytes %.70q", lines, len(got), got)
		}
		c.Want("EXISTS n", ":0|")
		c.Want("STRLEN k", ":500000|")
	}
	bulk := fmt.Sprintf("$%d|%s|", len(value), value)
	if got, want := c.Multi("INCR n", read, read), "*3|:1|*24|"+strings.Repeat(bulk, 24)+noMemoryForReply; got != want {
		t.Errorf("got %d bytes %.70q, want %d bytes", len(got), got, len(want))
	}
}

func TestScriptReadBeyondFreeMemory(t *testing.T) {
	c := startSmall(t, 1, 1)[0].Client(t)
	c.Want("SETRANGE k 499999 x", ":500000|")
	c.Send(nodetest.Encode("EVAL", "return redis.pcall('MGET'"+strings.Repeat(", KEYS[1]", 30)+")", "1", "k"))
	if got := c.Reply(); got != noMemoryForReply {
		t.Errorf("got %.70q", got)
	}
}

// TestLongReadWaitsAboveHardMark forwards the read, because the link has usually read such requests before it pauses.
func TestLongReadWaitsAboveHardMark(t *testing.T) {
	const others = 18 * mb
	nodes, key := startSmall(t, 2, 1), nodetest.KeyOn(1, 2, "far")
	c, primary := nodes[0].Client(t), nodes[1].Loops[0]
	c.Want("RPUSH "+key+strings.Repeat(" e", command.OffloadThreshold), fmt.Sprintf(":%d|", command.OffloadThreshold))
	var postponed atomic.Bool
	nodetest.OnLoop(t, primary, func() {
		admit := primary.Executor.Ctx.ReserveOffload
		primary.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			primary.Executor.Ctx.ReserveOffload = admit
			primary.Requests.Memory.Add(ledger.Forwarding, others)
			defer primary.Requests.Memory.Add(ledger.Forwarding, -others)
			answer := admit(bytes)
			postponed.Store(answer == command.AdmitLater)
			return answer
		}
	})
	wantLong(t, c, "LRANGE "+key+" 0 -1", fmt.Sprintf("*%d|%s", command.OffloadThreshold, strings.Repeat("$1|e|", command.OffloadThreshold)))
	if !postponed.Load() {
		t.Error("the read has started above the hard mark")
	}
}

// TestForwardedTransactionDrainsList has a read that fits once. Its refusal would lose the list, since DEL still runs.
func TestForwardedTransactionDrainsList(t *testing.T) {
	const values = 16
	nodes, key, value := nodetest.Start(t, 2, 1), nodetest.KeyOn(1, 2, "far"), strings.Repeat("x", 500_000)
	c := nodes[0].Client(t)
	for range values {
		c.Send(nodetest.Encode("RPUSH", key, value))
		c.Reply()
	}
	resize(t, nodes[1], func(s *settings.Set) { s.Memory = container })
	if got := c.Multi("LRANGE "+key+" 0 -1", "DEL "+key); strings.Count(got, value) != values {
		t.Errorf("got %d bytes %.70q", len(got), got)
	}
}

// TestNoWriteFollowsRefusedReadOfSmallKeys reads keys that are small, or missing, when the transaction begins.
func TestNoWriteFollowsRefusedReadOfSmallKeys(t *testing.T) {
	c := startSmall(t, 1, 1)[0].Client(t)
	read := "MGET" + strings.Repeat(" taken", 60)
	for name, lines := range map[string][]string{
		"a renamed key":   {"RENAME k taken", read, "DEL taken"},
		"many small ones": slices.Concat([]string{"INCR n"}, slices.Repeat([]string{"GET small"}, 3000), []string{"DEL k"}),
	} {
		c.Want("SETRANGE k 499999 x", ":500000|")
		c.Want("SETRANGE small 7999 x", ":8000|")
		if got := c.Multi(lines...); got != "-"+command.ExecAborted+noMemoryForReply[1:] {
			t.Errorf("%s: got %d bytes %.70q", name, len(got), got)
		}
		c.Want("EXISTS k", ":1|")
	}
}

// TestNoWriteFollowsRefusedReadBesideScript has a transaction across nodes that also calls a script.
func TestNoWriteFollowsRefusedReadBesideScript(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, near, far := nodes[0].Client(t), nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	c.Send(nodetest.Encode("RPUSH", near, strings.Repeat("x", 12*mb)))
	c.WantReply(":1|")
	resize(t, nodes[0], func(s *settings.Set) { s.Memory = container })
	if got := c.Multi("LRANGE "+near+" 0 -1", "DEL "+near, "EVAL return(1) 1 "+far); got != "-"+command.ExecAborted+noMemoryForReply[1:] {
		t.Errorf("got %d bytes %.90q", len(got), got)
	}
	c.Want("LLEN "+near, ":1|")
}

// TestUndoLogBeyondFreeMemory deletes 14 MB of small values, which an undo log must copy. They leave 8 MB.
func TestUndoLogBeyondFreeMemory(t *testing.T) {
	const keys, size = 1800, 8000
	var sets, dels []string
	names := ""
	for i := range keys {
		key := fmt.Sprint("{k}", i)
		sets, dels = append(sets, fmt.Sprint("SETRANGE ", key, " ", size-1, " x")), append(dels, "DEL "+key)
		names += " " + key
	}
	for name, tc := range map[string]struct {
		lines   []string
		aborted bool
		errors  string // the end of the reply, if a command fails
	}{
		"after the last read":        {lines: slices.Concat([]string{"INCR n", "GET large"}, dels)},
		"after the last script":      {lines: slices.Concat([]string{"EVAL return(1) 1 n"}, dels)},
		"before a final read":        {lines: slices.Concat(dels, []string{"LRANGE list 0 -1"})},
		"before a count and a write": {lines: slices.Concat(dels, []string{"LLEN list", "INCR n"})},
		"before a read and a write":  {lines: slices.Concat(dels, []string{"GET large", "INCR n"})},
		"in one command":             {lines: []string{"DEL" + names, "GET large", "INCR n"}},
		"before a script":            {lines: slices.Concat(dels, []string{"EVAL return(1) 1 n"}), aborted: true},
		"before a refused read": {
			lines:  slices.Concat(dels, []string{"MGET" + strings.Repeat(" large", 1500), "DEL large", "STRLEN large"}),
			errors: noMemoryForReply + "-" + command.ErrWriteSkipped + "|:20000|",
		},
	} {
		t.Run(name, func(t *testing.T) {
			nd := startSmall(t, 1, 1)[0]
			c := nd.Client(t)
			c.Want("SETRANGE large 19999 x", ":20000|")
			c.Want("RPUSH list "+strings.Repeat("x", 20000), ":1|")
			for batch := range slices.Chunk(sets, 100) {
				c.Multi(batch...)
			}
			nodetest.WaitFor(t, "the ledger to see the keys", func() bool {
				nodetest.OnLoop(t, nd.Loops[0], nd.Ledger.Resample)
				return nd.Ledger.Headroom() < keys*size
			})
			want, left := "*", 0
			if tc.aborted {
				want, left = "-"+command.ExecAborted+command.ErrNoMemoryForUndo, keys
			}
			got, ok := strings.CutSuffix(c.Multi(tc.lines...), tc.errors)
			if !ok || !strings.HasPrefix(got, want) || !tc.aborted && strings.Contains(got, "|-") {
				t.Errorf("got %d bytes %.140q", len(got), got)
			}
			c.Want("EXISTS"+names, fmt.Sprintf(":%d|", left))
			wantSettled(t, nd)
		})
	}
}

// TestUndoLogRetainsLargeValue deletes a value that exceeds the free memory, but which the undo log need not copy.
func TestUndoLogRetainsLargeValue(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want(fmt.Sprint("SETRANGE k ", 13*mb-1, " x"), fmt.Sprintf(":%d|", 13*mb))
	resize(t, nd, func(s *settings.Set) { s.Memory = container })
	if got := c.Multi("DEL k", "GET k", "INCR n"); got != "*3|:1|$-1|:1|" {
		t.Errorf("got %.140q", got)
	}
}
