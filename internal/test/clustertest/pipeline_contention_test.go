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

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// In these templates, $ is a random hash tag, # is a fresh number, and ~ is a space within an argument.
//
// They omit the documented exceptions (WATCH, XREAD BLOCK), unordered replies, and timeouts.
var (
	// competingWrites run concurrently in another database, so they share slots but no keys with the pipeline.
	competingWrites = []string{
		"LMOVE $l $l LEFT LEFT", "COPY $n $n REPLACE",
		"EVAL redis.call('INCR',KEYS[1]);return~redis.call('INCR',KEYS[2]) 2 $n $n",
		"EVAL redis.call('INCR',KEYS[1]);return~redis.call('INCR',ARGV[1]) 1 $n $n",
	}
	// commonCommands can occur in every pipeline: single-key commands, and those that are split by primary.
	commonCommands = []string{
		"SET $s #", "APPEND $s #", "GET $s", "INCR $n", "RPUSH $l # #", "LPOP $l", "LRANGE $l 0 -1", "ZADD $z # m#", "ZRANGE $z 0 -1",
		"MSET $s # $s # $n #", "MGET $s $s $n $s", "DEL $s $l $z", "DEL $s $s $s $s", "UNLINK $z $s", "EXISTS $s $l $z", "LCS $s $s LEN",
	}
	// rareCommands take other paths. A pipeline gets only a few, because many of them delay the following commands.
	rareCommands = []string{
		"RENAME $s $s", "RENAMENX $l $l", "MSETNX $s # $s #", "LMOVE $l $l LEFT RIGHT", "LMPOP 2 $l $l LEFT", "ZUNIONSTORE $z 2 $z $z AGGREGATE MAX",
		"ZINTERCARD 2 $z $z", "SORT $l LIMIT 0 5 STORE $l", "DBSIZE",
		"EVAL return~redis.call('APPEND',KEYS[1],ARGV[1]) 1 $s #",
		"EVAL redis.call('RPUSH',KEYS[1],ARGV[1]);return~redis.call('GET',KEYS[2]) 2 $l $s #",
		"EVAL return~redis.call('RPUSH',ARGV[1],ARGV[2]) 0 $l #",
		"EVAL_RO return~redis.call('MGET',KEYS[1],KEYS[2]) 2 $n $s",
	}
)

// A pipeline gets the same replies as from redis-server while other clients' transactions lock its slots, so that its
// commands are constantly held and retried. Every fourth round adds a handoff.
func TestPipelinesUnderContention(t *testing.T) {
	parallel(t)
	model := dialPipeline(t, oracle.StartRedis(t))
	seed := testenv.Seed(t)
	// a machine stall must not cause BUSY errors
	c := Start(t, Options{Args: []string{"--busy-reply-threshold", "60000"}})
	c.WaitHealthy()
	var clients, rivals []*pipelineConn
	for _, n := range c.Nodes {
		rival := dialPipeline(t, n.Addr())
		if _, err := rival.do("SELECT 5"); err != nil {
			t.Fatal(err)
		}
		clients, rivals = append(clients, dialPipeline(t, n.Addr())), append(rivals, rival)
	}
	for round := range testenv.Iterations(120, 8) {
		g := newContentionGen(seed, round)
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

// handOver requests a best-effort handoff of a node's slots to their replicas.
func handOver(n *Node) {
	ctx, cl := context.Background(), n.Client()
	cl.Do(ctx, "CLUSTER", "HANDOVER", cl.Do(ctx, "CLUSTER", "MYID").Val())
}

// contentionGen generates the commands of one round.
type contentionGen struct {
	rnd    *rand.Rand
	tags   []string
	number int
}

func newContentionGen(seed uint64, round int) *contentionGen {
	g := &contentionGen{rnd: rand.New(rand.NewPCG(seed, uint64(round)))}
	for range 2 + g.rnd.IntN(5) {
		g.tags = append(g.tags, fmt.Sprintf("{%d}", g.rnd.IntN(12)))
	}
	return g
}

// pick expands a random template.
func (g *contentionGen) pick(commands []string) string {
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

// pipeline returns commands that start with FLUSHDB and end by reading all keys.
func (g *contentionGen) pipeline() []string {
	commands := slices.Clone(commonCommands)
	for _, command := range rareCommands {
		if g.rnd.IntN(6) == 0 {
			commands = append(commands, command)
		}
	}
	// in MULTI, DBSIZE would lock all slots, which is slow
	queued := slices.DeleteFunc(slices.Clone(commands), func(command string) bool { return command == "DBSIZE" })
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

// compete runs conflicting transactions on the round's slots until stop is called.
func (g *contentionGen) compete(t *testing.T, rivals []*pipelineConn) (stop func()) {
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

// pipelineConn sends a whole pipeline in one write.
type pipelineConn struct {
	nc net.Conn
	r  *bufio.Reader
}

func dialPipeline(t *testing.T, addr string) *pipelineConn {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &pipelineConn{nc, bufio.NewReader(nc)}
}

// do returns the replies received before any error. The commands must fit in the socket buffers.
func (p *pipelineConn) do(lines ...string) (replies [][]byte, err error) {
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
