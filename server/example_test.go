package server_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/server"
)

// This example runs a node inside the program, and uses it with go-redis. To form a cluster, start more nodes with
// Join set to the address of the first.
func Example() {
	ctx := context.Background()
	node, err := server.Start(ctx, server.Config{
		Port:      server.FreePort,
		MaxMemory: 64 << 20,
		Settings:  map[string]string{"maxmemory-policy": "allkeys-lfu"},
		Logger:    slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := node.WaitReady(ctx); err != nil {
		log.Fatal(err)
	}

	rdb := redis.NewClient(&redis.Options{Addr: node.Addr()})
	rdb.Set(ctx, "greeting", "hello", 0)
	fmt.Println(rdb.Get(ctx, "greeting").Val())
	rdb.Close()

	if err := node.Shutdown(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: hello
}
