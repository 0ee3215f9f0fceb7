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

	"github.com/ringcache/ringcache/internal/testenv"
)

// diskBytes is the size of the disk that gets full; a node's directory takes about a tenth of it.
const diskBytes = "8m"

// TestFaultFullDisk: the disk of a node's directory is full while the cluster changes. A node joins, which needs commits.
// The node with the full disk may end, and must say why. It must not hold up others, even if it is the leader. When there
// is room again, it is a normal member.
func TestFaultFullDisk(t *testing.T) {
	inCheck(t)
	beside(t)
	plainly(t)
	if os.Geteuid() != 0 {
		testenv.Forbidden(t, "root, to mount a small disk")
	}
	for name, leader := range map[string]bool{"leader": true, "follower": false} {
		t.Run(name, func(t *testing.T) {
			f := &faulty{t: t, seed: 1, errors: map[string]int{}, c: &Cluster{t: t}}
			var small *Node
			for i := range 3 {
				args := faultOptions(Options{}).Args
				if i > 0 {
					args = append(args, "--join", f.c.Nodes[0].Addr())
				}
				n := NewNode(t, args...)
				if (i == 0) == leader && small == nil {
					small = n
					mountDisk(t, n.Dir)
				}
				f.c.Nodes = append(f.c.Nodes, n)
				n.Start()
			}
			f.c.WaitReady()
			f.c.WaitStatus(small, "the leader to be who founded the cluster", func(st *Status) bool {
				for _, m := range st.Nodes {
					if m.Addr == small.Addr() {
						return m.Leader == leader
					}
				}
				return false
			})
			f.begin()
			f.suffer(&fullDisk, small, time.Second)
			f.judge()
			f.finish()
		})
	}
}

// fullDisk fills the disk, has a node join, and makes room again.
var fullDisk = fault{
	name: "full disk",
	begin: func(f *faulty, n *Node) {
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
		// The log may have had room for that: more changes follow until it has none.
		ctx, cl := context.Background(), f.others(n)[0].Client()
		id := joined.Client().Do(ctx, "CLUSTER", "MYID").Val()
		Eventually(f.t, readyTimeout, "the node to say something of its disk", func() bool {
			cl.Do(ctx, "CLUSTER", "DRAIN", id)
			cl.Do(ctx, "CLUSTER", "UNDRAIN", id)
			return strings.Contains(n.Log(), "no space left on device")
		})
	},
	end: func(f *faulty, n *Node) {
		if err := os.Remove(filepath.Join(n.Dir, "filler")); err != nil {
			f.t.Fatal(err)
		}
		joined := f.c.Nodes[len(f.c.Nodes)-1]
		ctx, cl := context.Background(), f.others(n)[0].Client()
		id := joined.Client().Do(ctx, "CLUSTER", "MYID").Val()
		Eventually(f.t, readyTimeout, "the last drain to be undone", func() bool { return cl.Do(ctx, "CLUSTER", "UNDRAIN", id).Err() == nil })
		if !n.running() {
			f.note("it had ended")
			n.Start()
		}
	},
}

// mountDisk gives a directory a small disk of its own.
func mountDisk(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("ringcache-test", dir, "tmpfs", 0, "mode=700,size="+diskBytes); err != nil {
		t.Logf("mount: %v", err)
		testenv.Forbidden(t, "the right to mount a disk")
	}
	t.Cleanup(func() {
		// Detached at once, since the node ends after this; it is gone when nobody has it open.
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
}

// fillDisk fills the disk of a directory.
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
