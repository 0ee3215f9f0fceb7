package main

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// entryNode answers every command. Its replies name other as the address of the second node.
func entryNode(t *testing.T, other string) *node {
	const ok, missing = "+OK\r\n", `"missing":[{"node":"d:1","error":"bus: dial tcp d:10001: connect: connection refused"}]}`
	replies := map[string][]string{
		"CONFIG GET maxmemory-policy import-mode value-compression proto-max-bulk-len client-query-buffer-limit " +
			"hash-max-listpack-entries hash-max-listpack-value set-max-intset-entries set-max-listpack-entries set-max-listpack-value " +
			"zset-max-listpack-entries zset-max-listpack-value": {"*0\r\n"},

		"SELECT 0": {ok}, "DBSIZE": {":0\r\n"}, "INFO ringcache": {bulk("at_shard_port:0\r\n")},
		"RANDOMKEY": {"$-1\r\n"}, "CLUSTER FORGET " + idB: {ok}, "CLUSTER UNDRAIN " + idB: {ok}, "CLUSTER REBALANCE CANCEL": {ok},
		"CLUSTER HANDOVER " + idB: {"*2\r\n:9\r\n:0\r\n"}, "CLUSTER DRAIN " + idB: {"*2\r\n:9\r\n:0\r\n"},
		"CLUSTER SLOTS": {"*1\r\n*3\r\n:0\r\n:16383\r\n" + slotNode(int(netip.MustParseAddrPort(other).Port()), idB)},
	}
	status := `{"epoch":1,"slots":{"assigned":16384},"nodes":[{"id":"` + idB + `","addr":"OTHER","state":%q,"pid":1,"primary_slots":%d}]}`
	for request, texts := range map[string][]string{
		"STATUS":                 {fmt.Sprintf(status, "up", 9), fmt.Sprintf(status, "draining", 0)},
		"REBALANCE START RATE 0": {`{"id":1,"slots":1,"nodes":[{"addr":"OTHER","before":{"slots":5},"after":{"slots":4}}]}`},
		"REBALANCE STATUS":       {`{"id":1,"state":"done"}`},
		"RECOVER PLAN":           {`{"plan":"p","with_stale":{"plan":"s","salvaged_slots":2,"stale_slots":2},"nodes":[{"addr":"OTHER","answers":true}]}`},
		"RECOVER START s":        {`{"cluster":"rolled-back"}`},
		"RECOVER START p":        {`{}`},
		"VIEW advice null":       {`{"limits":[{"node":"OTHER","resource":"processor"}]}`},
		"VIEW doctor null":       {`{"findings":[{"nodes":["OTHER"]}]}`},
		`VIEW resources {"span_s":0}`: {`{"nodes":[{"node":"OTHER","memory_limit":100,"samples":[{"hits":9,"misses":0,"ops":9,"p99_us":5,"memory_used":50}]},
{"node":"b:1","memory_limit":100,"samples":[{"hits":0,"misses":1,"ops":1,"p99_us":7}]}],` + missing},
		`VIEW logs {"level":"debug","node":"` + idB + `"}`: {`{"nodes":["OTHER","d:1"]}`},
		`VIEW hotkeys {"count":20}`: {`{"keys":[{"key":"\\xff","length":1,"node":"OTHER","ops_per_sec":50,"error":2},
{"key":"\\x41","key_base64":"XHg0MQ=="}],` + missing},
		`VIEW slotstats {"by":"cpu","count":20}`:  {`{"slots":[{"slot":7,"cpu_usec":3000,"primary":{"id":"b","addr":"OTHER"}}],` + missing},
		`VIEW bigkeys {"count":20,"start":true}`:  {`{"state":"running"}`},
		`VIEW bigkeys {"count":20,"start":false}`: {`{"state":"done","keys":[{"key":"a b\\x1b","cut":true,"type":"set","bytes":2048,"node":"OTHER"}],` + missing},
		`VIEW bigkeys {"count":1,"start":false}`:  {`{"state":"none"}`},
		`VIEW key {"db":0,"key":"k"}`:             {`{"exists":true,"type":"string","ttl_ms":61000,"primary":"OTHER","preview":"\u001b","preview_cut":true}`},
		`VIEW key {"db":2,"key":"\\xff\\x5c"}`:    {`{"slot":5,"primary":"OTHER"}`},
	} {
		for _, text := range texts {
			replies["CLUSTER "+request] = append(replies["CLUSTER "+request], bulk(strings.ReplaceAll(text, "OTHER", other)))
		}
	}
	replies["PING"], replies["DBSIZE"] = []string{"+PONG\r\n"}, []string{":0\r\n"}
	for db := range 16 {
		replies[fmt.Sprint("SELECT ", db)] = []string{"+OK\r\n"}
	}
	return startNode(t, replies)
}

