package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func slotStatReply(slot, keys, bytes, cpu int, ops string) string {
	return fmt.Sprintf("*2\r\n:%d\r\n*14\r\n+key-count\r\n:%d\r\n+memory-bytes\r\n:%d\r\n+cpu-usec\r\n:%d\r\n+network-bytes-in\r\n:2048\r\n"+
		"+network-bytes-out\r\n:30\r\n+ops\r\n:9\r\n+ops-per-sec\r\n%s", slot, keys, bytes, cpu, bulk(ops))
}

func hotKeyReply(key string, length, db int, ops, off string) string {
	return "*12\r\n+key\r\n" + bulk(key) + fmt.Sprintf("+length\r\n:%d\r\n+slot\r\n:7\r\n+db\r\n:%d\r\n+ops-per-sec\r\n", length, db) + bulk(ops) +
		"+error\r\n" + bulk(off)
}

// Without the views, slots --by and hotkeys find both primaries through the first node, and merge their results.
func TestLegacyFallback(t *testing.T) {
	ask := func(metric string, limit int) string {
		return fmt.Sprintf("CLUSTER SLOT-STATS ORDERBY %s LIMIT %d DESC", metric, limit)
	}
	a := startNode(t, map[string][]string{
		ask("ops-per-sec", 20): {"*2\r\n" + slotStatReply(5, 1, 100, 4000, "12.5") + slotStatReply(1, 2, 3072, 5999, "1.25")},
		ask("memory-bytes", 1): {"*1\r\n" + slotStatReply(1, 2, 3072, 5999, "1.25")},
		ask("key-count", 2):    {"*2\r\n" + slotStatReply(1, 2, 3072, 5999, "1.25") + slotStatReply(5, 1, 100, 4000, "12.5")},
		ask("cpu-usec", 20):    {"*0\r\n"},
		"CLUSTER HOTKEYS COUNT 20": {
			"*2\r\n" + hotKeyReply("a", 1, 0, "100", "10") + hotKeyReply("\xff\x1b b", 4, 2, "50.5", "0"),
		},
		"CLUSTER HOTKEYS COUNT 1": {"*1\r\n" + hotKeyReply("a", 1, 0, "100", "10")},
	})
	b := startNode(t, map[string][]string{
		ask("ops-per-sec", 20):     {"*1\r\n" + slotStatReply(9, 1, 200, 1000, "12.5")},
		ask("memory-bytes", 1):     {"*1\r\n" + slotStatReply(9, 1, 4096, 1000, "0")},
		ask("key-count", 2):        {"*1\r\n" + slotStatReply(9, 2, 200, 1000, "0")},
		ask("cpu-usec", 20):        {"-ERR no\r\n"},
		"CLUSTER HOTKEYS COUNT 20": {"*2\r\n" + hotKeyReply("long", 200, 0, "120", "5") + hotKeyReply("a", 1, 0, "30", "4")},
		"CLUSTER HOTKEYS COUNT 1":  {"*0\r\n"},
	})
	status := strings.NewReplacer("127.0.0.1:7000", a.addr, "127.0.0.1:7001", b.addr).Replace(strings.SplitN(statusReady, "\r\n", 2)[1])
	a.replies["CLUSTER STATUS"] = []string{bulk(strings.TrimSuffix(status, "\r\n"))}
	for args, want := range map[string]string{
		"slots --by ops": `SLOT PRIMARY KEYS MEMORY OPS/S OPS CPU-MS IN OUT
5 A 1 100B 13 9 4 2KB 30B
9 B 1 200B 13 9 1 2KB 30B
1 A 2 3KB 1.2 9 5 2KB 30B
--- exit 0`,
		"slots --by bytes --limit 1 -o json": `[{"slot":9,"keys":1,"bytes":4096,"ops":9,"ops_per_sec":0,"cpu_usec":1000,"net_in":2048,"net_out":30,` +
			`"primary":{"id":"` + idB + `","addr":"B"}}]
--- exit 0`,
		"slots --by keys --limit 2": `SLOT PRIMARY KEYS MEMORY OPS/S OPS CPU-MS IN OUT
1 A 2 3KB 1.2 9 5 2KB 30B
9 B 2 200B 0.0 9 1 2KB 30B
--- exit 0`,
		"slots --by cpu": "cachectl: A runs an old version, so every primary must be queried, and B failed: no\n--- exit 1",
		"hotkeys": `KEY NAME-LENGTH SLOT DB NODE OPS/S MARGIN
a 1 7 0 A 130 14
long 200 7 0 B 120 5.0
"\xff\x1b\x20b" 4 7 2 A 51 0.0
--- exit 0`,
		"hotkeys --limit 1 -o json": `[{"key":"a","length":1,"slot":7,"db":0,"node":{"id":"` + idA + `","addr":"A"},"ops_per_sec":100,"error":10}]
--- exit 0`,
		"hotkeys --limit 0":             "cachectl: hotkeys: --limit must be from 1 to 1024 (see `cachectl help hotkeys`)\n--- exit 2",
		"slots --limit 3":               "cachectl: slots: --limit requires --by (see `cachectl help slots`)\n--- exit 2",
		"slots --by ops --limit 100000": "cachectl: slots: --limit must be from 1 to 16384 (see `cachectl help slots`)\n--- exit 2",
	} {
		got := call(t, false, append([]string{"-a", a.addr}, strings.Fields(args)...)...)
		got = strings.NewReplacer(a.addr, "A", b.addr, "B", "--- stderr\n", "").Replace(got)
		var lines []string
		for line := range strings.Lines(got) {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
		if diff := cmp.Diff(want, strings.Join(lines, "\n")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", args, diff)
		}
	}
}
