package clustertest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// follower is a running `cachectl import`.
type follower struct {
	t                *testing.T
	cmd              *exec.Cmd
	observer         *Node // the node that catchUp asks
	markers          int
	following, ended chan struct{}
	output           strings.Builder // complete once ended is closed
}

func startFollower(t *testing.T, target *Node, args ...string) *follower {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	f := &follower{t: t, observer: target, following: make(chan struct{}), ended: make(chan struct{})}
	f.cmd = testenv.CommandContext(ctx, Tool(t, "cachectl"), append([]string{"-a", target.Addr(), "import"}, args...)...)
	out, _ := f.cmd.StdoutPipe()
	f.cmd.Stderr = f.cmd.Stdout
	if err := f.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); <-f.ended })
	go func() {
		defer close(f.ended)
		follows := sync.OnceFunc(func() { close(f.following) })
		for lines := bufio.NewScanner(out); lines.Scan(); {
			fmt.Fprintln(&f.output, lines.Text())
			if strings.HasPrefix(lines.Text(), "following: lag ") {
				follows()
			}
		}
		f.cmd.Wait()
	}()
	return f
}

// followAndVerify starts an import, and waits until it has applied the snapshot.
func followAndVerify(t *testing.T, target *Node, args ...string) *follower {
	t.Helper()
	f := startFollower(t, target, append(args, "--follow", "--replace", "--verify")...)
	f.awaitFollowing()
	return f
}

func (f *follower) killIfStuck() *time.Timer {
	return time.AfterFunc(followTimeout, func() { f.cmd.Process.Signal(syscall.SIGQUIT) })
}

func (f *follower) awaitFollowing() {
	f.t.Helper()
	defer f.killIfStuck().Stop()
	select {
	case <-f.following:
	case <-f.ended:
		f.t.Fatalf("cachectl has ended:\n%s", &f.output)
	}
}

// catchUp waits until the target has what the source has now.
func (f *follower) catchUp(source ...followedServer) {
	f.t.Helper()
	target := dialFollowed(f.t, f.observer.Addr())
	awaitLibraries := func(name string, want int) {
		Eventually(f.t, followTimeout, "the marker on the target", func() bool {
			select {
			case <-f.ended:
				f.t.Fatalf("cachectl has ended:\n%s", &f.output)
			default:
			}
			found, err := target.Do(f.t.Context(), "FUNCTION", "LIST", "LIBRARYNAME", name)
			return err == nil && len(found.Elems) == want
		})
	}
	for _, s := range source {
		f.markers++
		marker := "marker" + strconv.Itoa(f.markers)
		s.must("FUNCTION LOAD", followedLibrary(marker, 0)) // a write that any shard accepts
		awaitLibraries(marker, 1)
		s.must("FUNCTION DELETE", marker)
		awaitLibraries(marker, 0)
	}
}

func (f *follower) wantExit(code int, text string) {
	f.t.Helper()
	defer f.killIfStuck().Stop()
	<-f.ended
	if got := f.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(f.output.String(), text) {
		f.t.Fatalf("exit code %d, want %d and %q:\n%s", got, code, text, &f.output)
	}
}

func (f *follower) cutOver() {
	f.t.Helper()
	f.cmd.Process.Signal(syscall.SIGUSR1)
	f.wantExit(0, "no difference")
}

func followedLibrary(name string, result int) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return %d end)", name, result)
}

// The node that cachectl is connected to dies, which is the harder case: it is a primary and a replica too.
func TestFollowRedisCluster(t *testing.T) {
	parallel(t)
	source := startFollowedCluster(t, testenv.Redis8)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	rounds := testenv.Iterations(5, 1)
	w := startSourceWriter(t, source...)
	w.run(rounds)
	f := startFollower(t, c.Nodes[0], source[1].url(), "--follow", "--verify")
	f.observer = c.Nodes[1]
	w.run(rounds)
	f.awaitFollowing()
	for _, s := range source {
		s.must("FUNCTION LOAD", followedLibrary("kept", 1))
		s.must("FUNCTION LOAD", followedLibrary("deleted", 1))
		s.must("FUNCTION DELETE deleted")
		s.must("FUNCTION LOAD REPLACE", followedLibrary("kept", 2))
	}
	for i := range testenv.Iterations(6, 0) {
		w.run(rounds)
		node := c.Nodes[i%3]
		[]func(){node.Kill, node.Stop}[i%2]()
		node.Start()
		c.WaitHealthy()
	}
	f.catchUp(source...)
	c.WaitHealthy()
	w.run(rounds)
	c.Nodes[0].Kill()
	w.run(rounds)
	source[0].must("CLIENT KILL TYPE replica")
	f.catchUp(source...)
	w.run(rounds)
	w.stop()
	f.cutOver()

	survivor := c.Nodes[1]
	target := dialFollowed(t, survivor.Addr())
	if got := target.must("FCALL kept 0").Int; got != 2 {
		t.Errorf("the function has version %d", got)
	}
	planted := target.must("KEYS #*sum").Elems[0].Str
	target.must("INCR", planted)
	startFollower(t, survivor, source[0].url(), "--verify-only").wantExit(1, planted)

	for _, s := range source[1:] {
		s.must("FLUSHALL")
	}
	f = followAndVerify(t, survivor, source[0].url())
	source[0].must("FLUSHALL")
	f.wantExit(1, "it affects one shard")
	f = followAndVerify(t, survivor, source[0].url())
	source[0].must("CLUSTER SETSLOT 7 MIGRATING", source[1].must("CLUSTER MYID").Str)
	f.wantExit(1, "slot 7 is migrating")
}

