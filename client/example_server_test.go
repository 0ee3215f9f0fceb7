package client_test

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// startCluster starts a server for an example. A redis-server stands in for the nodes, because it need not be built.
func startCluster() (addresses []string, stop func()) {
	dir, err := os.MkdirTemp("", "example")
	check(err)
	socket := filepath.Join(dir, "s")
	server := testenv.Command("redis-server", "--port", "0", "--unixsocket", socket, "--save", "", "--dir", dir)
	check(server.Start())
	stop = func() {
		server.Process.Kill()
		server.Wait()
		os.RemoveAll(dir)
	}
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); ; <-tick.C {
		conn, err := client.Dial(context.Background(), "unix:"+socket, client.Options{Proto: 3})
		if err == nil {
			conn.Close()
			return []string{"unix:" + socket}, stop
		}
		if time.Now().After(end) {
			stop()
			panic(err)
		}
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
