package clustertest

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// currentSuite is a family of commands that Redis 7 lacks, and the server that defines them.
type currentSuite struct {
	family oracle.Family
	server testenv.Server
	state  []string // reads that show a key's state; the key replaces %s
}

var currentSuites = []currentSuite{
	{oracle.Redis8, testenv.Redis8, []string{"GET %s", "PEXPIRETIME %s", "ZRANGE %s 0 -1 WITHSCORES"}},
	{oracle.FarHashTTL, testenv.Redis8, []string{"HGETALL %s", "HPEXPIRETIME %s FIELDS 3 f a field"}},
	{oracle.Streams8, testenv.Redis8, []string{"XINFO STREAM %s FULL COUNT 0"}},
	{oracle.Valkey9, testenv.Valkey9, []string{"GET %s", "HGETALL %s", "HPEXPIRETIME %s FIELDS 3 f a field", "ZRANGE %s 0 -1 WITHSCORES"}},
}

// TestOracleCurrent compares random commands with Redis 8 and Valkey 9, through each of three nodes and in both
// protocols: alone, in transactions and in scripts. It compares replies, keyspace events, and every replica.
func TestOracleCurrent(t *testing.T) {
	parallel(t)
	events := []string{"--notify-keyspace-events", "KEAmn"}
	c := Start(t, Options{Args: append([]string{"--replicas", "2", "--auto-colocate", "no"}, events...)})
	c.WaitBalanced()
	for _, suite := range currentSuites {
		t.Run(string(suite.family), func(t *testing.T) {
			reference, seed := suite.server.Start(t, events...), testenv.Seed(t)
			for i, n := range c.Nodes {
				for _, proto := range []string{"2", "3"} {
					seed++
					t.Run(fmt.Sprintf("node-%d/RESP%s", i+1, proto), func(t *testing.T) {
						x := &eventComparison{
							comparison: comparison{t: t, seed: seed, want: connect(t, reference, proto), got: connect(t, n.Addr(), proto), current: true},
							wantEvents: listenForEvents(t, reference, "__key*"),
							gotEvents:  listenForEvents(t, c.Nodes[(i+1)%len(c.Nodes)].Addr(), "__key*"),
						}
						gen := oracle.NewGen(seed, oracle.Options{Families: []oracle.Family{suite.family}, CrossSlot: true})
						x.runMixed(gen, testenv.Iterations(2000, 50))
						for _, replica := range c.Nodes {
							x.got = connect(t, replica.Addr(), proto)
							x.compareLocalState(gen.Keys(), suite.state)
						}
					})
				}
			}
		})
	}
}

// runMixed compares replies and events. Each step is a command, a transaction or a script.
func (x *eventComparison) runMixed(gen *oracle.Gen, steps int) {
	x.same(byteArgs("FLUSHALL"))
	rnd := rand.New(rand.NewPCG(x.seed, 1))
	for x.step = range steps {
		commands := [][][]byte{gen.Next()}
		way := rnd.IntN(4)
		for way < 2 && rnd.IntN(3) > 0 {
			commands = append(commands, gen.Next())
		}
		switch way {
		case 0:
			x.transaction(commands)
		case 1:
			x.scripted(commands, scriptCalling(commands))
		default:
			x.same(commands[0])
		}
		x.compareEvents(commands)
	}
	x.finish()
}

// transaction runs commands in MULTI, and compares all replies.
func (x *comparison) transaction(commands [][][]byte) {
	x.t.Helper()
	x.same(byteArgs("MULTI"))
	var queued [][][]byte
	for _, args := range commands {
		if !resp.IsError(x.same(args)) {
			queued = append(queued, args)
		}
	}
	x.exec(queued)
}

// scriptCalling returns an EVAL that runs commands.
func scriptCalling(commands [][][]byte) [][]byte {
	script := byteArgs("EVAL", anyCommands, "1", "{a}1")
	for _, args := range commands {
		script = append(append(script, []byte(strconv.Itoa(len(args)))), args...)
	}
	return script
}

// compareLocalState reads each key from the node's own copy, whether the node is its primary or a replica.
func (x *comparison) compareLocalState(keys, reads []string) {
	x.t.Helper()
	must(x.t, x.got, "READONLY")
	for _, key := range keys {
		for _, read := range reads {
			words := strings.Fields(read)
			for i := range words {
				words[i] = strings.ReplaceAll(words[i], "%s", key)
			}
			x.same(byteArgs(words...))
		}
	}
}
