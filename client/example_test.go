package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcache/ringcache/client"
)

func ExampleOpen() {
	addresses, stop := startCluster() // such as 10.0.0.1:7000 and 10.0.0.2:7000
	defer stop()

	ctx := context.Background()
	cache, err := client.Open(ctx, addresses, client.CacheOptions{})
	check(err)
	defer cache.Close()

	check(cache.Set(ctx, "greeting", "hello", time.Hour))
	fmt.Println(cache.Get(ctx, "greeting"))

	check(cache.Delete(ctx, "greeting"))
	_, err = cache.Get(ctx, "greeting")
	fmt.Println(errors.Is(err, client.ErrNotFound))
	// Output:
	// hello <nil>
	// true
}

// A hundred callers ask for a missing key, and the database is asked once.
func ExampleCache_Fetch() {
	addresses, stop := startCluster()
	defer stop()
	ctx := context.Background()
	cache, err := client.Open(ctx, addresses, client.CacheOptions{})
	check(err)
	defer cache.Close()

	load := func(context.Context) (string, error) {
		fmt.Println("asking the database")
		return "Ada", nil
	}
	names := make([]string, 100)
	var callers sync.WaitGroup
	for i := range names {
		callers.Go(func() {
			name, err := cache.Fetch(ctx, "user:1:name", time.Minute, load)
			check(err)
			names[i] = name
		})
	}
	callers.Wait()
	fmt.Println(names[0], names[99])
	// Output:
	// asking the database
	// Ada Ada
}

// While one caller loads the new price, another one gets the old price at once.
func ExampleAllowStale() {
	addresses, stop := startCluster()
	defer stop()
	ctx := context.Background()
	cache, err := client.Open(ctx, addresses, client.CacheOptions{})
	check(err)
	defer cache.Close()

	price := func(load func(context.Context) (string, error)) string {
		value, err := cache.Fetch(ctx, "price", 10*time.Millisecond, load, client.AllowStale(time.Hour))
		check(err)
		return value
	}
	price(func(context.Context) (string, error) { return "10 euros", nil })
	for err == nil { // until the price has expired
		_, err = cache.Get(ctx, "price")
	}

	loading, finish := make(chan struct{}), make(chan struct{})
	slow := func(context.Context) (string, error) {
		close(loading)
		<-finish
		return "12 euros", nil
	}
	var first sync.WaitGroup
	first.Go(func() { fmt.Println("the caller who loads:", price(slow)) })
	<-loading
	fmt.Println("another caller:", price(slow))
	close(finish)
	first.Wait()
	// Output:
	// another caller: 10 euros
	// the caller who loads: 12 euros
}

func ExampleCache_Do() {
	addresses, stop := startCluster()
	defer stop()
	ctx := context.Background()
	cache, err := client.Open(ctx, addresses, client.CacheOptions{})
	check(err)
	defer cache.Close()

	visits, err := cache.Do(ctx, "INCR", "visits")
	if errors.Is(err, client.ErrUnsure) {
		fmt.Println("a node has failed, and the visit may not have been counted")
		return
	}
	check(err)
	fmt.Println(visits.Int)
	// Output: 1
}

func ExampleHooks() {
	addresses, stop := startCluster()
	defer stop()
	ctx := context.Background()
	cache, err := client.Open(ctx, addresses, client.CacheOptions{
		Timeout: time.Minute,
		Hooks: client.Hooks{
			Read: func(key string, from client.Source) { fmt.Println(key+":", from) }, // or add to a counter
		},
	})
	check(err)
	defer cache.Close()

	cache.Get(ctx, "color")
	check(cache.Set(ctx, "size", "large", 0))
	cache.Get(ctx, "size")
	cache.Get(ctx, "size")
	// Output:
	// color: missing
	// size: cluster
	// size: local
}