func TestFollow(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	c.WaitBalanced()
	node, rounds := c.Nodes[0], testenv.Iterations(25, 1)

	for _, server := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			source := startFollowed(t, server)
			w := startSourceWriter(t, source)
			w.run(rounds)
			f := followAndVerify(t, node, source.url())
			f.catchUp(source)
			w.run(rounds)
			source.must("SWAPDB 0 1")
			source.must("CLIENT KILL TYPE replica")
			w.run(rounds)
			w.stop()
			f.cutOver()
		})
	}

	t.Run("TTLs are extended after their time in the snapshot has passed", func(t *testing.T) {
		source, target := startFollowed(t, testenv.Redis8, "--repl-diskless-sync", "no"), dialFollowed(t, node.Addr())
		// The source delays its snapshot by more than the TTL. A slow machine may need a longer one.
		for ttl, extended := 300, false; !extended; ttl *= 2 {
			source.must("CONFIG SET rdb-key-save-delay", strconv.Itoa(ttl*1000))
			source.must(fmt.Sprintf("SET key 1 PX %d", ttl))
			source.must(fmt.Sprintf("HSETEX hash PX %d FIELDS 1 f 1", ttl))
			source.must("CONFIG RESETSTAT")
			f := startFollower(t, node, source.url(), "--follow", "--replace", "--verify")
			source.await("INFO stats", "total_forks:1")
			source.must("HINCRBY hash f 1")
			source.must("HPERSIST hash FIELDS 1 f")
			extended = source.must("EXPIRE key 10000").Int == 1
			f.cutOver() // during the snapshot
		}
		if key, field := target.must("GET key").Str, target.must("HGET hash f").Str; key != "1" || field != "2" {
			t.Errorf("the key is %q, and the field %q", key, field)
		}
	})

	t.Run("TLS, a user and a filter", func(t *testing.T) {
		certs, port := testenv.NewCerts(t), strconv.Itoa(testenv.FreePort(t))
		source := startFollowed(t, testenv.Redis7, append(certs.Flags(), "--tls-port", port)...)
		source.must("ACL SETUSER mover on >secret ~* +@read +@connection +info +time +psync +replconf +function|list")
		source.must("MSET in1 1 out1 1")
		f := followAndVerify(t, node, "rediss://mover:secret@127.0.0.1:"+port, "--match", "in*",
			"--source-cacert", certs.CAFile, "--source-cert", certs.CertFile, "--source-key", certs.KeyFile)
		source.must("MSET in2 2 out2 2")
		source.must("RENAME in1 out3")
		f.cutOver()
		if keys := dialFollowed(t, node.Addr()).must("KEYS *").Elems; len(keys) != 1 || keys[0].Str != "in2" {
			t.Errorf("the target has %v", keys)
		}
	})

	t.Run("a replica as the source, and a failover", func(t *testing.T) {
		primary, replica := startFollowed(t, testenv.Redis7), startFollowed(t, testenv.Redis7)
		host, port, _ := net.SplitHostPort(primary.addr)
		replica.must("REPLICAOF", host, port)
		replica.await("INFO replication", "master_link_status:up")
		write := func() { primary.must("INCR n"); primary.must("WAIT 1 0") }
		primary.must("SELECT 5")
		write()
		f := followAndVerify(t, node, replica.url())
		write() // arrives without SELECT
		f.cutOver()

		f = followAndVerify(t, node, primary.url())
		write()
		f.catchUp(primary)
		primary.await("INFO replication", "port=0,state=online,offset=1,")
		primary.must("FAILOVER")
		f.wantExit(1, "no longer a primary")
		replica.await("INFO replication", "role:master")
	})

	t.Run("an error or Ctrl-C leaves only the data", func(t *testing.T) {
		source, target := startFollowed(t, testenv.Redis8, "--repl-diskless-sync", "no"), dialFollowed(t, node.Addr())
		for text, stop := range map[string]func(*follower){
			`cannot apply ARSET "array"`: func(*follower) { source.must("ARSET array 0 x"); source.must("DEL array") },
			"interrupted":                func(f *follower) { f.cmd.Process.Signal(os.Interrupt) },
		} {
			f := followAndVerify(t, node, source.url())
			source.must("SET flushed 1")
			source.must("FLUSHALL")
			source.must("SET kept 1")
			f.catchUp(source)
			stop(f)
			f.wantExit(1, text)
			if keys, info := target.must("KEYS *").Elems, target.must("INFO ringcache").Str; len(keys) != 1 || !strings.Contains(info, "import_mode:0\r\nimport_lease:0") {
				t.Errorf("%s: the target has %v, and\n%s", text, keys, info)
			}
		}
	})

	t.Run("the source does not wait for the import to shut down", func(t *testing.T) {
		source := startFollowed(t, testenv.Redis7, "--repl-diskless-sync", "no", "--shutdown-timeout", "1000")
		f := followAndVerify(t, node, source.url())
		_, _ = source.Do(t.Context(), "SHUTDOWN") // succeeds by closing the connection
		f.wantExit(1, "the source is shutting down")
		f.wantExit(1, "accepts FAILOVER during the import")
	})

	t.Run("a FAILOVER without a replica is aborted", func(t *testing.T) {
		source := startFollowed(t, testenv.Redis7, "--repl-diskless-sync", "no")
		f := followAndVerify(t, node, source.url())
		source.must("FAILOVER")
		f.wantExit(1, "has aborted that failover")
		source.must("SET a 1")
	})

	t.Run("import mode is turned off", func(t *testing.T) {
		source, target := startFollowed(t, testenv.Redis7, "--repl-diskless-sync", "no"), dialFollowed(t, node.Addr())
		target.must("ACL SETUSER default -client|import-lease") // older nodes refuse it too
		defer target.must("ACL SETUSER default +@all")
		f := followAndVerify(t, node, source.url(), "--skip-check", "rights")
		target.must("CONFIG SET import-mode no") // as another import does when it ends
		f.cmd.Process.Signal(syscall.SIGUSR1)
		f.wantExit(1, "import-mode was turned off")
	})

	t.Run("graceful shutdown of the connected node", func(t *testing.T) {
		source := startFollowed(t, testenv.Redis7, "--repl-diskless-sync", "no")
		f := followAndVerify(t, node, source.url())
		w := startSourceWriter(t, source)
		w.run(1)
		node.Stop()
		w.run(1)
		w.stop()
		f.cutOver()
	})
}

