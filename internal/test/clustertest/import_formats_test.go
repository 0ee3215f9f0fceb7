package clustertest

import (
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Imports each server's RDB file with random data of every type and encoding. Replicas must have all of it too.
func TestImportFormats(t *testing.T) {
	parallel(t)
	for _, server := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			parallel(t) // most of the time is spent waiting for elections
			dir := t.TempDir()
			addr := server.Start(t, "--dir", dir, "--list-compress-depth", "1", "--maxmemory-policy", "allkeys-lru")
			keys := dataset.Fill(t, server, addr, testenv.Iterations(100, 4))
			source := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: -1})
			defer source.Close()
			mustDo(t, source, "save")

			c := Start(t, Options{})
			c.WaitHealthy()
			importer := testenv.Command(Tool(t, "cachectl"), "-a", c.Nodes[0].Addr(), "import", filepath.Join(dir, "dump.rdb"))
			if out, err := importer.CombinedOutput(); err != nil {
				t.Fatalf("%v:\n%s", err, out)
			}
			if n := dataset.Equal(t, addr, c.Nodes[1].Addr()); n <= keys {
				t.Errorf("compared %d keys and libraries, but wrote %d keys", n, keys)
			}

			mustDo(t, c.Nodes[1].Client(), "function", "flush")
			mustDo(t, c.Nodes[1].Client(), "function", "restore", mustDo(t, source, "function", "dump"))
			c.Nodes[0].Stop() // its replicas take over
			dataset.Equal(t, addr, c.Nodes[2].Addr())
			if server == testenv.Redis8 {
				checkIdempotentIDs(t, addr, c.Nodes[2])
			}
		})
	}
}

// checkIdempotentIDs repeats an XADD IDMP of the source, because no read command shows the stored IDs.
func checkIdempotentIDs(t *testing.T, sourceAddr string, n *Node) {
	t.Helper()
	checked := 0
	for _, db := range []int{0, 1, 15} {
		source := redis.NewClient(&redis.Options{Addr: sourceAddr, DB: db, ReadTimeout: -1})
		t.Cleanup(func() { source.Close() })
		target := n.Client(func(o *redis.Options) { o.DB = db })
		for _, key := range mustDo(t, source, "keys", dataset.IdempotentPrefix+"*").([]any) {
			repeat := []any{"xadd", key, "idmp", dataset.IdempotentProducer, dataset.IdempotentID, "*", "f", "v"}
			if want, got := mustDo(t, source, repeat...), mustDo(t, target, repeat...); got != want {
				t.Errorf("a repeated XADD to %q returns %v, want %v", key, got, want)
			}
			checked++
		}
	}
	if checked == 0 {
		t.Error("no stream has idempotent IDs")
	}
}
