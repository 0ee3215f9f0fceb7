package clustertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// newCalls has a call of each command and option that 0.3.0 has added. @ stands for a hash tag, and PAYLOAD for a
// value that Redis 8 has dumped. They succeed in this order, once the stream @x has the group g.
var newCalls = []string{
	"SET @s 1 IFNE 2", "SET @s 1 IFEQ 1", "SET @s 1 IFDEQ 0123456789abcdef", "SET @s 1 IFDNE 0123456789abcdef", "DIGEST @s",
	"INCREX @s", "BITCOUNT @s 0", "DELIFEQ @s 9", "DELEX @s", "MSETEX 2 @s 1 other 2 EX 1000",
	"BITOP DIFF @b @s other", "BITOP DIFF1 @b @s other", "BITOP ANDOR @b @s other", "BITOP ONE @b @s other",
	"HSETEX @h NX FIELDS 1 f v", "HSETEX @h XX FIELDS 1 f v", "HEXPIRE @h 1000 FIELDS 1 f NX", "HGETEX @h FIELDS 1 f PERSIST",
	"ZSCAN @z 0 NOSCORES", "ZUNION 1 @z AGGREGATE COUNT", "ZINTER 1 @z AGGREGATE COUNT",
	"ZUNIONSTORE @d 1 @z AGGREGATE COUNT", "ZINTERSTORE @d 1 @z AGGREGATE COUNT",
	"GEOSEARCH @z BYPOLYGON 3 0 0 1 0 0 1", "GEOSEARCHSTORE @d @z BYPOLYGON 3 0 0 1 0 0 1",
	"XADD @x KEEPREF 1-1 f v", "XADD @x DELREF * f v", "XADD @x ACKED * f v", "XADD @x IDMP p i * f v", "XADD @x IDMPAUTO p * f v",
	"XIDMPRECORD @x p j 1-1", "XTRIM @x MAXLEN 9 KEEPREF", "XTRIM @x MAXLEN 9 DELREF", "XTRIM @x MAXLEN 9 ACKED",
	"XCFGSET @x IDMP-MAXSIZE 5", "XREADGROUP GROUP g c CLAIM 0 STREAMS @x >", "XNACK @x g FAIL IDS 1 1-1",
	"XACKDEL @x g IDS 1 1-1", "XDELEX @x IDS 1 1-1",
	"RESTORE @r 0 PAYLOAD", "RESTORE-ASKING @a 0 PAYLOAD", "MIGRATE 127.0.0.1 0 @missing 0 1",
	"COMMANDLOG LEN large-reply", "CLIENT KILL NAME nobody",
	"HOTKEYS START METRICS 1 CPU", "HOTKEYS GET", "HOTKEYS STOP", "HOTKEYS RESET",
	"CLUSTER BACKUP-MARK backup", "CLUSTER BACKUP-CLOSE backup node 1",
	"SAVE", "BGSAVE", "BGSAVE SCHEDULE", "BGREWRITEAOF",
}

const serverLibrary = "#!lua name=valkey\nredis.register_function('f', function() return server.call('ping') end)"

// callIfUpgraded runs ARGV as a command, unless an old node runs the script. Any node may coordinate a script without
// keys, for example while its client's node hands off slots.
const callIfUpgraded = `if not pcall(function() return _G['server'] end) then return 'old node' end
return redis.call(unpack(ARGV))`

// newCommands has newCalls for several slots.
type newCommands [][]any

var newCommandTags = []string{"{a}", "{b}", "{c}"}

func makeNewCommands(t *testing.T) (calls newCommands) {
	source := redis.NewClient(&redis.Options{Addr: testenv.Redis8.Start(t), ReadTimeout: readyTimeout})
	defer source.Close()
	mustDo(t, source, "xadd", "x", "idmp", "p", "i", "*", "f", "v")
	payload := mustDo(t, source, "dump", "x").(string)
	for _, tag := range newCommandTags {
		expand := strings.NewReplacer("@", tag, "PAYLOAD", payload)
		for _, call := range newCalls {
			var args []any
			for word := range strings.FieldsSeq(call) {
				args = append(args, expand.Replace(word))
			}
			calls = append(calls, args)
		}
	}
	return calls
}

