package clustertest

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// startBlocked sends a command on a new connection and waits until it blocks. result receives its eventual error.
func startBlocked(t *testing.T, n *Node, watch *redis.Client, args ...any) (id int64, result <-chan error) {
	t.Helper()
	cl, errs := n.Client(oneConn("meanwhile")), make(chan error, 1)
	id = mustDo(t, cl, "client", "id").(int64)
	go func() { errs <- cl.Do(t.Context(), args...).Err() }()
	Eventually(t, readyTimeout, fmt.Sprint(args, " to wait"), func() bool {
		return strings.Contains(mustDo(t, watch, "client", "list", "id", id).(string), " flags=b ")
	})
	return id, errs
}

func TestClientsOfCluster(t *testing.T) {
	parallel(t)
	c := startConnected(t)
	ctx := t.Context()

	t.Run("list", func(t *testing.T) {
		const crowd = 300 // with these long names, the list needs several RPC pages
		long := strings.Repeat("<", 4000)
		for range crowd {
			cl := c.Nodes[1].Client(oneConn(long), func(o *redis.Options) { o.ReadBufferSize, o.WriteBufferSize = 512, 512 })
			defer cl.Close() // or every later CLIENT LIST would take megabytes
			mustDo(t, cl, "ping")
		}
		ids := map[int64]bool{}
		for _, cl := range c.via {
			id := mustDo(t, cl, "client", "id").(int64)
			if ids[id] || id >= 1<<53 {
				t.Errorf("the id %d after %v", id, ids)
			}
			ids[id] = true
		}
		for i, cl := range c.via {
			Eventually(t, readyTimeout, "a list of all clients", func() bool { // a node that answers late is left out
				list := mustDo(t, cl, "client", "list").(string)
				return strings.Count(list, " name=via-") == 3 && strings.Count(list, " name="+long+" ") == crowd
			})
			if list := mustDo(t, c.shard[i], "client", "list").(string); strings.Count(list, " name=via-") != 1 {
				t.Errorf("the shard port of node %d lists %d of via", i, strings.Count(list, " name=via-"))
			}
		}
		var v struct {
			Total   int
			Clients []struct{ Node, Lib string }
		}
		if err := json.Unmarshal([]byte(mustDo(t, c.via[0], "cluster", "view", "clients", `{"count":5}`).(string)), &v); err != nil {
			t.Fatal(err)
		}
		if v.Total < crowd+6 || len(v.Clients) != 5 || v.Clients[0].Node == "" || !strings.HasPrefix(v.Clients[0].Lib, "go-redis") {
			t.Errorf("%+v", v)
		}
	})
	t.Run("unblock and kill", func(t *testing.T) {
		id, result := startBlocked(t, c.Nodes[1], c.via[0], "blpop", c.keys[2], 0)
		if n := mustDo(t, c.shard[0], "client", "unblock", id); n != int64(0) {
			t.Errorf("another node's shard port has unblocked %v", n)
		}
		if n := mustDo(t, c.via[0], "client", "unblock", id, "error"); n != int64(1) || !strings.HasPrefix(fmt.Sprint(<-result), "UNBLOCKED") {
			t.Errorf("CLIENT UNBLOCK: %v", n)
		}
		id, result = startBlocked(t, c.Nodes[2], c.via[0], "blpop", c.keys[0], 0)
		if n := mustDo(t, c.via[1], "client", "kill", "id", id); n != int64(1) || <-result == nil {
			t.Errorf("CLIENT KILL: %v", n)
		}
	})
	t.Run("pause all", func(t *testing.T) {
		began := time.Now()
		mustDo(t, c.via[0], "client", "pause", 300)
		if mustDo(t, c.via[2], "ping"); time.Since(began) < 300*time.Millisecond {
			t.Errorf("PING was answered after %v", time.Since(began))
		}
		mustDo(t, c.via[0], "client", "pause", time.Hour.Milliseconds(), "all")
		mustDo(t, c.via[1], "client", "unpause")
		mustDo(t, c.via[2], "ping")
	})
	t.Run("pause writes", func(t *testing.T) {
		key := c.keys[2]
		mustDo(t, c.via[0], "set", key, 0)
		tx := c.Nodes[1].Client(oneConn("tx"))
		mustDo(t, tx, "multi")
		mustDo(t, tx, "incr", key)
		_, popped := startBlocked(t, c.Nodes[0], c.via[0], "blpop", "list", 0)
		mustDo(t, c.via[0], "client", "pause", time.Hour.Milliseconds(), "write")

		results := []<-chan error{popped}
		for i, args := range [][]any{{"incr", key}, {"eval", "return redis.call('incr', KEYS[1])", 1, key}, {"rpush", "list", "x"}} {
			_, result := startBlocked(t, c.Nodes[i%2], c.via[0], args...)
			results = append(results, result)
		}
		exec := make(chan error, 1)
		go func() { exec <- tx.Do(ctx, "exec").Err() }()
		Eventually(t, readyTimeout, "EXEC to wait", func() bool { return infoOf(t, c.via[1], "clients")["blocked_clients"] == "2" })
		gone, err := dialLoadConn(c.Nodes[0].Addr(), replyTimeout)
		if err != nil {
			t.Fatal(err)
		}
		gone.do(time.Millisecond, "INCR", key)
		gone.close()
		// A connection to another node may have the same source port.
		ends := fmt.Sprintf(" addr=%s laddr=%s ", gone.nc.LocalAddr(), gone.nc.RemoteAddr())
		Eventually(t, readyTimeout, "the client that has left to be closed", func() bool {
			return !strings.Contains(mustDo(t, c.via[0], "client", "list").(string), ends)
		})
		mustDo(t, c.via[1], "eval", "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])", 1, key)

		// The key's primary restarts during the pause, and must rejoin it.
		before := mustDo(t, c.via[2], "client", "id").(int64)
		c.Nodes[2].Kill()
		c.Nodes[2].Start()
		c.WaitHealthy()
		back := c.Nodes[2].Client(oneConn("back"), func(o *redis.Options) { o.ReadTimeout = time.Second })
		Eventually(t, readyTimeout, "the node to pause", func() bool { return back.Del(ctx, "nothing").Err() != nil })
		id, result := startBlocked(t, c.Nodes[2], c.via[0], "incr", key)
		if id <= before {
			t.Errorf("the id %d follows %d", id, before)
		}
		if got := mustDo(t, c.via[1], "get", key); got != "0" {
			t.Errorf("the key is %v during the pause", got)
		}
		mustDo(t, c.via[1], "client", "unpause")
		for _, result := range append(results, exec, result) {
			if err := <-result; err != nil {
				t.Error(err)
			}
		}
		if got := mustDo(t, c.via[1], "get", key); got != "4" {
			t.Errorf("the key is %v after the pause, want 4", got)
		}
	})
	t.Run("nothing is written after OK", func(t *testing.T) {
		writer, stop, stopped := c.Nodes[0].Client(), make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				default:
				}
				writer.Pipelined(ctx, func(p redis.Pipeliner) error {
					for range 200 {
						p.Incr(ctx, c.keys[1])
					}
					return nil
				})
			}
		}()
		for range 10 {
			mustDo(t, c.via[1], "client", "pause", time.Hour.Milliseconds(), "write")
			first := mustDo(t, c.via[1], "get", c.keys[1])
			Eventually(t, readyTimeout, "the writer to wait", func() bool { return infoOf(t, c.via[0], "clients")["blocked_clients"] == "1" })
			if then := mustDo(t, c.via[0], "get", c.keys[1]); then != first {
				t.Errorf("the key has changed from %v to %v", first, then)
			}
			mustDo(t, c.via[1], "client", "unpause")
		}
		close(stop)
		<-stopped
	})
}

