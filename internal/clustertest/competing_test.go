package clustertest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/oracle"
	"github.com/ringcache/ringcache/internal/testenv"
)

// In these commands $ is one of a few hash tags, # is a number that has not been used before, and ~ is a space within an argument.
//
// What docs/differences.md allows to differ is left out: WATCH, and XREAD with BLOCK. So are replies whose order is open, and commands that wait for a time.
var (
	// competingWrites are what other clients do meanwhile. They have another database, so they share the slots but no key.
	competingWrites = []string{
		"LMOVE $l $l LEFT LEFT", "COPY $n $n REPLACE",
		"EVAL redis.call('INCR',KEYS[1]);return~redis.call('INCR',KEYS[2]) 2 $n $n",
		"EVAL redis.call('INCR',KEYS[1]);return~redis.call('INCR',ARGV[1]) 1 $n $n",
	}
	// competedAlways are in each pipeline: commands with one key, and those that are cut into parts.
	competedAlways = []string{
		"SET $s #", "APPEND $s #", "GET $s", "INCR $n", "RPUSH $l # #", "LPOP $l", "LRANGE $l 0 -1", "ZADD $z # m#", "ZRANGE $z 0 -1",
		"MSET $s # $s # $n #", "MGET $s $s $n $s", "DEL $s $l $z", "DEL $s $s $s $s", "UNLINK $z $s", "EXISTS $s $l $z", "LCS $s $s LEN",
	}
	// competedSometimes take other ways. A pipeline has only some of them, because many make its next commands wait.
	competedSometimes = []string{
		"RENAME $s $s", "RENAMENX $l $l", "MSETNX $s # $s #", "LMOVE $l $l LEFT RIGHT", "LMPOP 2 $l $l LEFT", "ZUNIONSTORE $z 2 $z $z AGGREGATE MAX",
		"ZINTERCARD 2 $z $z", "SORT $l LIMIT 0 5 STORE $l", "DBSIZE",
		"EVAL return~redis.call('APPEND',KEYS[1],ARGV[1]) 1 $s #",
		"EVAL redis.call('RPUSH',KEYS[1],ARGV[1]);return~redis.call('GET',KEYS[2]) 2 $l $s #",
		"EVAL return~redis.call('RPUSH',ARGV[1],ARGV[2]) 0 $l #",
		"EVAL_RO return~redis.call('MGET',KEYS[1],KEYS[2]) 2 $n $s",
	}
)

// TestPipelinesBesideTransactions: a pipeline gets the replies that redis-server gives, while transactions of other clients compete for its slots. Its commands, and
// their parts, are then held and tried again all the time. In every fourth round a node also hands over its slots.
func TestPipelinesBesideTransactions(t *testing.T) {
	inCheck(t)
	beside(t)
	testenv.SkipUnderRace(t, "package server holds requests there")
	model := dialPiped(t, oracle.StartRedis(t))
	seed := testenv.Seed(t)
	c := Start(t, Options{Args: []string{"--busy-reply-threshold", "60000"}}) // a machine that stalls is to make no script busy
	c.WaitWhole()
	var clients, rivals []*piped
	for _, n := range c.Nodes {
		rival := dialPiped(t, n.Addr())
		if _, err := rival.do("SELECT 5"); err != nil {
			t.Fatal(err)
		}
		clients, rivals = append(clients, dialPiped(t, n.Addr())), append(rivals, rival)
	}
	for round := range testenv.Often(120, 8) {
		g := newCompeted(seed, round)
		lines := g.pipeline()
		want, err := model.do(lines...)
		if err != nil {
			t.Fatal(err)
		}
		stop := g.compete(t, rivals)
		var moving sync.WaitGroup
		if n := c.Nodes[g.rnd.IntN(len(c.Nodes))]; round%4 == 3 {
			moving.Go(func() { handOver(n) })
		}
		got, err := clients[round%len(clients)].do(lines...)
		moving.Wait()
		stop()
		for i := range got {
			if !bytes.Equal(got[i], want[i]) {
				t.Fatalf("round %d: the last of these commands got %q, want %q\n%s", round, got[i], want[i], strings.Join(lines[:i+1], "\n"))
			}
		}
		if err != nil {
			t.Fatalf("round %d: %s: %v", round, lines[len(got)], err)
		}
	}
}

