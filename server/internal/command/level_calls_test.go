package command

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
)

// newAndOldCalls pairs a call that needs an upgraded cluster with a lookalike that does not.
var newAndOldCalls = [][2]string{
	{"SET k v IFDNE 0123456789abcdef GET", "SET ifeq ifeq NX"},
	{"DELEX k IFEQ v", "DEL k IFEQ v"},
	{"MSETEX 2 a 1 b 2 NX PX 10", "MSET a 1 b 2"},
	{"INCREX k BYFLOAT 1 UBOUND 0 SATURATE EX 1 ENX", "INCR k"},
	{"BITOP ONE d k", "BITOP NOT one diff"},
	{"BITCOUNT k 1", "BITCOUNT k 1 2"},
	{"ZUNION 1 z AGGREGATE COUNT", "ZUNION 2 aggregate count AGGREGATE MIN"},
	{"ZINTERSTORE d 1 z AGGREGATE COUNT", "ZINTERSTORE count 2 aggregate count"},
	{"ZSCAN z 0 MATCH match NOSCORES", "ZSCAN noscores 0 MATCH noscores"},
	{"GEOSEARCH z BYPOLYGON 3 0 0 3 0 0 3", "GEOSEARCH bypolygon FROMMEMBER bypolygon BYRADIUS 1 m"},
	{"GEOSEARCHSTORE d z BYPOLYGON 3 0 0 3 0 0 3", "GEOSEARCHSTORE d bypolygon FROMMEMBER m BYRADIUS 1 m"},
	{"HSETEX h XX FIELDS 1 f v", "HSETEX nx FNX EX 1 FIELDS 1 nx xx"},
	{"HSETEX h FIELDS 1 f v EX 1", "HSETEX fields FIELDS 2 fields 1 EX 1"},
	{"HGETEX h FIELDS 1 f PERSIST", "HGETEX h EX 1 FIELDS 2 f PERSIST"},
	{"HEXPIRE h 1 FIELDS 1 f GT", "HEXPIRE h 1 GT FIELDS 2 f GT"},
}

func TestUserDataIsNoNewOption(t *testing.T) {
	for _, pair := range newAndOldCalls {
		for i, line := range pair {
			args := words(line)
			if got := testTable.Lookup(args).RunsAt(feature.Redis8-1, args); got != (i == 1) {
				t.Errorf("%s: runs among older nodes: %v", line, got)
			}
		}
	}
}

// FuzzOptions checks that any arguments to these commands can be classified, and that an error changes nothing.
func FuzzOptions(f *testing.F) {
	var names []string
	for i, pair := range newAndOldCalls {
		name, rest, _ := strings.Cut(pair[0], " ")
		names = append(names, name)
		f.Add(uint8(i), rest)
	}
	cl := newCluster(1)
	f.Fuzz(func(t *testing.T, command uint8, rest string) {
		args := slices.Concat(words(names[int(command)%len(names)]), words(rest))
		if testTable.CheckError(args) != "" {
			return
		}
		testTable.Lookup(args).Needs(args)
		for _, line := range []string{"FLUSHALL", "SET k 7", "HSET h f v", "GEOADD z 1 1 m"} {
			cl.text(line)
		}
		cl.sinks[0].effects = nil
		if reply := cl.do(args...); len(reply) == 0 || reply[0] == '-' && len(cl.sinks[0].effects) > 0 {
			t.Errorf("%q: reply %q, effects %v", args, reply, cl.sinks[0].effects)
		}
	})
}
