package command

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/resp"
)

// A MULTI rolls back and waits for a long read, but not for a short read of a large key.
func TestMultiWaitsForItsTurn(t *testing.T) {
	cl := newCluster(1)
	cl.text("RPUSH {t}l" + strings.Repeat(" 1", OffloadThreshold))
	c := cl.nodes[0]
	c.ReserveOffload = func(int64) Admission { return AdmitLater }
	for read, want := range map[string]Outcome{
		"LRANGE {t}l 0 -1": Offload, "SORT_RO {t}l": Offload, "DUMP {t}l": Offload, "LRANGE {t}l 0 9": Done,
	} {
		var q Queue
		for _, line := range []string{"SET {t}k v", read} {
			args := words(line)
			q.Add(testTable.Lookup(args), resp.AppendCommand(nil, args), len(args), 0, 2)
		}
		var rd resp.Reader
		rd.Feed(q.Request())
		args, _, _ := rd.NextArgs()
		c.Load(Caller{Proto: 2}, nil, args, testSlot([]byte("{t}")), nil)
		if got := c.Execute(testTable.LookupInternal(args)); got != want || (c.TakeJob() != nil) != (want == Offload) {
			t.Fatalf("%s: outcome %d, want %d", read, got, want)
		}
		if stored := strings.Contains(cl.text("DEL {t}k"), "1"); stored != (want == Done) {
			t.Errorf("%s: the write has remained: %t", read, stored)
		}
	}
}
