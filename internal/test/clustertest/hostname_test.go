package clustertest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/client"
)

// TestHostnames uses a cluster client that can reach the nodes only by a name that the nodes cannot resolve.
func TestHostnames(t *testing.T) {
	parallel(t)
	const name = "cache.invalid"
	ctx := t.Context()
	c := Start(t, Options{Args: []string{"--cluster-announce-hostname", name, "--cluster-preferred-endpoint-type", "hostname"}})
	c.WaitBalanced()
	first := c.Nodes[0].Client()
	for _, n := range c.Nodes { // the cluster client asks any node
		cl := n.Client()
		Eventually(t, time.Minute, "all hostnames", func() bool { return strings.Count(cl.ClusterNodes(ctx).Val(), ","+name) == len(c.Nodes) })
	}

	routes := map[string]string{}
	var seed string
	for i, n := range c.Nodes {
		_, port, _ := net.SplitHostPort(shardAddrOf(n))
		routes[name+":"+port] = shardAddrOf(n)
		if i == 0 {
			seed = name + ":" + port
		}
	}
	cluster := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{seed},
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if routes[addr] == "" {
				return nil, fmt.Errorf("no route to %s", addr)
			}
			return new(net.Dialer).DialContext(ctx, network, routes[addr])
		},
	})
	defer cluster.Close()
	const keys = 50
	for i := range keys {
		if err := cluster.Set(ctx, strconv.Itoa(i), i, 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := cluster.DBSize(ctx).Result(); got != keys || err != nil {
		t.Errorf("DBSIZE: got %d, %v; want %d", got, err, keys)
	}

	conn, err := client.Dial(ctx, c.Nodes[0].Addr(), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, kind := range []string{"hostname", "unknown-endpoint", "ip"} {
		if err := first.ConfigSet(ctx, "cluster-preferred-endpoint-type", kind).Err(); err != nil {
			t.Fatal(err)
		}
		ranges, err := conn.Slots(ctx)
		primaries := map[string]bool{}
		for _, r := range ranges {
			primaries[r.Primary.Addr] = true
		}
		if err != nil || !primaries[c.Nodes[1].Addr()] {
			t.Errorf("%s: got primaries %v, %v; want client addresses", kind, primaries, err)
		}
	}

	if err := c.Nodes[1].Client().ConfigSet(ctx, "cluster-announce-hostname", "new.invalid").Err(); err != nil {
		t.Fatal(err)
	}
	Eventually(t, time.Minute, "the new hostname", func() bool { return strings.Count(first.ClusterNodes(ctx).Val(), ",new.invalid") == 1 })
}