// Every command works through one port, as behind a tunnel: none connects to an address that it learns from a reply.
func TestEveryCommandUsesOneAddress(t *testing.T) {
	other := startNode(t, nil)
	const partial = "--- stderr\ncachectl: no data from d:1: cannot connect to d:10001: connection refused\n"
	commands := map[string][]string{
		"status": nil, "nodes": nil, "wait": nil, "slots": nil, "slots --all": nil, "doctor": nil, "logs --node bbbb": nil,
		"failover bbbb": nil, "drain bbbb": nil, "drain --undo bbbb": nil, "remove bbbb": nil, "recover --yes": nil,
		"rebalance status": nil, "rebalance cancel": nil, "completion bash": nil, "version": nil, "ping": nil, "help": nil,

		"recover --dry-run":          {"2 slots have stale copies"},
		"recover --use-stale --yes":  {"2 of them roll back", "rolled-back"},
		"advise":                     {" CPU "},
		"rebalance start --wait":     {" RECEIVES\n", " 5->4 "},
		"top":                        {"healthy: ", "\ntotal 90.0% 10 - 7µs 50B 200B 25% 0 - - ", partial},
		"hotkeys":                    {`"\xff" 1 0 0 ` + other.addr + " 50 2.0\n\\x41 ", partial},
		"hotkeys -o json":            {`"key_base64":"/w==","length":1,"slot":0,"db":0,"node":{"id":"` + idB, partial},
		"slots --by cpu":             {"\n7 " + other.addr + " 0 0B 0.0 0 3 ", partial},
		"slots --by cpu -o json":     {`[{"slot":7,`, `"cpu_usec":3000,"net_in":0,"net_out":0,"primary":{"id":"b",`, partial},
		"bigkeys":                    {`"a\x20b\x1b"... set 2KB`, partial},
		"bigkeys --last -o json":     {`{"state":"done"`},
		"key k":                      {"type string\n", "ttl 1m1s\n", `value \x1b...`},
		"key k -o json":              {`{"exists":true,`},
		`key -n 2 --quoted "\xff\\"`: {"does not exist)\nslot 5\n"},
	}
	commands["import --db 0 "+rdbPath(t, rdbExpired, rdbString("k", "v"), rdbEnd)] = []string{"1 expired key"}
	commands["restore "+rdbPath(t, rdbExpired, rdbString("k", "v"), rdbEnd)] = []string{"1 expired key"}
	for args, want := range commands {
		expect(t, entryNode(t, other.addr), args, append(want, "--- exit 0")...)
		if other.conns.Swap(0) != 0 {
			t.Errorf("%s connected to another node", args)
		}
	}
	commands["kube-secret"], commands["kube-reclaim"] = nil, nil // they connect only to an API server

	commands["prestop"] = nil // it also needs an API server, and then runs remove: see TestPrestop
	commands["backup"] = nil  // it needs real nodes, and dials them only for long streams: see TestBackupRoundTrip
	commands["cert"] = nil    // it connects to no node
	commands["export"] = nil  // it only reads files
	commands["stop"] = nil    // it must reach every node, and stops none otherwise

	commands["handback"] = nil // it only works on files

	for _, cmd := range model(t).Leaves(false) {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(commands)), func(args string) bool { return strings.HasPrefix(args, cmd.Path()) }) {
			t.Errorf("add %q to this test", cmd.Path())
		}
	}
}

func TestKeyErrors(t *testing.T) {
	old := startNode(t, map[string][]string{`CLUSTER VIEW key {"db":0,"key":"k"}`: {"-ERR there is no such view; there are: logs\r\n"}})
	expect(t, old, "key k", "too old for this command", "exit 1")
	expect(t, old, "key --quoted k", "double quotes", "exit 2")
	expect(t, old, "bigkeys --limit 1025", "from 1 to 1024", "exit 2")
	expect(t, entryNode(t, old.addr), "bigkeys --last --limit 1", "no scan result", "exit 1")
}

// The server reports no stuck slots, but a rebalance moves some back.
func TestFailoverFailsIfSlotsRemain(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady, primaryOf(3257, 9, 0)}, "CLUSTER HANDOVER " + idB: {"*2\r\n:8194\r\n:0\r\n"}})
	expect(t, n, "failover 7001", "handed over 4937 slots", "still the primary of 3257 slots", "exit 1")
}

// The status lags behind a change, so drain and its undo wait until the next command would see the new state.
func TestDrainAwaitsStatus(t *testing.T) {
	up, drained := bulk(`{"epoch":9,"nodes":[{"id":"`+idB+`","addr":"127.0.0.1:7001","state":"up"}]}`), primaryOf(0, 9, 0)
	n := startNode(t, map[string][]string{
		"CLUSTER STATUS": {up, up, up, drained, drained, drained, up}, "CLUSTER DRAIN " + idB: {"*2\r\n:0\r\n:0\r\n"}, "CLUSTER UNDRAIN " + idB: {"+OK\r\n"},
	})
	expect(t, n, "drain 7001", "exit 0")
	expect(t, n, "drain --undo 7001", "can hold slots again")
	expect(t, n, "drain --undo 7001", "is not drained", "exit 0")
}

func TestChangesNameTheConnection(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}, "CLIENT SETNAME cachectl": {"-DENIED named\r\n"}})
	for _, args := range []string{"failover 7001", "drain 7001", "drain --undo 7001", "remove 7001", "rebalance", "rebalance cancel", "recover", "bigkeys"} {
		expect(t, n, args, "DENIED named")
	}
}

func TestWithoutPrefixes(t *testing.T) {
	for text, want := range map[string]string{
		"not ready: ERR control: bus: closed": "not ready: closed",
		"client: bad reply":                   "bad reply",
		"CLUSTERDOWN at server:7000":          "CLUSTERDOWN at server:7000",
		"too slow for the client: retry":      "too slow for the client: retry",
	} {
		if got := withoutPrefixes(text); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
