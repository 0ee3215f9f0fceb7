package clustertest

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestOracleOneNode and TestOracleCluster compare random commands with redis-server, in RESP2 and RESP3. oracle.Compare
// ignores nondeterminism, and docs/reference/data.md lists the intended differences.
func TestOracleOneNode(t *testing.T) {
	parallel(t)
	redis := oracle.StartRedis(t)
	c := Start(t, Options{Nodes: 1})
	asRedis70(t, c)
	compareThrough(t, redis, c.Nodes[0].Addr())
}

func TestOracleCluster(t *testing.T) {
	parallel(t)
	redis := oracle.StartRedis(t)
	c := Start(t, Options{})
	asRedis70(t, c)
	for i, n := range c.Nodes {
		t.Run(fmt.Sprintf("node-%d", i), func(t *testing.T) { compareThrough(t, redis, n.Addr()) })
	}
}

// asRedis70 disables listpack sets if the reference is Redis 7.0, which lacks them.
func asRedis70(t *testing.T, c *Cluster) {
	t.Helper()
	if !oracle.Older() {
		return
	}
	for _, n := range c.Nodes {
		if err := n.Client().ConfigSet(t.Context(), "set-max-listpack-entries", "0").Err(); err != nil {
			t.Fatal(err)
		}
	}
}

func compareThrough(t *testing.T, redisAddr, addr string) {
	t.Helper()
	seed := testenv.Seed(t)
	for _, proto := range []string{"2", "3"} {
		seed++
		t.Logf("RESP%s seed %d", proto, seed)
		want, got := connect(t, redisAddr, proto), connect(t, addr, proto)
		for _, c := range []*oracle.Conn{want, got} {
			must(t, c, "FLUSHALL")
		}
		gen := oracle.NewGen(seed, oracle.Options{CrossSlot: true, Families: []oracle.Family{
			oracle.Strings, oracle.Keys, oracle.Database, oracle.Hashes, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.Bits, oracle.Geo, oracle.Streams,
			oracle.Sort, oracle.Select,
		}})
		for step := range testenv.Iterations(10_000, 400) {
			args := gen.Next()
			w, err := want.Do(args...)
			if err != nil {
				t.Fatalf("seed %d step %d: redis-server: %s: %v", seed, step, oracle.Show(args), err)
			}
			g, err := got.Do(args...)
			if err != nil {
				t.Fatalf("seed %d step %d: %s: %v", seed, step, oracle.Show(args), err)
			}
			if diff := oracle.Compare(args, w, g); diff != "" {
				t.Fatalf("RESP%s seed %d step %d: %s", proto, seed, step, diff)
			}
		}
	}
}

func connect(t *testing.T, addr, proto string) *oracle.Conn {
	t.Helper()
	c, err := oracle.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if proto == "3" {
		must(t, c, "HELLO", "3")
	}
	return c
}

func must(t *testing.T, c *oracle.Conn, words ...string) {
	t.Helper()
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	reply, err := c.Do(args...)
	if err != nil || bytes.HasPrefix(reply, []byte("-")) {
		t.Fatalf("%s: %q, %v", oracle.Show(args), reply, err)
	}
}
