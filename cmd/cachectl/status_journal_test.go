package main

import (
	"strings"
	"testing"
)

func TestStatusAndWaitShowJournals(t *testing.T) {
	status := bulk(`{"epoch":7,"slots":{"assigned":16384,"unserved":7},"persistence":{"appendonly":true,"appendfsync":"always"},
"waiting":{"slots":7,"ranges":"0-5,9-9","reason":"no contact with 127.0.0.1:7009","stuck":1},"nodes":[
{"id":"a","addr":"127.0.0.1:7000","state":"up","journal":{"state":"loading","percent":42}},
{"id":"b","addr":"127.0.0.1:7001","state":"up","journal":{"state":"failed","problem":"disk full"}},
{"id":"c","addr":"127.0.0.1:7002","state":"up","journal":{"state":"loaded","problem":"bad checksum"}},
{"id":"d","addr":"127.0.0.1:7003","state":"up","journal":{"state":"starting"}}]}`)
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {status}})
	got := strings.Join(strings.Fields(call(t, false, "-a", n.addr, "status")), " ")
	for _, want := range []string{
		"journal on, appendfsync always", "OPS/S JOURNAL", "loading:42%", "slots 0-5, 9-9.", "cachectl recover --dry-run",
		"journal of 127.0.0.1:7001 has failed: disk full", "journal of 127.0.0.1:7002 is damaged: bad checksum", "keys of 127.0.0.1:7003 are not on disk",
		// The summary, which wait prints too.
		"journal loading on 127.0.0.1:7000 (42%), journal starting on 127.0.0.1:7003, journal failed on 127.0.0.1:7001 (disk full)",
		"7 slots wait to be restored from disk: no contact with 127.0.0.1:7009",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
}

func TestStatusOfRestoringNodeWithoutQuorum(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"restoring":true,"health":{"state":"down","reason":"needs a quorum"},"nodes":[]}`)}})
	if got := call(t, false, "-a", n.addr, "status"); !strings.Contains(got, "cachectl recover") || strings.Contains(got, "--join") {
		t.Error(got)
	}
}
