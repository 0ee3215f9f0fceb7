package migration

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// relayed runs a MIGRATE of k whose commands the test passes to target. It calls meanwhile once, before it passes the
// first RESTORE that has the given word.
func relayed(t *testing.T, c, target *nodetest.Client, rest, word string, meanwhile func()) {
	t.Helper()
	f := begin(t, c, rest)
	for _, err := f.Reader.Peek(1); err == nil; _, err = f.Reader.Peek(1) {
		call := f.Reply()
		if meanwhile != nil && strings.Contains(call, "RESTORE") && strings.Contains(call, word) {
			meanwhile()
			meanwhile = nil
		}
		f.Send(strings.ReplaceAll(do(target, strings.ReplaceAll(call, "|", "\r\n")), "|", "\r\n"))
	}
	if meanwhile != nil {
		t.Fatalf("no RESTORE had %q", word)
	}
}

// A slow call must not overwrite the newer value that another call has moved, and whose only copy is on the target.
func TestTwoClientsReplace(t *testing.T) {
	nodetest.SkipHeavy(t)
	t.Parallel()
	nodes := nodetest.StartReplicated(t)
	for name, start := range map[string]func(*testing.T) *nodetest.Client{
		"redis":     func(t *testing.T) *nodetest.Client { return nodetest.Dial(t, testenv.Redis7.Start(t)) },
		"cluster":   redisClusterNode,
		"ringcache": func(t *testing.T) *nodetest.Client { return nodetest.Start(t, 2, 1)[0].Client(t) },
	} {
		t.Run(name, func(t *testing.T) {
			target, slow, fast := start(t), nodes[0].Client(t), nodes[1].Client(t)
			for _, options := range []string{"REPLACE", "COPY REPLACE"} {
				for _, tc := range []struct{ prepare, word string }{{"DEL k", "k"}, {"SET k stale", "k"}, {"SET k stale", "REPLACE"}} {
					target.Do(tc.prepare)
					slow.Want("SET k first", "+OK|")
					relayed(t, slow, nodetest.Dial(t, addrOf(target)), "k 0 60000 "+options, tc.word, func() {
						fast.Want("SET k second", "+OK|")
						want(fast, migrate(addrOf(target), "k 0 60000 REPLACE"), "+OK|")
					})
					target.Want("GET k", "$6|second|")
					slow.WantReply("+NOKEY|")
					slow.Want("EXISTS k", ":0|")
				}
			}
		})
	}
}

// A key that is restored over itself keeps a concurrent write.
func TestReplaceInSameDatabase(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	c, other := nodes[0].Client(t), nodes[1].Client(t)
	for options, reply := range map[string]string{"REPLACE": changed, "COPY REPLACE": "+OK|"} {
		c.Want("SET k first", "+OK|")
		relayed(t, c, nodes[2].Client(t), "k 0 60000 "+options, "REPLACE", func() { other.Want("SET k second", "+OK|") })
		other.Want("GET k", "$6|second|")
		c.WantReply(reply)
	}
}

// Without the rights for a transaction, a key is not overwritten. The other keys move.
func TestReplaceNeedsTransaction(t *testing.T) {
	c, target := nodetest.Start(t, 1, 1)[0].Client(t), nodetest.Dial(t, testenv.Redis7.Start(t))
	for _, denied := range []string{"watch", "multi", "exec"} {
		target.Want("ACL SETUSER u on >pw ~* +@all -"+denied, "+OK|")
		target.Want("MSET a stale b stale", "+OK|")
		c.Want("MSET a 1 b 2 c 3", "+OK|")
		want(c, migrate(addrOf(target), `"" 0 60000 REPLACE AUTH2 u pw KEYS a b c`), "-ERR Target instance replied with error: ")
		c.Want("MGET a b c", "*3|$1|1|$1|2|$-1|")
		target.Want("MGET a b c", "*3|$5|stale|$5|stale|$1|3|")
		target.Want("DEL c", ":1|")
	}
}