// The clients of a full cache go on writing, and their keys displace none of the imported ones, which are older.
func TestFollowIntoCacheInUse(t *testing.T) {
	parallel(t)
	node := NewNode(t, "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru")
	node.Start()
	(&Cluster{t: t, Nodes: []*Node{node}}).WaitHealthy()
	source, target := startFollowed(t, testenv.Redis7, "--repl-diskless-sync", "no"), dialFollowed(t, node.Addr())
	const increment = "for i = 1, 100 do redis.call('incr', 'in:' .. i) end"
	source.must("EVAL", increment, "0")
	f := startFollower(t, node, source.url(), "--follow", "--merge", "--match", "in:*", "--verify")
	f.awaitFollowing()
	for i := range 300 {
		target.must("SETRANGE", fmt.Sprint("cache:", i), "100000", "x")
	}
	source.must("EVAL", increment, "0")
	f.cutOver()
}

// A frozen node holds requests of the snapshot, which must not overwrite the writes after it.
func TestFollowPastFrozenNode(t *testing.T) {
	testenv.SoakOnly(t, "it waits for a request's timeout")
	const keys, write = 200_000, "for i = 1, ARGV[1] do redis.call('incr', i) end"
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	source, survivor := startFollowed(t, testenv.Redis7), dialFollowed(t, c.Nodes[1].Addr())
	awaitKeys := func(n int64) {
		Eventually(t, followTimeout, "imported keys", func() bool {
			size, _ := survivor.Do(t.Context(), "DBSIZE")
			return size.Int >= n
		})
	}
	source.must("EVAL", write, "0", strconv.Itoa(keys))
	f := startFollower(t, c.Nodes[0], source.url(), "--follow", "--verify")
	f.observer = c.Nodes[1]
	awaitKeys(keys / 10)
	c.Nodes[0].Signal(syscall.SIGSTOP)
	source.must("EVAL", write, "0", strconv.Itoa(keys))
	select {
	case <-f.following:
		f.catchUp(source)
	case <-time.After(45 * time.Second): // cachectl has timed out after 20 s, and waits for the node
	}
	c.Nodes[0].Signal(syscall.SIGCONT)
	c.WaitHealthy()
	f.awaitFollowing()
	f.cutOver()
}
