package server_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// othersAfterOverdueWrites is what another client finds after overdueWrites. Only its lock changes.
const othersAfterOverdueWrites = `
	EXISTS a# c# s# => 0
	MGET a# c# => [<nil> <nil>]
	SUNION s# none# => []
	HLEN h# => 0
	KEYS a# => []
	MULTI => OK
	TTL a# => QUEUED
	SCARD s# => QUEUED
	EXEC => [-2 0]
	EVAL return{redis.call('strlen',KEYS[1]),redis.call('strlen','c#')} 1 a# => [0 0]
	SET lock# first PXAT 1000 => OK
	SET lock# second NX => OK
	PEXPIREAT lock# 1000 => 1
	EXISTS lock# => 0`

func acquireImportLease(t *testing.T, rdb *redis.Client, id string, watermark int) (token int64) {
	t.Helper()
	awaitCondition(t, "a lease", func() bool {
		token, _ = rdb.Do(t.Context(), "CLIENT", "IMPORT-LEASE", id, 0, 600_000, watermark).Int64()
		return token != 0
	})
	return token
}

func TestImportLeaseShowsOverdueKeysOnlyToImporters(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	testenv.CheckOnly(t, "it waits for background expiry")
	const rounds = 12
	ctx, c := t.Context(), servertest.StartCluster(t, 3)
	other := connect(t, c.Nodes[0], "")
	token := acquireImportLease(t, other, "a", 1)
	var importer *redis.Client
	for i := range rounds {
		expand := strings.NewReplacer("#", strconv.Itoa(i), "PXAT 1 ", "PXAT 1000 ", "TIME c# => 1", fmt.Sprintf("TIME c%d => 1000", i)).Replace
		importer = connect(t, c.Nodes[i%3], "")
		awaitCondition(t, "the protocol level", func() bool { return importer.Do(ctx, "CLIENT", "IMPORT-SOURCE", "ON").Err() == nil })
		expectReplies(t, importer, expand(overdueWrites))
		expectReplies(t, other, expand(othersAfterOverdueWrites))
		expectReplies(t, importer, expand("EXISTS a# c# s# => 3\nHLEN h# => 2\nSUNIONSTORE u# s# none# => 1\nPEXPIREAT u# 2000 => 1"))
	}

	expectReplies(t, other, fmt.Sprintf("CLIENT IMPORT-LEASE a %d 600000 2000 => %[1]d", token))
	awaitCondition(t, "expiry below the watermark", func() bool {
		return other.DBSize(ctx).Val() == 3*rounds && importer.HLen(ctx, "h0").Val() == 1
	})
	expectReplies(t, importer, fmt.Sprintf("EXISTS u0 => 1\nCLIENT IMPORT-LEASE a %d 0 0 => 0\nEXISTS u0 => 0", token))
	awaitCondition(t, "background expiry", func() bool { return other.DBSize(ctx).Val() == rounds })
}

func TestImportLeaseSuspendsOnlyEviction(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	ctx, c := t.Context(), servertest.StartCluster(t, 1, func(cfg *server.Config) {
		cfg.MaxMemory, cfg.Settings = 8<<20, map[string]string{"maxmemory-policy": "allkeys-lru"}
	})
	rdb, value := connect(t, c.Nodes[0], ""), strings.Repeat("x", 64<<10)
	first, second := acquireImportLease(t, rdb, "a", 0), acquireImportLease(t, rdb, "b", 0)
	expectReplies(t, rdb, fmt.Sprintf("CLIENT IMPORT-LEASE a %d 0 0 => 0\nSET lock holder PX 1 => OK", first))
	awaitCondition(t, "background expiry", func() bool { return rdb.DBSize(ctx).Val() == 0 })
	var err error
	written := int64(-1)
	for ; err == nil && written < 1000; written++ {
		err = rdb.Do(ctx, "SET", written, value).Err()
	}
	if size := rdb.DBSize(ctx).Val(); !redis.HasErrorPrefix(err, "OOM") || size != written {
		t.Fatalf("%d keys after %d writes, and the error %v; want all keys and OOM", size, written, err)
	}
	expectReplies(t, rdb, fmt.Sprintf("CLIENT IMPORT-LEASE b %d 0 0 => 0", second))
	awaitCondition(t, "eviction", func() bool { return rdb.Do(ctx, "SET", "more", value).Err() == nil })
}

func TestImportLeaseProtectsOnlyItsScope(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	testenv.CheckOnly(t, "it fills three nodes")
	ctx, c := t.Context(), servertest.StartCluster(t, 3, func(cfg *server.Config) {
		cfg.MaxMemory, cfg.Settings = 8<<20, map[string]string{"maxmemory-policy": "allkeys-lru"}
	})
	rdb, value := connect(t, c.Nodes[0], ""), strings.Repeat("x", 64<<10)
	awaitCondition(t, "a lease", func() bool {
		return rdb.Do(ctx, "CLIENT", "IMPORT-LEASE", "a", 0, 600_000, 0, "DB", 0, "MATCH", "in:*", "EXCLUDE", "in:tmp:*").Err() == nil
	})
	if err := rdb.Do(ctx, "CLIENT", "IMPORT-LEASE", "b", 0, 600_000, 0, "MATCH").Err(); !redis.HasErrorPrefix(err, "a filter consists") {
		t.Errorf("an incomplete filter: %v", err)
	}
	var protected []string
	write := func(prefix string, n int) (keys []string, err error) {
		for i := 0; i < n && err == nil; i++ {
			if err = rdb.Set(ctx, fmt.Sprint(prefix, i), value, 0).Err(); err == nil {
				keys = append(keys, fmt.Sprint(prefix, i))
			}
		}
		return keys, err
	}
	for _, w := range []struct {
		prefix    string
		n         int
		protected bool
	}{{"in:", 30, true}, {"ringcache:import:", 10, true}, {"cache:", 300, false}, {"in:tmp:", 300, false}} {
		keys, err := write(w.prefix, w.n)
		if err != nil {
			t.Fatalf("after %d keys %s*: %v", len(keys), w.prefix, err)
		}
		if w.protected {
			protected = append(protected, keys...)
		}
	}
	keys, err := write("in:more:", 1000)
	if protected = append(protected, keys...); !redis.HasErrorPrefix(err, "OOM") {
		t.Errorf("after %d more imported keys: %v, want OOM", len(keys), err)
	}
	if left := rdb.Exists(ctx, protected...).Val(); left != int64(len(protected)) {
		t.Errorf("%d of %d protected keys are left", left, len(protected))
	}
}
