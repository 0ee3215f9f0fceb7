package main

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestStop(t *testing.T) {
	const pause, ok, denied = "CLIENT PAUSE 10000 WRITE", "+OK\r\n", "-NOPERM no\r\n"
	const hangUp = "?\r\n" // breaks the connection
	for name, c := range map[string]struct {
		args     string
		volatile bool
		second   string              // overrides fields in the status of the second node
		foreign  bool                // another node has the second node's address
		replies  map[string][]string // overrides replies of both nodes
		want     string
		exit     int
		stops    int
		resumes  int
	}{
		"persistent":        {args: "-o json", want: `"ok":true,"persistent":true`, stops: 2},
		"unconfirmed":       {volatile: true, second: `,"keys":7`, want: "loses all keys (about 7)", exit: 1},
		"unconfirmed JSON":  {args: "-o json", volatile: true, want: `"ok":false`, exit: 1},
		"confirmed":         {args: "--yes", volatile: true, want: "stopped", stops: 2},
		"deleted keys":      {args: "--yes", volatile: true, second: `,"keys":7`, want: "Deleted about 7 keys", stops: 2},
		"deleted keys JSON": {args: "--yes -o json", volatile: true, second: `,"keys":7`, want: `"keys_deleted":7`, stops: 2},
		"failed journal":    {second: `,"journal":{"state":"failed"}`, want: "may lose keys", exit: 1},
		"live but missed":   {foreign: true, want: "no node was stopped", exit: 1},
		"address reused":    {foreign: true, second: `,"state":"down"`, want: "unreachable", stops: 1},
		"may not pause":     {replies: map[string][]string{pause: {denied}}, want: "NOPERM", exit: 1},
		"pause unconfirmed": {replies: map[string][]string{pause: {"-ERR not confirmed\r\n"}}, stops: 2},
		"may not stop":      {replies: map[string][]string{"SHUTDOWN": {denied, denied}}, want: "NOPERM", exit: 1, stops: 2, resumes: 1},
		"keeps running":     {want: "still running", exit: 1, stops: 2, resumes: 1},
		"usage":             {args: "--timeout 0s", exit: 2},
	} {
		t.Run(name, func(t *testing.T) {
			start := func(ids ...string) *node {
				replies := map[string][]string{pause: {ok}, "SHUTDOWN": {hangUp, hangUp}, "CLIENT UNPAUSE": {ok, ok}, "CLUSTER MYID": ids}
				if c.resumes == 0 {
					replies["CLUSTER MYID"] = append(replies["CLUSTER MYID"], hangUp)
				}
				maps.Copy(replies, c.replies)
				return startNode(t, replies)
			}
			first, second := []string{bulk(idA)}, bulk(idB)
			if c.foreign {
				first, second = append(first, bulk(idA)), bulk(idC)
			}
			a, b := start(first...), start(second)
			const member = `{"id":%q,"addr":%q,"state":"up","journal":{"state":"ok"}%s}`
			a.mu.Lock()
			a.replies["CLUSTER STATUS"] = []string{bulk(fmt.Sprintf(`{"epoch":1,"slots":{},"persistence":{"appendonly":%v},"nodes":[`+member+","+member+"]}",
				!c.volatile, idA, a.addr, "", idB, b.addr, c.second))}
			a.mu.Unlock()
			got := call(t, false, strings.Fields("-a "+a.addr+" stop "+c.args)...)
			if !strings.Contains(got, c.want) || !strings.HasSuffix(got, fmt.Sprintf("exit %d\n", c.exit)) {
				t.Error(got)
			}
			received := func(command string) (nodes int) {
				for _, n := range []*node{a, b} {
					n.mu.Lock()
					nodes += 2 - len(n.replies[command])
					n.mu.Unlock()
				}
				return nodes
			}
			if stops, resumes := received("SHUTDOWN"), received("CLIENT UNPAUSE"); stops != c.stops || resumes != c.resumes {
				t.Errorf("%d nodes got SHUTDOWN, and %d CLIENT UNPAUSE", stops, resumes)
			}
		})
	}
}
