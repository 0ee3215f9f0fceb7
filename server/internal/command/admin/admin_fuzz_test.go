package admin

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// FuzzAdmin checks that any command line gets exactly one complete reply in both protocols, unless replies are off.
func FuzzAdmin(f *testing.F) {
	for line := range strings.Lines(sameAsRedis + sameInCluster) {
		f.Add(strings.TrimSpace(line))
	}
	for i := range testTable.Len() {
		f.Add(strings.ReplaceAll(testTable.At(i).FullName(), "|", " ") + " a 1 b 2")
	}
	f.Add("COMMAND GETKEYSANDFLAGS mset a b c d")
	f.Add("CLUSTER SLOT-STATS SLOTSRANGE 90 16383")
	f.Add("CLUSTER SLOT-STATS ORDERBY ops-per-sec LIMIT 3 ASC")
	f.Add("CLUSTER HOTKEYS COUNT 3")
	f.Add("COMMAND LIST FILTERBY PATTERN [a-\\")
	f.Fuzz(func(t *testing.T, line string) {
		var args [][]byte
		for _, w := range strings.Split(line, " ") {
			args = append(args, []byte(w))
		}
		for _, proto := range []int{2, 3} {
			a := newAdmin(t)
			a.conn.info.Proto = proto
			row := a.ctx.Table.Lookup(args)
			if row != nil && (row.Route == command.AllPrimaries || row.Keyed() && row.Parent() == nil) {
				return // data commands have their own fuzz tests
			}
			reply := a.run(args)
			silent := reply == "" && (a.conn.mode != command.ReplyOn || a.node.shutdown != "")
			if n, ok, err := resp.ReplyLen([]byte(reply)); !silent && (err != nil || !ok || n != len(reply)) {
				t.Fatalf("%q is not one reply: %d %v %v", reply, n, ok, err)
			}
		}
	})
}
