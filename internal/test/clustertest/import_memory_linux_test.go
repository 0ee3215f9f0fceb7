package clustertest

import (
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestImportMemory checks that cachectl holds one large value at a time, and only once.
func TestImportMemory(t *testing.T) {
	testenv.SoakOnly(t, "it needs 3 GB of memory")
	testenv.MeasuresMemory(t)
	const valueMB, otherMB = 128, 128
	source, node := startFollowedCluster(t, testenv.Redis7), Start(t, Options{Nodes: 1}).Nodes[0]
	keys := []string{"b", "c", "a"} // one on each primary

	// The value compresses slightly. This process does not hold it: a child's peak RSS is at least its parent's.
	piece := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(piece[:len(piece)*9/10])
	for i, s := range source {
		for range valueMB {
			s.must("APPEND", keys[i], string(piece))
		}
	}
	peakOf := measurePeaks(t)
	check := func(t *testing.T, f *follower) {
		peak := peakOf(f.cmd)
		if t.Logf("peak RSS: %d MB", peak); peak > valueMB+otherMB {
			t.Errorf("that exceeds %d MB plus the largest value of %d MB", otherMB, valueMB)
		}
	}
	run := func(name string, args ...string) {
		t.Run(name, func(t *testing.T) {
			f := startFollower(t, node, append(args, source[0].url())...)
			f.wantExit(0, "3 keys")
			check(t, f)
		})
	}
	run("PSYNC", "--replace", "--method", "psync")
	run("SCAN", "--replace", "--method", "scan")
	run("verify a string", "--verify-only")

	t.Run("follow, and verify a list", func(t *testing.T) {
		f := followAndVerify(t, node, source[0].url())
		f.cmd.Process.Signal(syscall.SIGSTOP)
		for i, s := range source {
			s.must("CONFIG SET client-output-buffer-limit", "replica 0 0 0")
			s.must("EVAL", "redis.call('rpush', KEYS[1], redis.call('getdel', KEYS[1]))", "1", keys[i])
		}
		f.cmd.Process.Signal(syscall.SIGCONT)
		f.cutOver()
		check(t, f)
	})
}
