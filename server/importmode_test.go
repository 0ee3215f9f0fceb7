package server_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// expectReplies runs lines of the form "COMMAND => REPLY".
func expectReplies(t *testing.T, rdb *redis.Client, script string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		if got, err := rdb.Do(t.Context(), args...).Result(); fmt.Sprint(got) != want {
			t.Fatalf("%s: %v, %v; want %s", command, got, err, want)
		}
	}
}

// overdueWrites leaves four overdue keys, and one whose TTL was extended after it had run out. # makes keys distinct.
const overdueWrites = `
	SET a# 1 PXAT 1 => OK
	INCR a# => 2
	PTTL a# => 0
	COPY a# b# => 1
	RENAME b# c# => OK
	PEXPIRETIME c# => 1
	GETEX c# PXAT 1000 => 2
	MGET a# c# => [2 2]
	SADD s# x => 1
	PEXPIREAT s# 1000 => 1
	SUNION s# none# => [x]
	HSETEX h# PXAT 1000 FIELDS 2 f 1 g 1 => 1
	HPEXPIREAT h# 2000 FIELDS 1 g => [1]
	HPTTL h# FIELDS 1 g => [0]
	WATCH a# h# => OK
	MULTI => OK
	INCR a# => QUEUED
	HINCRBY h# f 1 => QUEUED
	SET kept# v PXAT 1000 => QUEUED
	EXEC => [3 2 OK]
	EVAL return{redis.call('incr',KEYS[1]),redis.call('hlen',KEYS[2]),redis.call('get','c#')} 2 a# h# => [4 2 2]
	KEYS kept# => [kept#]
	EXPIRE kept# 100000 => 1`

func TestImportModeSuspendsExpiry(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	testenv.CheckOnly(t, "it waits for a failover and for handoffs")
	const rounds = 12
	ctx := t.Context()
	c := servertest.StartCluster(t, 3)
	rdb := connect(t, c.Nodes[0], "")
	expectReplies(t, rdb, "CONFIG SET import-mode yes => OK")
	for i := range rounds {
		n := strconv.Itoa(i)
		expectReplies(t, connect(t, c.Nodes[i%3], ""), strings.ReplaceAll(overdueWrites, "#", n))
		must(t, rdb.Do(ctx, "RESTORE", "r"+n, 1000, rdb.Dump(ctx, "h"+n).Val(), "ABSTTL").Err())
	}
	checkKept := func() {
		t.Helper()
		for i := range rounds {
			expectReplies(t, rdb, strings.ReplaceAll("EXISTS a# c# s# h# r# => 5\nHPEXPIRETIME r# FIELDS 2 f g => [1000 2000]", "#", strconv.Itoa(i)))
		}
	}
	checkKept()

	joined := start(t, server.Config{Port: server.FreePort, Join: c.Addrs(), Threads: 1, Settings: servertest.Settings()})
	rdb = connect(t, joined, "")
	awaitReplicas := func(nodes int) {
		awaitCondition(t, "full replication", func() bool {
			var s struct {
				ImportMode bool `json:"import_mode"`
				Slots      map[string]int
			}
			text, _ := rdb.Do(ctx, "CLUSTER", "STATUS").Text()
			return json.Unmarshal([]byte(text), &s) == nil && s.ImportMode && strings.Count(text, `"state":"up"`) == nodes &&
				s.Slots["unserved"]+s.Slots["under_replicated"]+s.Slots["migrating"] == 0
		})
	}
	awaitReplicas(4)
	must(t, c.Nodes[2].Close()) // a failover, followed by full syncs
	awaitReplicas(3)
	checkKept()
	must(t, c.Nodes[1].Shutdown(ctx)) // handoffs
	checkKept()

	expectReplies(t, rdb, "CONFIG GET import-mode => map[import-mode:yes]\nCONFIG SET import-mode no => OK\nEXISTS a0 kept0 => 1")
	expectReplies(t, rdb, "CONFIG GET import-mode => map[import-mode:no]")
	awaitCondition(t, "background expiry", func() bool { return rdb.DBSize(ctx).Val() == rounds })
}

func TestImportModeSuspendsEviction(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	testenv.CheckOnly(t, "it takes a second or so")
	ctx := t.Context()
	c := servertest.StartCluster(t, 2, func(cfg *server.Config) {
		cfg.MaxMemory, cfg.Settings = 8<<20, map[string]string{"maxmemory-policy": "allkeys-lru", "import-mode": "yes"}
	})
	rdb, value := connect(t, c.Nodes[0], ""), strings.Repeat("x", 64<<10)
	var err error
	written := int64(-1)
	for ; err == nil && written < 1000; written++ {
		err = rdb.Do(ctx, "SET", written, value, "PXAT", 1000).Err()
	}
	if size := rdb.DBSize(ctx).Val(); !redis.HasErrorPrefix(err, "OOM") || size != written {
		t.Fatalf("%d keys after %d writes, and the error %v; want all keys and OOM", size, written, err)
	}
	if info := rdb.Info(ctx, "ringcache").Val(); !strings.Contains(info, "import_mode:1") {
		t.Errorf("INFO does not show the mode:\n%s", info)
	}
	expectReplies(t, rdb, "CONFIG SET import-mode no => OK")
	for i := range 2 * written {
		awaitCondition(t, "eviction", func() bool { return rdb.Do(ctx, "SET", i, value).Err() == nil })
	}
}

func awaitCondition(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for tick, end := time.Tick(20*time.Millisecond), time.Now().Add(2*time.Minute); !holds(); <-tick {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
