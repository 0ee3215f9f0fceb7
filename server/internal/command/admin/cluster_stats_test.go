package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// slotsOf reads the slots of a reply of CLUSTER SLOT-STATS.
func slotsOf(t *testing.T, reply string) string {
	t.Helper()
	v, rest := parseReply(t, []byte(reply))
	list, ok := v.([]any)
	if !ok || len(rest) > 0 {
		t.Fatalf("not a list: %q", reply)
	}
	var slots []string
	for _, e := range list {
		slots = append(slots, fmt.Sprint(e.([]any)[0]))
	}
	return strings.Join(slots, " ")
}

func TestClusterSlotStats(t *testing.T) {
	a := newAdmin(t) // primary of slots 0 to 100 and 16001
	a.node.slotStats = make([]stats.SlotStat, 16384)
	a.node.slotStats[3] = stats.SlotStat{Keys: 2, Bytes: 300, Ops: 10, NetIn: 40, NetOut: 5, CPUMicros: 6, OpsPerSec: 1.26}
	a.node.slotStats[16001] = stats.SlotStat{Keys: 1, Bytes: 400, Ops: 10, NetIn: 50, NetOut: 4, CPUMicros: 7, OpsPerSec: 0.5}
	a.expect("CLUSTER SLOT-STATS SLOTSRANGE 3 3", "*1|*2|:3|*14|$9|key-count|:2|$12|memory-bytes|:300|$8|cpu-usec|:6|"+
		"$16|network-bytes-in|:40|$17|network-bytes-out|:5|$3|ops|:10|$11|ops-per-sec|$4|1.25|")
	a.do("HELLO 3")
	a.expect("CLUSTER SLOT-STATS SLOTSRANGE 3 3", "*1|*2|:3|%7|$9|key-count|:2|$12|memory-bytes|:300|$8|cpu-usec|:6|"+
		"$16|network-bytes-in|:40|$17|network-bytes-out|:5|$3|ops|:10|$11|ops-per-sec|,1.25|")
	got := map[string]string{}
	want := map[string]string{
		"SLOTSRANGE 98 16000":                          "98 99 100",
		"SLOTSRANGE 101 16000":                         "",
		"slotsrange 100 16383":                         "100 16001",
		"ORDERBY key-count LIMIT 3":                    "3 16001 0",
		"ORDERBY memory-bytes LIMIT 3 DESC":            "16001 3 0",
		"orderby cpu-usec desc limit 2":                "16001 3",
		"ORDERBY network-bytes-in LIMIT 1":             "16001",
		"ORDERBY network-bytes-out LIMIT 1":            "3",
		"ORDERBY ops LIMIT 3":                          "3 16001 0",
		"ORDERBY ops-per-sec LIMIT 2":                  "3 16001",
		"ORDERBY ops-per-sec ASC LIMIT 2":              "0 1",
		"ORDERBY NETWORK-BYTES-OUT LIMIT 16384 ASC ":   "",
		"ORDERBY KEY-COUNT ASC":                        "",
		"SLOTSRANGE 0 16383":                           "",
		"SLOTSRANGE 16001 16001":                       "16001",
		"ORDERBY key-count LIMIT 1 ASC":                "0",
		"ORDERBY memory-bytes ASC LIMIT 2":             "0 1",
		"ORDERBY network-bytes-out LIMIT 3 DESC":       "3 16001 0",
		"ORDERBY cpu-usec LIMIT 16384 DESC           ": "",
	}
	for ask := range want {
		got[ask] = slotsOf(t, a.do("CLUSTER SLOT-STATS "+ask))
		if want[ask] == "" && strings.Count(got[ask], " ") == 101 { // all 102
			got[ask] = ""
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("CLUSTER SLOT-STATS (-want +got):\n%s", diff)
	}
}

func TestClusterSlotStatsErrors(t *testing.T) {
	a := newAdmin(t)
	const usage = "-ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP.|"
	for ask, want := range map[string]string{
		"SLOTSRANGE":                              "-ERR wrong number of arguments for 'cluster|slot-stats' command|",
		"SLOTSRANGE 1":                            usage,
		"SLOTSRANGE 1 2 3":                        usage,
		"NOSUCH 1 2":                              usage,
		"SLOTSRANGE 1 16384":                      "-ERR Invalid or out of range slot|",
		"SLOTSRANGE -1 2":                         "-ERR Invalid or out of range slot|",
		"SLOTSRANGE x 2":                          "-ERR Invalid or out of range slot|",
		"SLOTSRANGE 3 2":                          "-ERR Start slot number 3 is greater than end slot number 2|",
		"ORDERBY nosuch":                          "-ERR Unrecognized sort metric for ORDERBY.|",
		"ORDERBY key-count LIMIT 0":               "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).|",
		"ORDERBY key-count LIMIT 16385":           "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).|",
		"ORDERBY key-count LIMIT x":               "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).|",
		"ORDERBY key-count LIMIT":                 "-ERR syntax error|",
		"ORDERBY key-count UP":                    "-ERR syntax error|",
		"ORDERBY key-count LIMIT 1 LIMIT 2":       "-ERR Multiple filters of the same type are disallowed.|",
		"ORDERBY key-count ASC DESC":              "-ERR Multiple filters of the same type are disallowed.|",
		"ORDERBY key-count ASC LIMIT 5 LIMIT 5 x": "-ERR Multiple filters of the same type are disallowed.|",
	} {
		a.expect("CLUSTER SLOT-STATS "+ask, want)
	}
}

func TestClusterHotKeys(t *testing.T) {
	a := newAdmin(t)
	a.expect("CLUSTER HOTKEYS", "*0|")
	a.node.hotKeys = []stats.HotKey{
		{Key: []byte("k\x00"), Length: 2, Slot: 7, DB: 3, OpsPerSec: 100.06, Error: 12.5}, {Key: []byte("l"), Length: 200, OpsPerSec: 1},
	}
	a.expect("CLUSTER HOTKEYS COUNT 1", "*1|*12|$3|key|$2|k\x00|$6|length|:2|$4|slot|:7|$2|db|:3|$11|ops-per-sec|$3|100|$5|error|$4|12.5|")
	a.do("HELLO 3")
	a.expect("CLUSTER HOTKEYS", "*2|%6|$3|key|$2|k\x00|$6|length|:2|$4|slot|:7|$2|db|:3|$11|ops-per-sec|,100|$5|error|,12.5|"+
		"%6|$3|key|$1|l|$6|length|:200|$4|slot|:0|$2|db|:0|$11|ops-per-sec|,1|$5|error|,0|")
	for ask, want := range map[string]string{
		"COUNT": "-ERR syntax error|", "LIMIT 3": "-ERR syntax error|", "COUNT 3 4": "-ERR syntax error|",
		"COUNT 0": "-ERR COUNT must be between 1 and 1024|", "COUNT 1025": "-ERR COUNT must be between 1 and 1024|",
		"COUNT x": "-ERR COUNT must be between 1 and 1024|",
	} {
		a.expect("CLUSTER HOTKEYS "+ask, want)
	}
}