// handOver has the slots of a node move to their replicas. It does not matter if some stay.
func handOver(n *Node) {
	ctx, cl := context.Background(), n.Client()
	cl.Do(ctx, "CLUSTER", "HANDOVER", cl.Do(ctx, "CLUSTER", "MYID").Val())
}

// competed makes the commands of one round.
type competed struct {
	rnd    *rand.Rand
	tags   []string
	number int
}

func newCompeted(seed uint64, round int) *competed {
	g := &competed{rnd: rand.New(rand.NewPCG(seed, uint64(round)))}
	for range 2 + g.rnd.IntN(5) {
		g.tags = append(g.tags, fmt.Sprintf("{%d}", g.rnd.IntN(12)))
	}
	return g
}

// pick fills in one of the commands.
func (g *competed) pick(commands []string) string {
	var b strings.Builder
	for _, r := range commands[g.rnd.IntN(len(commands))] {
		switch r {
		case '$':
			b.WriteString(g.tags[g.rnd.IntN(len(g.tags))])
		case '#':
			g.number++
			b.WriteString(strconv.Itoa(g.number))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// pipeline begins with an empty database, and reads all keys at its end.
func (g *competed) pipeline() []string {
	commands := slices.Clone(competedAlways)
	for _, command := range competedSometimes {
		if g.rnd.IntN(6) == 0 {
			commands = append(commands, command)
		}
	}
	queued := slices.DeleteFunc(slices.Clone(commands), func(command string) bool { return command == "DBSIZE" }) // it would reserve all slots, which takes long
	lines, transactions := []string{"FLUSHDB"}, g.rnd.IntN(2) == 0
	for len(lines) < 200 {
		if transactions && g.rnd.IntN(16) == 0 {
			lines = append(lines, "MULTI", g.pick(queued), g.pick(queued), "EXEC")
		}
		lines = append(lines, g.pick(commands))
	}
	for _, tag := range g.tags {
		lines = append(lines, "GET "+tag+"s", "GET "+tag+"n", "LRANGE "+tag+"l 0 -1", "ZRANGE "+tag+"z 0 -1")
	}
	return lines
}

// compete has clients send transactions with the slots of the round until stop is called.
func (g *competed) compete(t *testing.T, rivals []*piped) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, rival := range rivals {
		lines := []string{g.pick(competingWrites), g.pick(competingWrites), g.pick(competingWrites)}
		wg.Go(func() {
			for ctx.Err() == nil {
				if _, err := rival.do(lines...); err != nil {
					t.Errorf("%q: %v", lines, err)
					return
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// piped is a client that sends all commands of a pipeline with one write.
type piped struct {
	nc net.Conn
	r  *bufio.Reader
}

func dialPiped(t *testing.T, addr string) *piped {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &piped{nc, bufio.NewReader(nc)}
}

// do returns the replies that have come. The commands must be few enough for the buffers of the connection.
func (p *piped) do(lines ...string) (replies [][]byte, err error) {
	var b []byte
	for _, line := range lines {
		words := strings.Fields(line)
		b = fmt.Appendf(b, "*%d\r\n", len(words))
		for _, word := range words {
			b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(word), strings.ReplaceAll(word, "~", " "))
		}
	}
	if _, err := p.nc.Write(b); err != nil {
		return nil, err
	}
	for range lines {
		late := p.nc.SetReadDeadline(time.Now().Add(replyTimeout))
		reply, err := oracle.ReadReply(p.r, nil)
		if err = errors.Join(late, err); err != nil {
			return replies, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}
