package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

// A script that overwrites one key takes no memory for keys, but its primary buffers each effect. That primary has
// 22 MB to spare, and decides even if another node runs the script.
func TestScriptWritesBeyondFreeMemory(t *testing.T) {
	const script = `local value = ("x"):rep(2^16)
		redis.call("incr", KEYS[1])
		for i = 1, ARGV[1] * 16 do redis.pcall(ARGV[2], KEYS[2], value) end
		return redis.call("get", KEYS[1])`
	for _, count := range []int{1, 2} {
		t.Run(fmt.Sprint(count, " nodes"), func(t *testing.T) {
			nodes := nodetest.Start(t, count, 1)
			resize(t, nodes[count-1], func(s *settings.Set) { s.Memory = container })
			c, counter, key := nodes[0].Client(t), nodetest.KeyOn(0, count, "counter"), nodetest.KeyOn(count-1, count, "value")
			for _, run := range []struct{ megabytes, write, want string }{ // SET is batched, unlike MSET
				{"18", "set", "$1|1|"}, {"26", "set", "-" + resp.ErrOOM}, {"26", "mset", "-" + resp.ErrOOM}, {"1", "mset", "$1|2|"},
			} {
				c.Send(nodetest.Encode("EVAL", script, "2", counter, key, run.megabytes, run.write))
				if got := c.Reply(); !strings.HasPrefix(got, run.want) {
					t.Errorf("%+v: got %q", run, got)
				}
			}
		})
	}
}
