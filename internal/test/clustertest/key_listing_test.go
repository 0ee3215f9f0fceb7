package clustertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// listedKeys is enough keys to cover every primary.
const listedKeys = 300

// keyListing is a client's view of the keyspace: DBSIZE, and the results of KEYS or SCAN.
type keyListing struct {
	keys  int64
	lists [][]string
}

// writeListedKeys writes listedKeys keys, each with its name as its value.
func writeListedKeys(t *testing.T, c *Cluster) (keys []string) {
	t.Helper()
	c.WaitBalanced()
	mset := []any{"mset"}
	for i := range listedKeys {
		key := fmt.Sprintf("once:%03d", i)
		keys, mset = append(keys, key), append(mset, key, key)
	}
	mustDo(t, c.Nodes[0].Client(), mset...)
	return keys
}

// findsOnce retries until a client finds every key exactly once. A slot that moves during an attempt, as may happen on
// a busy machine, can appear twice or not at all.
func findsOnce(t *testing.T, who string, want []string, ask func() (keyListing, error)) {
	t.Helper()
	last := ""
	if !poll(readyTimeout, func() bool {
		got, err := ask()
		last = fmt.Sprintf("%d keys, error %v", got.keys, err)
		right := err == nil && got.keys == int64(len(want))
		for _, keys := range got.lists {
			slices.Sort(keys)
			last += fmt.Sprintf(", a list of %d", len(keys))
			right = right && slices.Equal(keys, want)
		}
		return right
	}) {
		t.Errorf("%s does not find each of %d keys once: %s", who, len(want), last)
	}
}

// Cluster-aware clients find every key once by asking each primary. Other clients find all keys through any node.
func checkKeyListing(t *testing.T, c *Cluster) {
	want := writeListedKeys(t, c)
	ctx := context.Background()
	finds := func(who string, ask func() (keyListing, error)) {
		t.Helper()
		findsOnce(t, who, want, ask)
	}

	for i, n := range c.Nodes {
		cl := n.Client()
		finds(fmt.Sprintf("a plain client at node %d", i), func() (keyListing, error) { return keysAt(ctx, cl) })

		cc := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{n.Addr()}, ReadTimeout: replyTimeout})
		t.Cleanup(func() { cc.Close() })
		finds(fmt.Sprintf("go-redis in cluster mode by node %d", i), func() (keyListing, error) {
			size, err := cc.DBSize(ctx).Result()
			all := keyListing{size, make([][]string, 2)}
			var mu sync.Mutex // guards all
			return all, errors.Join(err, cc.ForEachMaster(ctx, func(ctx context.Context, m *redis.Client) error {
				own, err := keysAt(ctx, m)
				mu.Lock()
				defer mu.Unlock()
				for k := range own.lists {
					all.lists[k] = append(all.lists[k], own.lists[k]...)
				}
				return err
			}))
		})
		finds(fmt.Sprintf("go-redis's cluster-wide SCAN by node %d", i), func() (keyListing, error) { return scanCluster(ctx, n) })
	}

	finds("INFO keyspace of the nodes", func() (all keyListing, err error) {
		for _, n := range c.Nodes {
			var keys int64
			_, err = fmt.Sscanf(infoOf(t, n.Client(), "keyspace")["db0"], "keys=%d,", &keys)
			all.keys += keys
		}
		return all, err
	})

	r, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{c.Nodes[1].Addr()}, ConnWriteTimeout: replyTimeout, DisableCache: true})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for i, n := range c.Nodes {
		plain, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{n.Addr()}, ForceSingleClient: true, ConnWriteTimeout: replyTimeout, DisableCache: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(plain.Close)
		finds(fmt.Sprintf("rueidis at node %d", i), func() (keyListing, error) {
			size, err := plain.Do(ctx, plain.B().Dbsize().Build()).AsInt64()
			keys, kerr := plain.Do(ctx, plain.B().Keys().Pattern("*").Build()).AsStrSlice()
			return keyListing{size, [][]string{keys}}, errors.Join(err, kerr)
		})
	}
	finds("rueidis in cluster mode", func() (keyListing, error) {
		all := keyListing{lists: make([][]string, 1)}
		var errs []error
		for _, node := range r.Nodes() {
			size, err := node.Do(ctx, node.B().Dbsize().Build()).AsInt64()
			keys, kerr := node.Do(ctx, node.B().Keys().Pattern("*").Build()).AsStrSlice()
			all.keys, all.lists[0] = all.keys+size, append(all.lists[0], keys...)
			errs = append(errs, err, kerr)
		}
		return all, errors.Join(errs...)
	})

	for i, n := range c.Nodes {
		finds(fmt.Sprintf("redis-cli --cluster info by node %d", i), func() (all keyListing, err error) {
			_, out, _ := strings.Cut(tool(t, "", "redis-cli", "--cluster", "info", n.Addr()), "[OK] ")
			_, err = fmt.Sscanf(out, "%d keys in 3 masters", &all.keys)
			return all, err
		})
	}
}

