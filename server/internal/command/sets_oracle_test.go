package command

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// setRun is one run of random commands about sets, here and on redis-server.
type setRun struct {
	t      *testing.T
	redis  *redisSession
	cl     *cluster
	packed bool // we use listpack sets, but the reference server (Redis 7.0) does not
}

// Compares random set commands with redis-server, resynchronizing after SPOP. Against Redis 7.0, encodings are compared
// only with set-max-listpack-entries 0.
func TestSetsAsRedis(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	sets := []redisoracle.Family{redisoracle.Sets, redisoracle.Sets, redisoracle.Pops, redisoracle.Keys, redisoracle.Keys}
	for _, tc := range []struct {
		name        string
		nodes       int
		proto       int
		ints        int // set-max-intset-entries
		entries     int // set-max-listpack-entries, here
		valueBytes  int // set-max-listpack-value
		familyCount int
	}{
		{"not packed RESP2", 1, 2, 512, 0, 64, 5},
		{"not packed RESP3", 1, 3, 512, 0, 64, 5},
		{"not packed, few integers", 1, 3, 4, 0, 64, 5},
		{"packed RESP2", 1, 2, 512, 128, 64, 5},
		{"packed RESP3", 1, 3, 512, 128, 64, 5},
		{"few packed", 1, 2, 4, 6, 3, 5},
		{"sets alone", 1, 3, 16, 16, 64, 3},
		{"three nodes", 3, 2, 8, 0, 64, 5},
		{"three nodes, packed", 3, 3, 8, 8, 64, 3},
	} {
		t.Run(tc.name, func(t *testing.T) {
			steps := testenv.Iterations(6000, 800)
			seed := testenv.Seed(t)
			r := setRun{t: t, redis: startRedis(t), cl: newCluster(tc.nodes), packed: tc.entries > 0}
			r.redis.run(args("CONFIG", "SET", "set-max-intset-entries", tc.ints)...)
			if !redisoracle.Older() {
				r.redis.run(args("CONFIG", "SET", "set-max-listpack-entries", tc.entries, "set-max-listpack-value", tc.valueBytes)...)
				r.packed = false
			}
			r.redis.run(args("HELLO", tc.proto)...)
			r.cl.proto = tc.proto
			for _, c := range r.cl.nodes {
				th := store.DefaultThresholds
				th.SetIntset, th.SetEntries, th.SetValue = tc.ints, tc.entries, tc.valueBytes
				c.KS.SetThresholds(th)
			}
			g := redisoracle.NewGen(seed, redisoracle.Options{Families: sets[:tc.familyCount], CrossSlot: tc.nodes == 1})
			var last []string
			for step := range steps {
				command := g.Next()
				last = append(last, redisoracle.Show(command))
				if diff := r.step(command); diff != "" {
					t.Fatalf("step %d: %.2000s\nthe commands before:\n  %.3000s", step, diff, strings.Join(last[max(0, len(last)-8):], "\n  "))
				}
			}
		})
	}
}

func (r *setRun) step(command [][]byte) (diff string) {
	name := strings.ToLower(string(command[0]))
	before := map[string]bool{}
	if name == "spop" || name == "srandmember" {
		if len(command) > 1 {
			for _, m := range r.setOf(command[1]) {
				before[m] = true
			}
		}
	}
	want := r.redis.run(command...)
	r.cl.now = time.Now().UnixMilli()
	got := r.cl.do(command...)
	if r.packed && r.exposesEncoding(command) {
		return ""
	}
	if diff = redisoracle.Compare(command, want, got); diff != "" || want[0] == '-' {
		return diff
	}
	switch name {
	case "spop", "srandmember":
		diff = r.checkSample(command, before, got)
		if diff == "" && name == "spop" {
			diff = r.resyncAfterPop(command[1], want, got)
		}
	}
	return diff
}

// exposesEncoding reports whether the reply depends on a set's encoding, which may differ from Redis 7.0's.
func (r *setRun) exposesEncoding(command [][]byte) bool {
	key := command[len(command)-1]
	switch name := strings.ToLower(string(command[0])); {
	case name == "dump" && len(command) == 2:
	case name == "object" && len(command) == 3 && strings.EqualFold(string(command[1]), "encoding"):
	default:
		return false
	}
	return string(r.cl.do(args("TYPE", key)...)) == "+set\r\n" && string(r.redis.run(args("TYPE", key)...)) == "+set\r\n"
}

// setOf returns the members of the local set.
func (r *setRun) setOf(key []byte) []string { return bulks(r.cl.do(args("SMEMBERS", key)...)) }

// bulks returns all bulk strings in a reply.
func bulks(reply []byte) (all []string) {
	for len(reply) > 0 {
		line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
		reply = rest
		if line[0] == '$' && string(line) != "$-1" {
			n, _ := strconv.Atoi(string(line[1:]))
			all = append(all, string(rest[:n]))
			reply = rest[n+2:]
		}
	}
	return all
}

// checkSample verifies that the returned elements were members, and are distinct where required.
func (r *setRun) checkSample(command [][]byte, before map[string]bool, got []byte) string {
	repeats := len(command) == 3 && strings.HasPrefix(string(command[2]), "-")
	seen := map[string]bool{}
	for _, m := range bulks(got) {
		if !before[m] || seen[m] && !repeats {
			return fmt.Sprintf("%s drew %q of %d members: %q", redisoracle.Show(command), m, len(before), got)
		}
		seen[m] = true
	}
	if strings.EqualFold(string(command[0]), "spop") {
		for _, m := range r.setOf(command[1]) {
			if seen[m] {
				return fmt.Sprintf("%s left %q", redisoracle.Show(command), m)
			}
		}
	}
	return ""
}

// resyncAfterPop replaces the local set with Redis's, because SPOP picked different members on each side.
func (r *setRun) resyncAfterPop(key, want, got []byte) string {
	exists, here := bulks(want), bulks(got)
	if len(exists) == 0 || string(r.redis.run(args("EXISTS", key)...)) == ":0\r\n" {
		return ""
	}
	if slicesEqual(exists, here) {
		return ""
	}
	ttl := r.cl.do(args("PEXPIRETIME", key)...)
	payload := bulk(r.t, r.redis.run(args("DUMP", key)...))
	at := strings.TrimSuffix(string(ttl[1:]), "\r\n")
	if at == "-1" {
		at = "0"
	}
	if reply := r.cl.do(args("RESTORE", key, at, payload, "REPLACE", "ABSTTL")...); string(reply) != "+OK\r\n" {
		return fmt.Sprintf("RESTORE of what is left: %q", reply)
	}
	if r.packed {
		return ""
	}
	// A shrunken set keeps its large encoding, so restore it on Redis too.
	r.redis.run(args("RESTORE", key, at, payload, "REPLACE", "ABSTTL")...)
	return ""
}

func slicesEqual(a, b []string) bool {
	return strings.Join(a, "\x00") == strings.Join(b, "\x00")
}
