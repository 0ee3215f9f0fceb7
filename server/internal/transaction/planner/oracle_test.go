package planner

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// TestOracle compares random commands and transactions on one to three primaries with redis-server.
func TestOracle(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	addr := oracle.StartRedis(t)
	families := []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.HLLs, oracle.Bits, oracle.Geo, oracle.Streams, oracle.Sort,
	}
	for _, tc := range []struct {
		name     string
		nodes    int
		proto    uint8
		families []oracle.Family
	}{
		{"one owner", 1, 2, families},
		{"two owners", 2, 3, families},
		{"three owners", 3, 2, families},
		{"lists", 3, 2, []oracle.Family{oracle.Lists}},
		{"sets", 3, 3, []oracle.Family{oracle.Sets}},
		{"sorted sets", 2, 3, []oracle.Family{oracle.Zsets}},
		{"streams", 3, 3, []oracle.Family{oracle.Streams}},
		{"SORT", 3, 2, []oracle.Family{oracle.Sort}},
		{"strings", 3, 2, []oracle.Family{oracle.Strings, oracle.Keys, oracle.Bits, oracle.HLLs}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			seed := testenv.Seed(t)
			s := newNodes(t, tc.nodes)
			s.proto = tc.proto
			if oracle.Older() {
				th := store.DefaultThresholds
				th.SetEntries = 0
				for _, c := range s.ctx {
					c.KS.SetThresholds(th)
				}
			}
			compare(t, s, addr, oracle.NewGen(seed, oracle.Options{Families: tc.families, CrossSlot: true}), rand.New(rand.NewPCG(seed, 1)), testenv.Iterations(8000, 600))
		})
	}
}

func compare(t *testing.T, s *nodes, addr string, g *oracle.Gen, rnd *rand.Rand, steps int) {
	redis, err := oracle.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer redis.Close()
	for _, line := range []string{"HELLO " + strconv.Itoa(int(s.proto)), "FLUSHALL"} {
		if _, err := redis.Do(words(line)...); err != nil {
			t.Fatal(err)
		}
	}
	var before []string
	for range steps {
		n := max(1, rnd.IntN(12)-5) // 1 means a single command outside MULTI
		var list [][][]byte
		var want [][]byte
		for len(list) < n {
			args := g.Next()
			if n > 1 && !queueable(args) {
				continue
			}
			reply, err := redis.Do(args...)
			if err != nil {
				t.Fatalf("%s: %v", oracle.Show(args), err)
			}
			list, want = append(list, args), append(want, reply)
			before = append(before, oracle.Show(args))
		}
		before = before[max(0, len(before)-25):]
		s.now = time.Now().UnixMilli()
		var got [][]byte
		if n == 1 || !slices.ContainsFunc(list, hasKeys) { // a transaction without keys never reaches the planner
			for _, args := range list {
				got = append(got, bytes.Clone(s.do(args...)))
			}
		} else {
			got = replies(t, s.transact(nil, list), n)
		}
		if s.undo {
			t.Fatalf("rolled back: %q\nthe commands before:\n  %s", got, strings.Join(before, "\n  "))
		}
		for i := range list {
			if diff := oracle.Compare(list[i], want[i], got[i]); diff != "" {
				t.Fatalf("%s\ncommand %d of %d; those before:\n  %s", diff, i+1, n, strings.Join(before, "\n  "))
			}
		}
	}
}

// hasKeys reports whether the keys of a command can be found, and there are some.
func hasKeys(args [][]byte) bool {
	at, err := table.Lookup(args).KeyPositions(args, nil)
	return err == nil && len(at) > 0
}

// queueable reports whether MULTI can queue a command for its keys' primaries.
func queueable(args [][]byte) bool {
	row := table.Lookup(args)
	return row != nil && row.ArityOK(len(args)) && row.Queueable() && !row.Has(command.NoMulti)
}

func replies(t *testing.T, reply []byte, n int) (list [][]byte) {
	t.Helper()
	got, body, ok := resp.ParseArray(reply)
	if !ok || got != n {
		t.Fatalf("no array of %d replies: %.300q", n, reply)
	}
	for range n {
		size, ok, err := resp.ReplyLen(body)
		if !ok || err != nil {
			t.Fatalf("no reply: %.300q", body)
		}
		list, body = append(list, body[:size]), body[size:]
	}
	return list
}
