package clustertest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// diskBytes is the size of the disk, about ten times what a node needs.
const diskBytes = "8m"

// One node's disk is full while a join needs Raft commits. That node may exit, but must log the cause and must not
// block the others, even as leader. It recovers once space is freed.
func TestFaultFullDisk(t *testing.T) {
	parallel(t)
	if os.Geteuid() != 0 {
		testenv.SkipUnprivileged(t, "root, to mount a small disk")
	}
	for name, leader := range map[string]bool{"leader": true, "follower": false} {
		t.Run(name, func(t *testing.T) {
			f := &faultHarness{t: t, seed: 1, errors: map[string]int{}, c: &Cluster{t: t}}
			var small *Node
			for i := range 3 {
				args := faultOptions(Options{}).Args
				if i > 0 {
					args = append(args, "--join", f.c.Nodes[0].Addr())
				}
				n := NewNode(t, args...)
				if (i == 0) == leader && small == nil {
					small = n
					mountDisk(t, n.Dir, diskBytes)
				}
				f.c.Nodes = append(f.c.Nodes, n)
				n.Start()
			}
			f.c.waitFormed()
			f.c.WaitStatus(small, "the leader to be who founded the cluster", func(st *Status) bool {
				for _, m := range st.Nodes {
					if m.Addr == small.Addr() {
						return m.Leader == leader
					}
				}
				return false
			})
			f.startLoad()
			f.inject(&fullDisk, small, time.Second)
			f.checkLoad()
			f.finish()
		})
	}
}

// fullDisk fills the disk, adds a node, and frees the space.
var fullDisk = fault{
	name: "full disk",
	begin: func(f *faultHarness, n *Node) {
		fillDisk(f.t, n.Dir)
		joined := NewNode(f.t, append(faultOptions(Options{}).Args, "--join", f.others(n)[0].Addr())...)
		joined.Start()
		f.c.WaitStatus(f.others(n)[0], "a node to join while the disk of another is full", func(st *Status) bool {
			for _, m := range st.Nodes {
				if m.Addr == joined.Addr() {
					return m.State == "up"
				}
			}
			return false
		})
		f.c.Nodes = append(f.c.Nodes, joined)
		// The Raft log may have had spare space, so keep changing the map until a write fails.
		ctx, cl := context.Background(), f.others(n)[0].Client()
		id := joined.Client().Do(ctx, "CLUSTER", "MYID").Val()
		Eventually(f.t, readyTimeout, "the node to say something of its disk", func() bool {
			cl.Do(ctx, "CLUSTER", "DRAIN", id)
			cl.Do(ctx, "CLUSTER", "UNDRAIN", id)
			return strings.Contains(n.Log(), "no space left on device")
		})
	},
	end: func(f *faultHarness, n *Node) {
		if err := os.Remove(filepath.Join(n.Dir, "filler")); err != nil {
			f.t.Fatal(err)
		}
		joined := f.c.Nodes[len(f.c.Nodes)-1]
		ctx, cl := context.Background(), f.others(n)[0].Client()
		id := joined.Client().Do(ctx, "CLUSTER", "MYID").Val()
		Eventually(f.t, readyTimeout, "the last drain to be undone", func() bool { return cl.Do(ctx, "CLUSTER", "UNDRAIN", id).Err() == nil })
		if !n.running() {
			f.logf("it had ended")
			n.Start()
		}
	},
}

// mountDisk gives a directory a small disk of its own.
func mountDisk(t *testing.T, dir, size string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("ringcache-test", dir, "tmpfs", 0, "mode=700,size="+size); err != nil {
		t.Logf("mount: %v", err)
		testenv.SkipUnprivileged(t, "the right to mount a disk")
	}
	t.Cleanup(func() {
		// Unmount lazily, because the node is still running.
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
}

func fillDisk(t testing.TB, dir string) {
	t.Helper()
	file, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for n := 1 << 20; n > 0; {
		if _, err := file.Write(make([]byte, n)); errors.Is(err, syscall.ENOSPC) {
			n /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
}
