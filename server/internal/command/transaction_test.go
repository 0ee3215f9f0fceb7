package command

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// request encodes commands as a transaction, and returns its arguments.
func request(tb testing.TB, lines ...string) [][]byte {
	tb.Helper()
	var q Queue
	for _, line := range lines {
		var args [][]byte
		w := resp.Writer{}
		words := strings.Fields(line)
		w.Array(len(words))
		for _, word := range words {
			args = append(args, []byte(word))
			w.Bulk([]byte(word))
		}
		q.Add(testTable.Lookup(args), w.B, len(args), 0, 2)
	}
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, ok, err := rd.Next()
	if !ok || err != nil || rd.Buffered() != 0 {
		tb.Fatalf("the request is none: %v", err)
	}
	return cmd.Args
}

// noWatcher reports every key as unchanged.
type noWatcher struct{}

func (noWatcher) Mark(store.Ref) Mark            { return Mark{} }
func (noWatcher) Unchanged(store.Ref, Mark) bool { return true }
func (noWatcher) Unwatch(store.Ref)              {}

// An encoded transaction must have the keys of all its commands, and matching flags.
func TestTransactionKeys(t *testing.T) {
	for _, c := range []struct {
		flags Flag
		lines []string
		keys  string
	}{
		{ReadOnly, []string{"GET a", "LCS b c"}, "a b c"},
		{Write | FreesMemory, []string{"GET a", "DEL b c", "GET d"}, "a b c d"},
		{Write | FreesMemory | DenyOOM, []string{"DEL a", "ZUNIONSTORE b 2 c d", "BLPOP e f 0", "ZUNION x y"}, "a b c d e f"},
	} {
		args := request(t, c.lines...)
		row := testTable.LookupInternal(args)
		if row == nil || testTable.Lookup(args) != nil {
			t.Fatalf("%q: %s is not for nodes alone", c.lines, args[0])
		}
		if row.Flags&^MovableKeys != c.flags {
			t.Errorf("%q: flags %b", c.lines, row.Flags)
		}
		pos, err := row.KeyPositions(args, nil)
		var keys [][]byte
		for _, i := range pos {
			keys = append(keys, args[i])
		}
		if got := string(bytes.Join(keys, []byte(" "))); got != c.keys || err != nil {
			t.Errorf("%q: keys %q, %v", c.lines, got, err)
		}
	}
}

func TestTransactionEffects(t *testing.T) {
	cl := newCluster(1)
	cl.nodes[0].Watcher = noWatcher{}
	args := request(t, "SET a 1", "INCR a", "GET a", "LPUSH a x", "SET b 2 EX 100")
	row := testTable.LookupInternal(args)
	reply := string(cl.on(0, args, func(c *Ctx) { c.Execute(row) }))
	if want := "*5\r\n+OK\r\n:2\r\n$1\r\n2\r\n"; !strings.HasPrefix(reply, want) {
		t.Errorf("got %q, want %q...", reply, want)
	}
	var effects []string
	for _, e := range cl.sinks[0].effects {
		effects = append(effects, string(bytes.Join(e.args, []byte(" "))))
	}
	if got := strings.Join(effects, "; "); !strings.HasPrefix(got, "SET a 1; INCR a; ") {
		t.Errorf("effects: %s", got)
	}
}

// An expired field counts as a change to a watched key, even if it has not been deleted yet.
func TestWatchedFieldExpires(t *testing.T) {
	cl := newCluster(1)
	cl.nodes[0].Watcher = noWatcher{}
	wantReply(t, cl, "HSET h f v g w", ":2")
	wantReply(t, cl, "HPEXPIRE h 1000 FIELDS 1 f", "*1|:1")
	cl.now += 2000
	cl.sinks[0].effects = nil
	var q Queue
	q.Watch([]byte("h"), Mark{}, 0)
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, _, _ := rd.Next()
	cl.on(0, cmd.Args, func(c *Ctx) { c.Execute(testTable.LookupInternal(cmd.Args)) })
	if got := cl.sinks[0].effects; len(got) != 1 || got[0].String() != `0: ["HDEL" "h" "f"]` {
		t.Errorf("effects: %v", got)
	}
}

// FuzzTransaction runs what another node might send as a transaction.
func FuzzTransaction(f *testing.F) {
	f.Add([]byte("exec-fills SET a 1 GET a"), []byte("\x00\x03\x10\x02"))
	f.Add([]byte("exec-reads k 0123456789abcdef MGET a b"), []byte("\x20\x02\x00\x03"))
	f.Add([]byte("exec-writes DEL a FLUSHALL"), []byte("\x00\x02\x00\x01"))
	f.Add([]byte("exec-writes DEL a"), []byte("\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Add([]byte("exec-writes DEL a b"), []byte("\x00\x03\x01\x00\x10\x00"))
	f.Add([]byte("exec-writes"), []byte("\x10\x00"))
	f.Fuzz(func(t *testing.T, line, plan []byte) {
		args := append(bytes.Fields(line), plan)
		if len(args) < 2 {
			return
		}
		row := testTable.LookupInternal(args)
		if row == nil || !row.IsTransaction() {
			return
		}
		if _, err := row.KeyPositions(args, nil); err != nil {
			return // the router refuses it
		}
		cl := newCluster(1)
		cl.nodes[0].Watcher = noWatcher{}
		reply := cl.on(0, args, func(c *Ctx) { c.Execute(row) })
		if n, ok, err := resp.ReplyLen(reply); !ok || err != nil || n != len(reply) {
			t.Errorf("%q, plan %q: the reply is not one: %q", line, plan, reply)
		}
	})
}

// Queues more than longQueue bytes.
func TestLongTransaction(t *testing.T) {
	value := strings.Repeat("x", 1000)
	lines := make([]string, 2000)
	for i := range lines {
		lines[i] = "SET " + strconv.Itoa(i) + " " + value
	}
	args := request(t, lines...)
	if len(args) != 1+3*len(lines)+1 || string(args[0]) != internalNames[execAllocates] {
		t.Fatalf("%d arguments of %s", len(args), args[0])
	}
	for i := range lines {
		if got := string(bytes.Join(args[1+3*i:4+3*i], []byte(" "))); got != lines[i] {
			t.Fatalf("command %d is %.20s", i, got)
		}
	}
}