// keysAt runs DBSIZE, KEYS and SCAN.
func keysAt(ctx context.Context, cl *redis.Client) (keyListing, error) {
	size, err := cl.DBSize(ctx).Result()
	listed, lerr := cl.Keys(ctx, "*").Result()
	it := cl.Scan(ctx, 0, "*", 50).Iterator()
	walked := slices.Collect(it.Vals(ctx))
	return keyListing{size, [][]string{listed, walked}}, errors.Join(err, lerr, it.Err())
}

// scanCluster runs DBSIZE and SCAN with a new cluster client. It scans often, because each scan begins at a random
// node.
func scanCluster(ctx context.Context, seed *Node) (all keyListing, err error) {
	cc := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{seed.Addr()}, ReadTimeout: replyTimeout})
	defer cc.Close()
	all.keys, err = cc.DBSize(ctx).Result()
	for i := 0; i < 30 && err == nil; i++ {
		it := cc.Scan(ctx, 0, "*", listedKeys).Iterator()
		all.lists = append(all.lists, slices.Collect(it.Vals(ctx)))
		err = it.Err()
	}
	return all, err
}

// A node that has failed over stays a member, but cluster clients must not ask it for keys.
func TestKeyListingAfterFailover(t *testing.T) {
	parallel(t)
	c := Start(t, faultOptions(Options{}))
	want := writeListedKeys(t, c)
	c.WaitHealthy()
	c.Nodes[2].Kill()
	findsOnce(t, "go-redis in cluster mode", want, func() (keyListing, error) { return scanCluster(t.Context(), c.Nodes[0]) })
}

// TestClientLibraries is checkKeyListing for libraries in other languages, which also read every key.
func TestClientLibraries(t *testing.T) {
	parallel(t)
	dir := testenv.Clients(t)
	c := Start(t, Options{})
	want := writeListedKeys(t, c)
	for first, library := range []string{"ioredis", "node-redis", "redis-py", "phpredis"} {
		for _, mode := range []string{"cluster", "plain"} {
			for turn := range testenv.Iterations(len(c.Nodes), 1) {
				i := (first + turn) % len(c.Nodes)
				findsOnce(t, fmt.Sprintf("%s (%s) by node %d", library, mode, i), want, func() (keyListing, error) {
					return runLibrary(filepath.Join(dir, library), mode, c.Nodes[i])
				})
				if t.Failed() {
					return
				}
			}
		}
	}
}

// runLibrary runs a program from testdata/clients, as installed by .ci/clients.
func runLibrary(program, mode string, n *Node, extra ...string) (keyListing, error) {
	ctx, cancel := context.WithTimeout(context.Background(), toolTimeout)
	defer cancel()
	out, err := testenv.CommandContext(ctx, program, append([]string{mode, n.host, strconv.Itoa(n.Port)}, extra...)...).Output()
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		err = fmt.Errorf("%w: %s", err, failed.Stderr)
	}
	if err != nil {
		return keyListing{}, err
	}
	var found struct {
		Size, Read int64
		Lists      [][]string
	}
	if err := json.Unmarshal(out, &found); err != nil {
		return keyListing{}, fmt.Errorf("%w in %.200q", err, out)
	}
	if found.Read != found.Size {
		err = fmt.Errorf("%d of %d keys have their values", found.Read, found.Size)
	}
	return keyListing{found.Size, found.Lists}, err
}
