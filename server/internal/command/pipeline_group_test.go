package command

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/server/resp"
)

// FuzzGroupedScripts parses what another node might send as the members of a pipelined group.
func FuzzGroupedScripts(f *testing.F) {
	for _, line := range []string{"EVAL s 2 a b", "EVALSHA s 9 a", "EVAL s -1", "EVAL s", "FCALL f 0", "GET a", ""} {
		raw := resp.AppendCommand(nil, bytes.Fields([]byte(line)))
		f.Add(bytes.Repeat(raw, MaxGroupedScripts+1))
		f.Add(append(raw, raw[:len(raw)/2]...))
	}
	f.Fuzz(func(t *testing.T, members []byte) {
		args := [][]byte{[]byte(pipelineGroupName), []byte("a"), members}
		for i, c := range testTable.GroupedScripts(testTable.LookupInternal(args), args) {
			if i >= MaxGroupedScripts || len(c.Args) < 3 || c.Row.Name != "eval" && c.Row.Name != "evalsha" {
				t.Fatalf("member %d is %q", i, c.Args)
			}
			if keys, _ := c.Row.KeyPositions(c.Args, nil); len(keys) > len(c.Args)-3 {
				t.Fatalf("%q has keys at %v", c.Args, keys)
			}
		}
	})
}
