package command

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/server/resp"
)

func TestNamedCoordinatorIsFirstKey(t *testing.T) {
	parse := func(raw []byte) [][]byte {
		var rd resp.Reader
		rd.Feed(raw)
		cmd, _, _ := rd.Next()
		return cmd.Args
	}
	var q Queue
	for _, line := range []string{"SET a $", "DEL b c", "GET d"} {
		q.AddArgs(Write, bytes.Fields([]byte(line)), 0, 2, false)
	}
	for key, want := range []string{"abcd", "bacd", "cbad", "dbca", "error"} {
		edited := parse(q.Request())
		args := parse(WithCoordinator(q.Request(), edited, uint16(key)))
		if list, _ := testTable.Plan(nil, args); len(list) != q.Len() || !slices.EqualFunc(args, edited, bytes.Equal) {
			t.Fatalf("key %d: the request is %q, and its arguments are %q", key, args, edited)
		}
		pos, err := testTable.LookupInternal(args).KeyPositions(args, nil)
		var got []byte
		for _, i := range pos {
			got = append(got, args[i]...)
		}
		if err != nil {
			got = []byte("error")
		}
		if string(got) != want {
			t.Errorf("key %d: got %s, want %s", key, got, want)
		}
	}
}
