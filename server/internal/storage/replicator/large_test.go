package replicator

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A large collection is sent in chunks even if its members change constantly.
func TestLargeCollectionsThatChange(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const largeFrom = 64 << 10
	w := syncPairFrom(t, nil, largeFrom)
	run := func(format string, args ...any) {
		t.Helper()
		var words [][]byte
		for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
			words = append(words, []byte(word))
		}
		if reply := w.do(words...); len(reply) == 0 || reply[0] == '-' {
			t.Fatalf("%.100s: %q", fmt.Sprintf(format, args...), reply)
		}
	}
	const n = 3000
	long := strings.Repeat("v", 100)
	for i := range n {
		run("HSET hash f%d %s", i, long)
		run("SADD set %s%d", long, i)
		run("ZADD zset %d %s%d", i, long, i)
	}
	run("PEXPIRE hash 100000000")
	steps, most, changes := 0, uint64(0), 0
	for sender := w.stream.sender; !sender.Live(w.slot); steps++ {
		if steps > 10*n {
			t.Fatalf("the sync does not end: %+v", sender.State())
		}
		before := sender.End()
		w.exchange()
		most = max(most, sender.End()-before)
		if !sender.Syncing(w.slot) {
			continue
		}
		for range 5 {
			i := changes * 7919 % n
			changes++
			run("HSET hash f%d new%d more%d %s", i, changes, changes, long)
			run("HDEL hash f%d", (i+5)%n)
			run("HINCRBY hash count%d %d", i, changes)
			run("SADD set new%d", changes)
			run("SREM set %s%d", long, (i+9)%n)
			run("ZINCRBY zset %d %s%d", n/2-i, long, i)
			run("ZREM zset %s%d", long, (i+3)%n)
		}
	}
	if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
		t.Errorf("the replica differs (-primary +replica):\n%.2000s", diff)
	}
	if most > 128<<10 || changes < 100 {
		t.Errorf("%d changes came in %d steps, of which one sent %d bytes", changes, steps, most)
	}
}

// A collection that is emptied and refilled during its transfer ends up identical on the replica.
func TestLargeCollectionEmptied(t *testing.T) {
	const largeFrom = 16 << 10
	long := strings.Repeat("v", 100)
	for _, again := range []int{0, 10, 1000} {
		w := syncPairFrom(t, nil, largeFrom)
		add := func(name string, from, to int) {
			for i := from; i < to; i++ {
				w.do([]byte(name), []byte("set"), fmt.Append(nil, long, i))
			}
		}
		add("SADD", 0, 1000)
		w.do([]byte("PEXPIRE"), []byte("set"), []byte("100000000"))
		for range 6 {
			w.exchange()
		}
		if !w.stream.sender.Syncing(w.slot) || len(w.stream.source.large.queue) != 1 {
			t.Fatal("the set is not under way")
		}
		add("SREM", 0, 990)
		w.exchange()
		add("SREM", 990, 1000)
		add("SADD", 2000, 2000+again)
		w.finish()
		if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
			t.Errorf("with %d new members the replica differs (-primary +replica):\n%.2000s", again, diff)
		}
	}
}

// A list used as a queue is sent in chunks, and rolled-back effects leave no trace.
func TestLargeListsThatChange(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const largeFrom = 16 << 10
	ends := []string{"LPUSH list a b c", "RPUSH list d e f", "LPOP list", "RPOP list", "LPOP list 2", "RPOP list 2", "LMOVE list list RIGHT LEFT", "PEXPIREAT list 5000000000000"}
	others := []string{"LTRIM list 1 -1", "LTRIM list 0 250", "LTRIM list 2 40", "LTRIM list 1 -3", "LSET list 30 x", "LPOP list 30", "RPOP list 30", "rolled back"}
	for seed := range uint64(60) {
		w, random := syncPairFrom(t, nil, largeFrom), rand.New(rand.NewPCG(seed, 1))
		for i := range 300 {
			w.mustRun("RPUSH list %d%s", i, strings.Repeat("v", 100))
		}
		most := uint64(0)
		for steps, sender := 0, w.stream.sender; !sender.Live(w.slot); steps++ {
			if steps > 5000 {
				t.Fatalf("seed %d: the sync does not end", seed)
			}
			before := sender.End()
			w.exchange()
			most = max(most, sender.End()-before)
			line := ends[random.IntN(len(ends))]
			if seed%2 == 1 && random.IntN(40) == 0 {
				line = others[random.IntN(len(others))]
			}
			switch {
			case steps < 30 || !sender.Syncing(w.slot):
			case line == "rolled back":
				w.rollBack("LPUSH list x", "RPUSH list y")
			default:
				w.do(bytes.Fields([]byte(line))...)
			}
		}
		if diff := cmp.Diff(w.contents(w.from), w.contents(w.to)); diff != "" {
			t.Fatalf("seed %d: the replica differs (-primary +replica):\n%.2000s", seed, diff)
		}
		if most > 4<<10 {
			t.Fatalf("seed %d: one step sent %d bytes", seed, most)
		}
	}
}