// checkRefused checks an upgraded node of a cluster that still has older nodes.
func (calls newCommands) checkRefused(t *testing.T, n *Node) {
	t.Helper()
	cl, ctx := n.Client(), t.Context()
	refused := func(cmd *redis.Cmd) {
		t.Helper()
		if text := fmt.Sprint(cmd.Err()); !strings.Contains(text, "all nodes are upgraded") && !strings.Contains(text, "not allowed from script") {
			t.Errorf("%q: %s", cmd.Args(), text)
		}
	}
	for _, args := range calls {
		refused(cl.Do(ctx, args...))
		pipe := cl.Pipeline()
		pipe.Do(ctx, "multi")
		queued := pipe.Do(ctx, args...)
		pipe.Do(ctx, "exec")
		_, _ = pipe.Exec(ctx)
		refused(queued)
		var scripted *redis.Cmd
		Eventually(t, readyTimeout, "an upgraded node to run the script", func() bool {
			scripted = cl.Eval(ctx, callIfUpgraded, nil, args...)
			return scripted.Val() != "old node"
		})
		refused(scripted)
	}
	refused(cl.Do(ctx, "function", "load", serverLibrary))
	refused(cl.Do(ctx, "acl", "setuser", "app", "+delex"))
}

// checkNotForwarded checks an old node, which forwards new options to upgraded primaries. It leaves out the commands
// that are replicated by value, and so cannot harm an old replica.
func (calls newCommands) checkNotForwarded(t *testing.T, old *Node) {
	t.Helper()
	cl := old.Client()
	for _, args := range calls {
		if name := args[0].(string); (name[0] == 'X' || name == "RESTORE") && cl.Do(t.Context(), args...).Err() == nil {
			t.Errorf("%q succeeds through an old node", args)
		}
	}
}

// checkAccepted checks a cluster after the last upgrade.
func (calls newCommands) checkAccepted(t *testing.T, nodes []*Node) {
	t.Helper()
	for _, n := range nodes {
		cl := n.Client()
		Eventually(t, readyTimeout, "the new level", func() bool { return cl.Do(t.Context(), "delex", "missing").Err() == nil })
	}
	cl := nodes[0].Client()
	for _, tag := range newCommandTags {
		mustDo(t, cl, "xgroup", "create", tag+"x", "g", "0", "mkstream")
	}
	for _, args := range calls {
		err := cl.Do(t.Context(), args...).Err()
		if err != nil && !errors.Is(err, redis.Nil) && !redis.HasErrorPrefix(err, "persistence is off") {
			t.Errorf("%q: %v", args, err)
		}
	}
	mustDo(t, cl, "function", "load", serverLibrary)
}

// checkImportLeases checks that an upgraded node accepts the commands of import leases only after the last upgrade.
func checkImportLeases(t *testing.T, n *Node, allUpgraded bool) {
	t.Helper()
	cl := n.Client()
	for _, args := range [][]any{{"client", "import-lease", "a", 0, 0, 0}, {"client", "import-source", "off"}} {
		Eventually(t, readyTimeout, fmt.Sprint("the expected reply to ", args), func() bool {
			err := cl.Do(t.Context(), args...).Err()
			if allUpgraded {
				return err == nil
			}
			return strings.Contains(fmt.Sprint(err), "all nodes are upgraded")
		})
	}
}

// newStreamsExclude checks that 0.2.0 can neither join nor restart once a stream has state that it cannot hold.
func newStreamsExclude(t *testing.T, former string) {
	n := NewNode(t, "--node-timeout", FailoverTimeout)
	n.Start()
	mustDo(t, n.Client(), "xadd", "x", "idmp", "p", "i", "*", "f", "v")
	Eventually(t, readyTimeout, "the mark in the data directory", func() bool {
		state, _ := os.ReadFile(filepath.Join(n.Dir, "cluster.json"))
		return strings.Contains(string(state), "0.3.0")
	})
	joiner := NewNode(t, "--node-timeout", FailoverTimeout, "--join", n.Addr())
	joiner.program = former
	joiner.Start()
	Eventually(t, readyTimeout, "a refused join", func() bool { return strings.Contains(joiner.Log(), "upgrade it to 0.3.0") })
	joiner.Kill()
	n.Stop()
	n.program = former
	n.Start()
	Eventually(t, readyTimeout, "a refused downgrade", func() bool { return strings.Contains(n.Log(), "needs ringcache 0.3.0") })
	n.Kill()
}
