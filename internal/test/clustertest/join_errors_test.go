//go:build linux

package clustertest

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

// A node that cannot join exits, and says what to do.
func TestJoinErrorsSayWhatToDo(t *testing.T) {
	parallel(t)
	fails := func(n *Node, want string, args ...string) {
		t.Helper()
		n.Start(args...)
		n.wait()
		if !strings.Contains(n.Log(), want) {
			t.Errorf("want %q in:\n%s", want, n.Log())
		}
	}
	ctl := func(n *Node, args ...string) {
		t.Helper()
		if out, err := cachectl(t, n, args...); err != nil {
			t.Fatalf("%s: %v: %s", args, err, out)
		}
	}
	c := Start(t, Options{})
	founder, member, n := c.Nodes[0], c.Nodes[1], NewNode(t)
	fails(n, "use --join "+member.Addr(), "--join", "127.0.0.1:"+strconv.Itoa(member.Port+config.ShardPortOffset))

	n.Start()
	ctl(n, "wait")
	n.Stop()
	fails(n, "to which the data directory "+n.Dir+" belongs", "--join", member.Addr())

	ctl(member, "drain", founder.Addr())
	founder.Stop()
	ctl(member, "remove", founder.Addr())
	fails(founder, "start it with --join and the address")
}
