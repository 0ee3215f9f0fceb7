package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// The disk has twice the data, and Redis's file stays on it.
func TestTakeoverOnSmallDisk(t *testing.T) {
	parallel(t)
	if os.Geteuid() != 0 {
		testenv.SkipUnprivileged(t, "root, to mount a small disk")
	}
	const keys = 2000
	n, rnd := NewNode(t, "--save", "3600 1"), testenv.Rand(t)
	mountDisk(t, n.Dir, "16m")
	writeAndSave := func(c *redis.Client) {
		t.Helper()
		pipe := c.Pipeline()
		for i := range keys {
			var page strings.Builder
			for page.Len() < 4000 {
				fmt.Fprintf(&page, `{"article": "%08x", "currency": "EUR", "available": true, "seller": null},`, rnd.Uint32())
			}
			pipe.Set(t.Context(), fmt.Sprint("page", i), page.String(), 0)
		}
		if _, err := pipe.Exec(t.Context()); err != nil {
			t.Fatal(err)
		}
		mustDo(t, c, "save")
	}
	source := redis.NewClient(&redis.Options{Addr: testenv.Redis7.Start(t, "--dir", n.Dir), ReadTimeout: readyTimeout})
	defer source.Close()
	writeAndSave(source)
	original := redisFilesIn(t, n.Dir)[filepath.Join(n.Dir, "dump.rdb")]

	c := redis.NewClient(&redis.Options{Addr: n.Addr(), ReadTimeout: readyTimeout, WriteTimeout: readyTimeout})
	defer c.Close()
	for range 2 {
		n.Start()
		if got := awaitKeys(t, n); got != keys {
			t.Fatalf("the node has %d keys", got)
		}
		writeAndSave(c)
		writeAndSave(c)
		n.Kill()
	}
	if !strings.Contains(allRedisFiles(t, n), original) {
		t.Error("Redis's file is gone")
	}
}
