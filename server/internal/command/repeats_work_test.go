package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Naming one large key thousands of times must be rejected. A few repeats, or repeats of a small key, must succeed.
func TestRepeatedWorkIsBounded(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const members, times = 10_000, 1000
	cl := newCluster(1)
	set, zset, sketch := "SADD s", "ZADD z", "PFADD h"
	for i := range members {
		set += fmt.Sprintf(" m%d", i)
		zset += fmt.Sprintf(" %d m%d", i, i)
		sketch += fmt.Sprintf(" %d", i)
	}
	for _, line := range []string{set, zset, sketch, "SET b " + strings.Repeat("x", 1<<20), "SADD few a b"} {
		cl.text(line)
	}
	for _, c := range []struct {
		command, key string
		times        int
	}{
		{"SINTER", "s", times},
		{"SUNION", "s", times},
		{"SDIFF few", "s", times},
		{"SINTERCARD %d", "s", times},
		{"SINTERSTORE d", "s", times},
		{"SUNIONSTORE d", "s", times},
		{"SDIFFSTORE d few", "s", times},
		{"ZINTER %d", "z", times},
		{"ZUNION %d", "z", times},
		{"ZDIFF %d", "z", times},
		{"ZINTERCARD %d", "z", times},
		{"ZINTERSTORE d %d", "z", times},
		{"ZUNIONSTORE d %d", "z", times},
		{"ZDIFFSTORE d %d", "z", times},
		{"PFCOUNT", "h", 30 * times},
		{"PFMERGE h2", "h", 30 * times},
		{"BITOP XOR d", "b", times},
	} {
		line := func(times int) string {
			return strings.Replace(c.command, "%d", fmt.Sprint(times), 1) + strings.Repeat(" "+c.key, times)
		}
		wantReply(t, cl, line(c.times), "-"+errRepeatedWork)
		if got := cl.text(line(3)); got[0] == '-' {
			t.Errorf("%s: %.100s", line(3), got)
		}
	}
	if got := cl.text("SUNION s" + strings.Repeat(" few", 100_000)); got[0] == '-' {
		t.Errorf("a small key, often: %.100s", got)
	}
}
