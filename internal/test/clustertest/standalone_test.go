package clustertest

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/ringcache/ringcache/client"
)

// TestStandaloneMode uses a cluster with --client-mode standalone through client libraries and tools.
func TestStandaloneMode(t *testing.T) {
	parallel(t)
	c := Start(t, Options{HTTP: true, Args: []string{"--client-mode", "standalone", "--maxmemory", "100mb"}})
	c.WaitBalanced()
	ctx, cl := t.Context(), c.Nodes[0].Client()
	keys := make([]string, 60)
	for i := range keys {
		keys[i] = fmt.Sprint("key-", i)
		mustDo(t, cl, "set", keys[i], i)
	}
	mustDo(t, cl, "move", keys[0], 5)
	keys = keys[1:]

	t.Run("totals", func(t *testing.T) {
		mustDo(t, cl, "mget", keys[0], keys[1], keys[2], keys[3])
		for _, n := range c.Nodes {
			info := infoOf(t, n.Client(), "default")
			for name, want := range map[string]string{
				"db0": "keys=59,expires=0,avg_ttl=0", "db5": "keys=1,expires=0,avg_ttl=0", "keyspace_hits": "4",
				"maxmemory": strconv.Itoa(300 << 20), "connected_slaves": "0", "nodes_missing_from_totals": "0",
			} {
				if info[name] != want {
					t.Errorf("%s: INFO has %s:%s, want %s", n.Addr(), name, info[name], want)
				}
			}
		}
	})

	t.Run("cluster commands", func(t *testing.T) {
		const disabled = "ERR This instance has cluster support disabled"
		shard := c.Nodes[0].Client(func(o *redis.Options) { o.Addr = shardAddrOf(c.Nodes[0]) })
		for _, command := range []string{"CLUSTER SLOTS", "CLUSTER MYID", "CLUSTER COUNTKEYSINSLOT 9000", "READONLY", "READWRITE", "ASKING"} {
			mustDo(t, shard, anyWords(command)...)
			tx := cl.TxPipeline()
			queued, get := tx.Do(ctx, anyWords(command)...), tx.Get(ctx, keys[0])
			_, _ = tx.Exec(ctx) // the commands have the errors
			if err := cl.Do(ctx, anyWords(command)...).Err(); fmt.Sprint(err) != disabled || fmt.Sprint(queued.Err()) != disabled || get.Val() != "1" {
				t.Errorf("%s: %v; in a transaction: %v, then %v", command, err, queued.Err(), get)
			}
		}
	})

	t.Run("rueidis with default options", func(t *testing.T) {
		r, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{c.Nodes[1].Addr()}, ConnWriteTimeout: replyTimeout})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if n, err := r.Do(ctx, r.B().Exists().Key(keys...).Build()).AsInt64(); n != int64(len(keys)) || err != nil {
			t.Errorf("EXISTS: %d, %v", n, err)
		}
		if got, err := r.DoCache(ctx, r.B().Mget().Key(keys[:3]...).Cache(), time.Minute).AsStrSlice(); strings.Join(got, " ") != "1 2 3" || err != nil {
			t.Errorf("a cached MGET: %q, %v", got, err)
		}
	})

	t.Run("a cluster client at the shard port", func(t *testing.T) {
		cc := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{shardAddrOf(c.Nodes[2])}, ReadTimeout: replyTimeout})
		defer cc.Close()
		if n, err := cc.DBSize(ctx).Result(); n != int64(len(keys)) || err != nil {
			t.Errorf("DBSIZE: %d, %v", n, err)
		}
	})

	t.Run("cachectl", func(t *testing.T) {
		for _, command := range []string{"slots", "slots --by keys", "hotkeys"} {
			if out, err := cachectl(t, c.Nodes[0], strings.Fields(command)...); err != nil {
				t.Errorf("%s: %v: %s", command, err, out)
			}
		}
	})

	t.Run("dashboard", func(t *testing.T) {
		for _, view := range []string{"status", "slots", "slotload", "hotkeys", "clients"} {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Nodes[0].URL("/api/"+view), http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("X-Ringcache-Page", "none") // as the dashboard sends it without a login
			req.Close = true
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", view, resp.Status)
			}
		}
	})

	t.Run("after a node has stopped", func(t *testing.T) {
		cache := openCache(t, client.CacheOptions{}, c.Nodes[2].Addr())
		c.Nodes[2].Stop()
		Eventually(t, readyTimeout, "the Go client uses another node", func() bool {
			_, err := cache.Get(ctx, keys[0])
			return err == nil
		})
		if got := infoOf(t, cl, "keyspace")["db0"]; !strings.HasPrefix(got, "keys=59,") {
			t.Errorf("db0:%s", got)
		}
		Eventually(t, readyTimeout, "cachectl removes the node", func() bool {
			_, err := cachectl(t, c.Nodes[0], "remove", c.Nodes[2].Addr())
			return err == nil
		})
	})
}
