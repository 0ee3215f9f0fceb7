package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// followTimeout only ends a hang.
const followTimeout = 3 * time.Minute

// followedServer is a connection to the source or the target of a live import.
type followedServer struct {
	*client.Conn
	t    *testing.T
	addr string
}

func dialFollowed(t *testing.T, addr string) followedServer {
	t.Helper()
	c, err := client.Dial(t.Context(), addr, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return followedServer{c, t, addr}
}

func startFollowed(t *testing.T, server testenv.Server, flags ...string) followedServer {
	t.Helper()
	return dialFollowed(t, server.Start(t, append(flags, "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "64mb")...))
}

func (s followedServer) url() string { return "redis://" + s.addr }

// must runs the command that consists of the words of line, and then args.
func (s followedServer) must(line string, args ...string) client.Value {
	s.t.Helper()
	reply, err := s.Do(s.t.Context(), append(strings.Fields(line), args...)...)
	if err != nil {
		s.t.Fatalf("%s: %v", line, err)
	}
	return reply
}

func (s followedServer) await(line, text string) {
	s.t.Helper()
	Eventually(s.t, followTimeout, text+" in "+line, func() bool { return strings.Contains(s.must(line).Str, text) })
}

// startFollowedCluster starts a Redis Cluster of three primaries, in the order of their slots.
func startFollowedCluster(t *testing.T, server testenv.Server, flags ...string) (nodes []followedServer) {
	const n = 3
	for i := range n {
		bus := strconv.Itoa(testenv.FreePort(t))
		node := startFollowed(t, server, append(flags, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-node-timeout", "60000")...)
		node.must(fmt.Sprintf("CLUSTER ADDSLOTSRANGE %d %d", i*slots.Count/n, (i+1)*slots.Count/n-1))
		host, port, _ := net.SplitHostPort(node.addr)
		for _, other := range nodes {
			other.must("CLUSTER MEET", host, port, bus)
		}
		nodes = append(nodes, node)
	}
	for _, node := range nodes {
		node.await("CLUSTER INFO", "cluster_state:ok")
	}
	return nodes
}

// sourceWriter writes random commands to a source, in rounds. Each command goes to all primaries, of which at most one
// accepts it.
type sourceWriter struct {
	t      *testing.T
	nodes  []followedServer
	gens   []*oracle.Gen
	random *rand.Rand
	rounds chan struct{}
	stop   func()
}

func startSourceWriter(t *testing.T, nodes ...followedServer) *sourceWriter {
	w := &sourceWriter{t: t, random: testenv.Rand(t), rounds: make(chan struct{})}
	for _, node := range nodes {
		w.nodes = append(w.nodes, dialFollowed(t, node.addr))
	}
	for _, families := range [][]oracle.Family{
		{oracle.Strings, oracle.Keys, oracle.Select},
		{oracle.Hashes, oracle.HashTTL},
		{oracle.Lists, oracle.Sort},
		{oracle.Sets, oracle.Pops},
		{oracle.Redis8, oracle.Valkey9},
		{oracle.Streams8},
		{oracle.Zsets},
		{oracle.HLLs},
		{oracle.Bits},
		{oracle.Geo},
		{oracle.Streams, oracle.StreamClock},
	} {
		w.gens = append(w.gens, oracle.NewGen(w.random.Uint64(), oracle.Options{Families: families, CrossSlot: len(nodes) == 1}))
	}
	acceptsAnyID := strings.Contains(nodes[0].must("INFO server").Str, "redis_version:7.0.")
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w.stop = func() { cancel(); running.Wait() }
	t.Cleanup(w.stop)
	running.Go(func() {
		defer close(w.rounds)
		for round, generated := 0, 0; ctx.Err() == nil && !t.Failed(); round++ {
			select {
			case w.rounds <- struct{}{}:
				w.write(round, generateWrites(w.gens[generated%len(w.gens)], acceptsAnyID))
				generated++
			case <-time.After(100 * time.Millisecond): // the generated commands do not depend on timing
				w.write(round, nil)
			}
		}
	})
	return w
}

// run waits for n rounds of each data type.
func (w *sourceWriter) run(n int) {
	for range n * len(w.gens) {
		<-w.rounds
	}
}

// ledgerScript has effects that show if they are lost, repeated or reordered.
const ledgerScript = `redis.call('rpush', KEYS[2], redis.call('incrby', KEYS[1], math.random(9)) .. redis.call('time')[2])`

func generateWrites(gen *oracle.Gen, acceptsAnyID bool) (commands [][]string) {
	for range 150 {
		var args []string
		for _, arg := range gen.Next() {
			args = append(args, string(arg))
		}
		if followable(args, acceptsAnyID) {
			commands = append(commands, args)
		}
	}
	return commands
}

// write sends commands, and then scripts, transactions and short TTLs.
func (w *sourceWriter) write(round int, commands [][]string) {
	for range 10 {
		key, ttl := fmt.Sprintf("#{%d}", w.random.IntN(100)), strconv.Itoa(1+w.random.IntN(300))
		commands = append(commands, [][]string{
			{"EVAL", ledgerScript, "2", key + "sum", key + "log"},
			{"MULTI"},
			{"INCR", key + "sum"},
			{"LMOVE", key + "log", key + "log", "LEFT", "RIGHT"},
			{"EXEC"},
			{"RENAME", key + "brief", fmt.Sprint(key, round)},
			{"PERSIST", fmt.Sprint(key, round)}, // unless it has expired
			{"APPEND", key + "brief", ttl},
			{"PEXPIRE", key + "brief", ttl},
			{"HINCRBY", key + "hash", "f", ttl},
			{"HPEXPIRE", key + "hash", ttl, "FIELDS", "1", "f"},
			{"XADD", key + "stream", "MAXLEN", "~", "2", "LIMIT", "10", "*", "f", ttl},
			{"PUBLISH", "channel", ttl},
		}...)
	}
	for _, node := range w.nodes {
		replies, err := node.Pipeline(context.Background(), append(commands, []string{"KEYS", "[^#]*"})...)
		if err == nil {
			_, err = node.Pipeline(context.Background(), setAside(replies[len(commands)].Elems, round)...)
		}
		if err != nil {
			w.t.Errorf("write to the source: %v", err)
		}
	}
}

// followable is false for the commands of TestSourceReplicatesInexactly, and for the last three cases below, in which
// ringcache differs from the source.
func followable(args []string, acceptsAnyID bool) bool {
	line := strings.ToLower(strings.Join(args, " ")) + " "
	has := func(words string) bool { return strings.Contains(line, " "+words+" ") }
	switch strings.ToLower(args[0]) {
	case "bitfield":
		return !has("fail")
	case "set":
		return !has("keepttl") || !has("ifeq get") && !has("ifne get")
	case "xadd", "xtrim":
		return !has("~") || !has("acked") && (!has("minid") || !has("delref"))
	case "xdelex":
		return !has("delref")
	case "georadius", "georadiusbymember", "geosearchstore": // the last digits depend on the math library
		return !has("storedist")
	case "xsetid": // Redis 7.0 accepts an ID below the highest deleted one
		return !acceptsAnyID
	case "hexpire", "hpexpire", "hexpireat", "hpexpireat", "hsetex", "hgetex": // Valkey accepts far later times
		return !slices.ContainsFunc(args, func(arg string) bool {
			n, _ := strconv.ParseInt(arg, 10, 64)
			inSeconds := has("hexpire") || has("hexpireat") || has("ex") || has("exat")
			return n > 1<<45 || inSeconds && n > 1<<35
		})
	}
	return true
}

// setAside renames keys within their slots, so that later rounds do not overwrite a difference.
func setAside(keys []client.Value, round int) (renames [][]string) {
	for _, key := range keys {
		name := key.Str
		if !strings.Contains(name, "{") {
			name = "{" + name + "}"
		}
		renames = append(renames, []string{"RENAME", key.Str, fmt.Sprint("#", round, name)})
	}
	return renames
}

// TestSourceReplicatesInexactly shows that a replica of Redis differs from its primary after these commands.
func TestSourceReplicatesInexactly(t *testing.T) {
	testenv.CheckOnly(t, "it tests Redis")
	primary, replica := startFollowed(t, testenv.Redis8), startFollowed(t, testenv.Redis8)
	host, port, _ := net.SplitHostPort(primary.addr)
	replica.must("REPLICAOF", host, port)
	replica.await("INFO replication", "master_link_status:up")
	secondNode := "XADD s 5 a " + strings.Repeat("b", 5000) + "; XREADGROUP GROUP g c NOACK STREAMS s >; "
	for write, read := range map[string]string{
		"BITFIELD k OVERFLOW FAIL SET u2 100 9": "STRLEN k",     // pads the string, and is not replicated
		"SET k v IFEQ get KEEPTTL GET":          "GET k",        // is replicated as IFEQ KEEPTTL
		"XTRIM s MINID ~ 3 ACKED":               "XLEN s",       // is replicated with a threshold that trims less
		"XTRIM s MINID ~ 3 DELREF":              "XLEN s",       // likewise
		secondNode + "XTRIM s MAXLEN ~ 0 ACKED": "XLEN s",       // likewise
		"XDELEX s DELREF IDS 1 4":               "XPENDING s g", // removes only references, and is not replicated
	} {
		for line := range strings.SplitSeq("FLUSHALL; SET k get; XADD s 1 a b; XADD s 2 a b; XADD s 3 a b; XADD s 4 a b; "+
			"XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >; XACK s g 2; XDEL s 4; "+write+"; WAIT 1 0", ";") {
			primary.must(line)
		}
		if reflect.DeepEqual(primary.must(read), replica.must(read)) || followable(strings.Fields(write), false) {
			t.Errorf("%s is replicated exactly, or counts as followable", write)
		}
	}
}
