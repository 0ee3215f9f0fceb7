package command

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Within its slot, a long value moves without a copy, and a rollback still restores all keys.
func TestRenameOfLongValues(t *testing.T) {
	slot := testSlot([]byte("{t}"))
	for _, calls := range [][2]string{{"SETRANGE @ 99999 x", "SETRANGE @ 5 y"}, {"BF.RESERVE @ 0.01 99999", "BF.ADD @ y"}} {
		for _, rollBack := range []bool{false, true} {
			cl := newCluster(1)
			c := cl.nodes[0]
			run := func(call, key string) {
				t.Helper()
				if reply := cl.do(words(strings.ReplaceAll(call, "@", key))...); reply[0] == '-' {
					t.Fatalf("%s: %s", call, reply)
				}
			}
			address := func(key string) *byte {
				return &c.KS.Lookup(c.KS.Ref(slot, cl.db, []byte(key)), 0, store.Expired).Value()[0]
			}
			run(calls[0], "{t}a")
			run(calls[0], "{t}b")
			run("EXPIRE @ 1000", "{t}a")
			before, block := dump(c.KS), address("{t}a")
			if rollBack {
				c.UndoLog = new(UndoLog)
			}
			run("RENAME {t}a @", "{t}b")
			if effects := cl.sinks[0].effects; address("{t}b") != block || string(effects[len(effects)-1].args[0]) != "RENAME" {
				t.Errorf("%s: the value was copied", calls[0])
			}
			run("MOVE @ 1", "{t}b")
			cl.db = 1
			if effects := cl.sinks[0].effects; address("{t}b") != block || string(effects[len(effects)-1].args[0]) != "MOVE" {
				t.Errorf("%s: MOVE copied the value", calls[0])
			}
			run("MOVE @ 0", "{t}b")
			cl.db = 0
			run(calls[1], "{t}b")
			for _, name := range []string{"{t}c", "{t}" + strings.Repeat("k", 300), "{t}" + strings.Repeat("k", 20_000)} {
				run("RENAME {t}b @", name)
				run("RENAMENX @ {t}b", name)
			}
			if ttl := cl.do(words("TTL {t}b")...); string(ttl) != ":1000\r\n" {
				t.Errorf("%s: the TTL is %q", calls[0], ttl)
			}
			want := replayed(t, cl.sinks[0].effects)
			if rollBack {
				c.UndoLog.Rollback(c, slot)
				want = before
			}
			if !cmp.Equal(want, dump(c.KS)) {
				t.Errorf("%s, rollback %v: the keys differ", calls[0], rollBack)
			}
		}
	}
}

// nodeAtLevel is a node of a cluster with a protocol level.
type nodeAtLevel struct {
	limitNode
	level int
}

func (n *nodeAtLevel) Level() int { return n.level }

// Without the value, these calls would stall a replica of an earlier release, or starve its snapshots.
func TestOldReplicasGetMovedValues(t *testing.T) {
	long, large := "SETRANGE {t}a 99999 x", "SADD {t}a "+strings.Repeat("m", 10_000)
	for _, tc := range []struct{ create, call, old, current string }{
		{long, "MOVE {t}a 1", "SET", "UNLINK"},
		{long, "RENAME {t}a {t}b", "SET", "RENAME"},
		{long, "RENAMENX {t}a {t}b", "SET", "RENAME"},
		{large, "MOVE {t}a 1", "RESTORE", "UNLINK"},
		{large, "RENAME {t}a {t}b", "RENAME", "RENAME"},
	} {
		for level, want := range map[int]string{feature.Baseline: tc.old, feature.Journal: tc.old, feature.Current: tc.current} {
			cl := newCluster(1)
			cl.nodes[0].Node = &nodeAtLevel{level: level}
			cl.do(words(tc.create)...)
			cl.do(words(tc.call)...)
			effects := cl.sinks[0].effects
			if got := string(effects[1].args[0]); got != want {
				t.Errorf("%s at level %d: the first effect is %s, want %s", tc.call, level, got, want)
			}
			if !cmp.Equal(replayed(t, effects), dump(cl.nodes[0].KS)) {
				t.Errorf("%s at level %d: the replica differs", tc.call, level)
			}
		}
	}
}