// A node that was down misses CLIENT PAUSE and UNPAUSE, so it must fetch the state when it returns.
func TestPauseReachesNodeThatWasDown(t *testing.T) {
	parallel(t)
	c := startConnected(t, "--node-timeout", FailoverTimeout)
	without := func(args ...any) {
		c.Nodes[2].Signal(syscall.SIGSTOP)
		defer c.Nodes[2].Signal(syscall.SIGCONT)
		Eventually(t, readyTimeout, "the node to be down", func() bool {
			return strings.Contains(fmt.Sprint(c.via[0].Do(t.Context(), "cluster", "view", "clients").Val()), "the node is down")
		})
		mustDo(t, c.via[0], args...)
	}
	back := c.Nodes[2].Client(oneConn("back"), func(o *redis.Options) { o.ReadTimeout = time.Second })
	mustDo(t, c.via[1], "client", "pause", time.Hour.Milliseconds(), "write")
	without("client", "unpause")
	Eventually(t, readyTimeout, "the pause to end", func() bool { return back.Del(t.Context(), "nothing").Err() == nil })
	c.WaitHealthy()

	without("client", "pause", time.Hour.Milliseconds(), "write")
	c.WaitHealthy()
	Eventually(t, readyTimeout, "the pause to begin", func() bool { return back.Del(t.Context(), "nothing").Err() != nil })
	mustDo(t, c.via[1], "client", "unpause")
	mustDo(t, c.via[2], "del", "nothing")
}
