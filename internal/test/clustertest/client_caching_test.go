package clustertest

import (
	"bufio"
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestLibrariesCache checks client-side caching in rueidis, go-redis and, if installed, redis-py. Each must get local
// hits and see changes, also after a key's primary is killed.
func TestLibrariesCache(t *testing.T) {
	parallel(t)
	ctx := context.Background()
	c := Start(t, Options{Nodes: 3, Args: []string{"--node-timeout", FailoverTimeout}})
	writer := c.Nodes[0].Client()
	// Each function reads a key, and reports whether it was a cache hit.
	libraries := map[string]func(key string) (string, bool){}
	for name, opt := range map[string]rueidis.ClientOption{
		"rueidis":             {},
		"rueidis at one node": {ForceSingleClient: true},
		"rueidis with BCAST":  {ForceSingleClient: true, ClientTrackingOptions: []string{"PREFIX", "k", "BCAST"}},
	} {
		opt.InitAddress = []string{c.Nodes[1].Addr()}
		r, err := rueidis.NewClient(opt)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		t.Cleanup(r.Close)
		libraries[name] = func(key string) (string, bool) {
			ctx, cancel := context.WithTimeout(ctx, time.Second) // rueidis would retry a dead node forever
			defer cancel()
			reply := r.DoCache(ctx, r.B().Get().Key(key).Cache(), time.Hour)
			value, _ := reply.ToString()
			return value, reply.IsCacheHit()
		}
	}
	g := c.Nodes[1].Client(func(o *redis.Options) {
		o.Protocol, o.ClientSideCacheConfig = 3, &redis.ClientSideCacheConfig{MaxEntries: 100}
	})
	libraries["go-redis"] = func(key string) (string, bool) {
		hits := g.CSCStats().Hits
		return g.Get(ctx, key).Val(), g.CSCStats().Hits > hits
	}
	if dir := testenv.InstalledClients(); dir != "" {
		for _, mode := range []string{"plain", "cluster"} {
			libraries["redis-py ("+mode+")"] = cachingProgram(t, filepath.Join(dir, "redis-py-cache"), mode, c.Nodes[1])
		}
	}
	for round := range 3 {
		if round == 2 {
			c.Nodes[2].Kill()
		}
		for i := range 12 { // enough keys to cover all primaries
			key, want := "k"+strconv.Itoa(i), strconv.Itoa(round)
			Eventually(t, readyTimeout, "a write", func() bool { return writer.Set(ctx, key, want, 0).Err() == nil })
			for name, read := range libraries {
				Eventually(t, readyTimeout, name+" to have the new value of "+key+" in its cache", func() bool {
					value, cached := read(key)
					return cached && value == want
				})
			}
		}
	}
}

// cachingProgram starts a program from testdata/clients, and returns a function that makes it read a key.
func cachingProgram(t *testing.T, program, mode string, n *Node) func(key string) (string, bool) {
	t.Helper()
	var log tailBuffer
	cmd := testenv.CommandContext(t.Context(), program, mode, n.host, strconv.Itoa(n.Port))
	cmd.Stderr = &log
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() { // killed through t.Context
			t.Logf("the errors of %s (%s):\n%s", program, mode, log.String())
		}
	})
	lines := bufio.NewScanner(out)
	return func(key string) (string, bool) {
		hung := time.AfterFunc(toolTimeout, func() { _ = cmd.Process.Kill() })
		defer hung.Stop()
		if fmt.Fprintln(in, key); !lines.Scan() {
			t.Fatalf("%s (%s) has ended, or does not answer", program, mode)
		}
		from, value, _ := strings.Cut(lines.Text(), " ")
		return value, from == "hit"
	}
}
