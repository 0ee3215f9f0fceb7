package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestImportFailsIfTargetRestartsEmpty(t *testing.T) { importAcrossKill(t, "has lost keys") }

func TestImportFailsIfTargetRestartsFromJournal(t *testing.T) {
	importAcrossKill(t, "restarted from journals", "--appendonly", "yes")
}

func importAcrossKill(t *testing.T, wantError string, flags ...string) {
	parallel(t)
	const key, end = "\xfc\x00\x00\x00\x00\x00\x04\x00\x00" + "\x00\x01k\x01v", "\xff" // with a TTL
	node, path := Start(t, Options{Nodes: 1, Args: flags}).Nodes[0], filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	f, target := startFollower(t, node, path), dialFollowed(t, node.Addr())
	fmt.Fprint(pipe, "REDIS0004", key, "\xfe\x01", key) // the second database ends a batch
	Eventually(t, followTimeout, "the first key", func() bool { return target.must("EXISTS k").Int == 1 })
	node.Kill()
	node.Start()
	fmt.Fprint(pipe, end)
	pipe.Close()
	f.wantExit(1, wantError)
}

func TestCutOverFailsIfSlotsAreLost(t *testing.T) {
	parallel(t)
	source, c := startFollowed(t, testenv.Redis7, "--repl-diskless-sync", "no"), Start(t, Options{Args: []string{"--replicas", "0"}})
	c.WaitBalanced()
	f := startFollower(t, c.Nodes[0], source.url(), "--follow")
	f.awaitFollowing()
	f.catchUp(source)
	// The only key is the checkpoint, which KEYS does not show. It must survive, or its loss would end the import.
	var victim *Node
	c.WaitStatus(c.Nodes[0], "the checkpoint to be counted", func(st *Status) bool {
		i := slices.IndexFunc(st.Nodes, func(n NodeStatus) bool { return n.Keys > 0 })
		if victim = c.Nodes[1]; i >= 0 && st.Nodes[i].Addr == victim.Addr() {
			victim = c.Nodes[2]
		}
		return i >= 0
	})
	victim.Kill()
	victim.Start()
	f.cmd.Process.Signal(syscall.SIGUSR1)
	f.wantExit(1, "has lost ")

	c.WaitHealthy()
	startFollower(t, c.Nodes[0], source.url(), "--replace").wantExit(0, "Imported") // an earlier loss is no error
}

func TestImportWhereOnlyAnotherNodeEvicts(t *testing.T) {
	parallel(t)
	source, c := startFollowed(t, testenv.Redis7), Start(t, Options{Nodes: 1, Args: []string{"--replicas", "0"}})
	evicting := c.Add("--maxmemory-policy", "allkeys-lru")
	c.WaitBalanced()
	dialFollowed(t, evicting.Addr()).must("CONFIG SET maxmemory 2mb")
	source.must("EVAL", "for i = 1, 10000 do redis.call('set', i, ('v'):rep(1000), 'ex', 1e6) end", "0")
	startFollower(t, c.Nodes[0], source.url()).wantExit(1, "the target is full")
}
