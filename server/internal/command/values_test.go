package command

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// String commands must reject other types, and change nothing.
func TestWrongType(t *testing.T) {
	cl := newCluster(1)
	c := cl.nodes[0]
	packed := store.NewPacked(nil).Append([]byte("a"))
	r := c.KS.Ref(testSlot([]byte("l")), 0, []byte("l"))
	c.KS.LockSlot(r.Slot)
	c.KS.SetPacked(r, c.KS.Lookup(r, 0, 0), store.TypeList, store.EncListpack, packed, 0, 0)
	c.KS.UnlockSlot(r.Slot)
	for _, line := range []string{
		"GET l", "SET l v GET", "GETSET l v", "GETDEL l", "GETEX l PX 10", "STRLEN l", "APPEND l x", "GETRANGE l 0 1", "SUBSTR l 0 1", "SETRANGE l 0 x",
		"INCR l", "DECRBY l 2", "INCRBYFLOAT l 1",
	} {
		if got := string(cl.do(words(line)...)); !strings.HasPrefix(got, "-WRONGTYPE ") {
			t.Errorf("%s: %q", line, got)
		}
	}
	for line, want := range map[string]string{
		"MGET l l": "*2\r\n$-1\r\n$-1\r\n", "TYPE l": "+list\r\n", "SETNX l v": ":0\r\n",
		"LCS l none": "-ERR The specified keys must contain string values\r\n",
	} {
		if got := string(cl.do(words(line)...)); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	if got := string(c.KS.Lookup(r, 0, 0).Value()); got != string(packed) {
		t.Errorf("the list has become %q", got)
	}
}

// COPY and RENAME must work, also on replicas, for collections above the client's RESTORE limit.
func TestCopyBeyondTheLimitOfPayloads(t *testing.T) {
	for _, add := range []string{"RPUSH l", "SADD l", "HSET l f", "ZADD l 1", "XADD l * f"} {
		cl := newCluster(1)
		cl.setLimits(func(l *Limits) { l.Restore = 1000 })
		for i := range 200 {
			line := fmt.Sprint(add, " ", i, strings.Repeat("x", 100))
			if add == "HSET l f" {
				line = fmt.Sprint("HSET l f", i, " ", strings.Repeat("x", 100))
			}
			if got := cl.text(line); got[0] == '-' {
				t.Fatalf("%s: %s", line, got)
			}
		}
		wantReply(t, cl, "COPY l m", ":1")
		wantReply(t, cl, "RENAME l elsewhere", "+OK")
		if diff := cmp.Diff(dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects)); diff != "" {
			t.Errorf("%s: a replica differs:\n%.1000s", add, diff)
		}
		dumped := cl.do([]byte("DUMP"), []byte("m"))
		payload := dumped[bytes.IndexByte(dumped, '\n')+1 : len(dumped)-2]
		if got := cl.do([]byte("RESTORE"), []byte("n"), []byte("0"), bytes.Clone(payload)); string(got) != "-"+errDumpFormat+"\r\n" {
			t.Errorf("%s: a client's payload beyond the limit: %q", add, got)
		}
	}
}

// COPY and RESTORE must not allocate per element, which would take seconds for a million elements.
func TestLargeValuesAreMadeInBulk(t *testing.T) {
	const elements = 20_000
	for _, add := range []string{"RPUSH k element:%d", "SADD k member:%d", "HSET k field:%d v", "ZADD k 1 member:%d"} {
		cl := newCluster(1)
		c := cl.nodes[0]
		c.KS = newKeyspaceWithoutSink()
		run := func(args [][]byte) {
			c.Now, c.Args, c.Slot, c.Out.B = testNow, args, testSlot(args[1]), nil
			c.Execute(testTable.Lookup(args))
			if len(c.Out.B) == 0 || c.Out.B[0] == '-' {
				t.Fatalf("%.20q: %.100q", args, c.Out.B)
			}
		}
		for i := range elements {
			run(words(fmt.Sprintf(add, i)))
		}
		run(words("DUMP k"))
		payload := c.Out.B[bytes.IndexByte(c.Out.B, '\n')+1 : len(c.Out.B)-2]
		restore := append(words("RESTORE other 0"), payload, []byte("REPLACE"))
		for name, args := range map[string][][]byte{"COPY": words("COPY k other REPLACE"), "RESTORE": restore} {
			if n := testing.AllocsPerRun(1, func() { run(args) }); n > elements/10 {
				t.Errorf("%s after %s: %v allocations for %d elements", name, add, n, elements)
			}
		}
	}
}
