package command

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Streams with maximal counters, or a last ID below a deleted entry, must survive COPY, RENAME, effects and full sync.
func TestStreamEdgeCases(t *testing.T) {
	const most = "9223372036854775807"
	for name, lines := range map[string][]string{
		"set back":   {"RESTORE s 0 SETBACK", "XADD s 6-0 a 1"},
		"read":       {"XADD s 1-0 a 1", "XADD s 2-0 a 1", "XGROUP CREATE s g 0 ENTRIESREAD " + most, "XREADGROUP GROUP g c STREAMS s >"},
		"deliveries": {"XADD s 1-0 a 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XCLAIM s g c 0 1-0 RETRYCOUNT " + most, "XREADGROUP GROUP g c STREAMS s 0"},
	} {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(1)
			for _, line := range append(lines, "COPY s t", "RENAME t elsewhere") {
				command := words(line)
				if len(command) > 3 && string(command[3]) == "SETBACK" {
					command[3] = streamSetBack(t)
				}
				if got := string(cl.do(command...)); strings.HasPrefix(got, "-") {
					t.Fatalf("%s: %s", line, got)
				}
			}
			ks := cl.nodes[0].KS
			want := dump(ks)
			if diff := cmp.Diff(want, replayed(t, cl.sinks[0].effects)); diff != "" {
				t.Errorf("by its effects a replica has (-primary +replica):\n%s", diff)
			}
			r := replica(1)
			encoder := KeyEncoder{Table: testTable}
			for at := range want {
				ks.LockSlot(at.Slot)
				encoder.Emit(ks.Lookup(ks.Ref(at.Slot, at.DB, []byte(at.Key)), 0, store.Expired), func(args [][]byte) {
					if r.Out = (resp.Writer{}); !r.Apply(at.Slot, at.DB, args) || resp.IsError(r.Out.B) {
						t.Errorf("a replica refuses the copy of %s: %s", at.Key, r.Out.B)
					}
				})
				ks.UnlockSlot(at.Slot)
			}
			if diff := cmp.Diff(want, dump(r.KS)); diff != "" {
				t.Errorf("by a copy a replica has (-primary +replica):\n%s", diff)
			}
		})
	}
}

// streamSetBack returns the payload of a stream whose last ID is below a deleted one, as Redis 7.0's XSETID allows.
func streamSetBack(t *testing.T) []byte {
	cl := newCluster(1)
	for _, line := range []string{"XADD s 10-0 a 1", "XADD s 20-0 a 1", "XDEL s 20-0", "XTRIM s MINID = 15"} {
		cl.text(line)
	}
	if !cl.nodes[0].Apply(testSlot([]byte("s")), 0, words("XSETID s 5-0")) {
		t.Fatal("the effect of an older version is refused")
	}
	return bulk(t, cl.do(args("DUMP", "s")...))
}
