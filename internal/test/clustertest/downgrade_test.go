package clustertest

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/client"
)

// restartInTurn does a rolling restart into another program; "" is this version.
func (c *Cluster) restartInTurn(program string, flags ...string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Stop()
		n.program = program
		n.Start(flags...)
		c.WaitHealthy()
	}
}

func wantRefusal(t *testing.T, cl *redis.Client, text string, args ...any) {
	t.Helper()
	if err := cl.Do(t.Context(), args...).Err(); err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%q: %v, want an error with %q", args, err, text)
	}
}

// writeEveryType writes keys whose encodings differ between the releases, and returns their names.
func writeEveryType(t *testing.T, cl *redis.Client) (keys []string) {
	t.Helper()
	for _, size := range []struct{ elements, bytes int }{{3, 5}, {3, 300}, {600, 5}} {
		key := func(kind string) string { return fmt.Sprint(kind, size.elements, "x", size.bytes) }
		pipe := cl.Pipeline()
		for i := range size.elements {
			element := fmt.Sprint(i, strings.Repeat("e", size.bytes))
			pipe.HSet(t.Context(), key("hash"), element, element)
			pipe.SAdd(t.Context(), key("set"), element)
			pipe.ZAdd(t.Context(), key("zset"), redis.Z{Score: float64(i), Member: element})
			pipe.RPush(t.Context(), key("list"), element)
			pipe.XAdd(t.Context(), &redis.XAddArgs{Stream: key("stream"), Values: []string{"field", element}})
			pipe.Append(t.Context(), key("string"), element)
		}
		if _, err := pipe.Exec(t.Context()); err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key("hash"), key("set"), key("zset"), key("list"), key("stream"), key("string"))
	}
	return keys
}

func digestsAt(t *testing.T, n *Node, keys []string) map[string]string {
	t.Helper()
	conn := n.Client().Conn()
	defer conn.Close()
	digests, err := readDigests(t.Context(), conn, keys)
	if err != nil {
		t.Fatal(err)
	}
	return digests
}

// downgradeAfterTrial upgrades with preserve-downgrade, and tries what would prevent a downgrade. Then it returns to
// the release twice: with a stop of all nodes, so that the keys come from the new version's journals, and in turn.
func downgradeAfterTrial(release string) func(*testing.T, string) {
	return func(t *testing.T, former string) {
		c, fill := startRelease(t, former, "--appendonly", "yes").c, filler{upgradeKeys}
		c.WaitHealthy()
		fill.fill(t, c.Nodes[0])
		c.restartInTurn("", "--preserve-downgrade", release)

		cl := c.Nodes[1].Client()
		if out, err := cachectl(t, c.Nodes[2], "status"); err != nil || !strings.Contains(out, "held for a downgrade to "+release) {
			t.Errorf("the status does not show the held level: %v: %s", err, out)
		}
		wantRefusal(t, cl, "would prevent a downgrade to "+release, "config", "set", "value-compression", "yes")
		checkModules := func(*redis.Client) {}
		if release == "0.3.0" {
			wantRefusal(t, cl, "preserve-downgrade", "json.set", "document", "$", "{}")
			wantRefusal(t, cl, "preserve-downgrade", "eval", "return redis.call('bf.add', KEYS[1], 'x')", 1, "filter")
			wantRefusal(t, cl, "preserve-downgrade", "config", "set", "maxmemory-policy", "allkeys-density")
		} else {
			mustDo(t, cl, "json.set", "document", "$", "[1]")
			mustDo(t, cl, "bf.reserve", "filter", 0.001, 3_000_000) // large enough to be copied in chunks
			mustDo(t, cl, "bf.add", "filter", "x")
			checkModules = func(cl *redis.Client) {
				got := fmt.Sprint(mustDo(t, cl, "json.get", "document"), " ", mustDo(t, cl, "bf.card", "filter"))
				if got != "[1] 1" || !cl.BFExists(t.Context(), "filter", "x").Val() {
					t.Errorf("the document and the filter's count are %s, or the filter has lost its item", got)
				}
			}
		}
		checkCatalog, keys := fillCatalog(t, c.Nodes[0]), writeEveryType(t, cl)
		// A release may lack these names.
		mustDo(t, cl, "acl", "setuser", "app", "-json.set", "-@bloom", "-cluster|stopping")
		mustDo(t, cl, "save") // compacts the journals
		digests, size := digestsAt(t, c.Nodes[0], keys), mustDo(t, cl, "dbsize")
		check := func(when string) {
			t.Helper()
			n := c.Nodes[2]
			fill.check(t, n)
			checkCatalog(n)
			checkModules(n.Client())
			if now := mustDo(t, n.Client(), "dbsize"); now != size || !maps.Equal(digestsAt(t, n, keys), digests) {
				t.Errorf("%s: %d of %d keys are left, or some have changed", when, now, size)
			}
		}

		c.StopAll()
		for _, n := range c.Nodes {
			n.program = former
		}
		c.startAll(0, 1, 2)
		check("after a downgrade of the stopped cluster")

		c.restartInTurn("", "--preserve-downgrade", release)
		wantRefusal(t, c.Nodes[0].Client(), "would prevent a downgrade", "config", "set", "value-compression", "yes")
		c.restartInTurn(former)
		check("after a rolling downgrade")
	}
}

// downgradeWithSaveRules returns to a release that ignores save rules, although only those have asked for the journal.
func downgradeWithSaveRules(t *testing.T, former string) {
	n, fill := NewNode(t, "--save", "3600 1", "--appendonly", "no"), filler{upgradeKeys}
	c := &Cluster{t: t, Nodes: []*Node{n}}
	n.Start()
	c.WaitHealthy()
	fill.fill(t, n)
	for _, program := range []string{former, former, ""} { // the second start reads what the first has left
		c.restartInTurn(program)
		fill.check(t, n)
	}
}

// releaseHeldLevel holds the level with CONFIG SET while old nodes remain, and releases it after the upgrade.
func releaseHeldLevel(t *testing.T, former string) {
	c := startRelease(t, former).c
	c.WaitHealthy()
	last := c.Nodes[len(c.Nodes)-1]
	last.Stop()
	last.program = ""
	last.Start()
	c.WaitHealthy()
	mustDo(t, last.Client(), "config", "set", "preserve-downgrade", "0.4.0")
	c.restartInTurn("")

	cl := c.Nodes[0].Client()
	wantRefusal(t, cl, "would prevent a downgrade to 0.4.0", "config", "set", "value-compression", "yes")
	var d client.Checkup
	viewAt(t, last, &d, "doctor")
	if !strings.Contains(fmt.Sprint(d.Findings), "held for a downgrade to 0.4.0") {
		t.Errorf("the doctor does not show the held level: %+v", d.Findings)
	}
	mustDo(t, cl, "config", "set", "preserve-downgrade", "no")
	Eventually(t, readyTimeout, "the new level", func() bool { return cl.ConfigSet(t.Context(), "value-compression", "yes").Err() == nil })
	wantRefusal(t, cl, "cannot return to 0.4.0", "config", "set", "preserve-downgrade", "0.4.0")
}
