package blocking

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestMultiNodeKeyLimit checks the limit on keys in a multi-node blocking command. It does not apply within one slot.
func TestMultiNodeKeyLimit(t *testing.T) {
	nodes, _ := startWithKeyPerNode(t)
	c := nodes[0].Client(t)
	names := func(prefix string, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprint(&b, " ", prefix, i)
		}
		return b.String()
	}
	for _, line := range []func(prefix string, n int) string{
		func(prefix string, n int) string { return "BLPOP" + names(prefix, n) + " 0.001" },
		func(prefix string, n int) string { return fmt.Sprint("BZMPOP 0.001 ", n, names(prefix, n), " MIN") },
		func(prefix string, n int) string {
			return "XREAD BLOCK 1 STREAMS" + names(prefix, n) + strings.Repeat(" 0", n)
		},
	} {
		for _, test := range []struct {
			prefix string
			keys   int
			want   string
		}{
			{"k", router.MaxWaitKeys, "*-1|"},
			{"k", router.MaxWaitKeys + 1, "-ERR a command can block on at most 4096 keys, unless they share a hash tag|"},
			{"{k}", router.MaxWaitKeys + 1, "*-1|"},
		} {
			c.Send(nodetest.Cmd(line(test.prefix, test.keys)))
			c.WantReply(test.want)
		}
	}
	waitAllWaiters(t, nodes, 0)
}

// TestLinkCarriesAllWaiters checks that the documented number of commands can block on one primary over one link.
func TestLinkCarriesAllWaiters(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 2, 1)
	args := []string{"BLPOP", nodetest.KeyOn(0, 2, "near")}
	const far = 2048
	for i := range far {
		args = append(args, nodetest.KeyOn(1, 2, fmt.Sprint(i)))
	}
	request := nodetest.Encode(append(args, "0")...)
	for waiting := far; waiting <= int(command.DefaultWaitLimits.Count); waiting += far {
		nodes[0].Client(t).Send(request)
		nodetest.WaitForWaiters(t, nodes[1], waiting)
	}
}
