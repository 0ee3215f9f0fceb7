// Command embedder starts three embedded nodes and uses them with go-redis. TestOtherModule loads it as a module of
// its own, where it cannot import ringcache's internal packages.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

const keys = 100

func main() {
	ctx := context.Background()
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var nodes []*server.Node
	var addrs []string
	for range 3 {
		node, err := server.Start(ctx, server.Config{
			Port: server.FreePort, Join: addrs, Threads: 1, Logger: logger,
			Settings: servertest.Settings(), // the test machine may be overloaded
		})
		check(err)
		check(node.WaitReady(ctx))
		nodes, addrs = append(nodes, node), append(addrs, node.Addr())
	}

	plain := redis.NewClient(&redis.Options{Addr: addrs[2], ReadTimeout: -1})
	for i := range keys {
		check(plain.Set(ctx, fmt.Sprint("key", i), i, 0).Err())
	}
	fmt.Println("plain client:", sum(ctx, plain))

	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadTimeout: -1})
	for i := range keys {
		check(cluster.Incr(ctx, fmt.Sprint("key", i)).Err())
	}
	fmt.Println("cluster client:", sum(ctx, cluster))
	check(cluster.Close())

	check(nodes[0].Shutdown(ctx))
	fmt.Println("after a shutdown:", sum(ctx, plain))
	check(plain.Close())
	for _, node := range nodes {
		check(node.Close())
	}
}

func sum(ctx context.Context, rdb redis.Cmdable) (total int) {
	for i := range keys {
		n, err := rdb.Get(ctx, fmt.Sprint("key", i)).Int()
		check(err)
		total += n
	}
	return total
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
