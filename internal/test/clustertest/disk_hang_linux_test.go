package clustertest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// hangBytes is the size of the disk image.
const hangBytes = 64 << 20

// hang freezes the file system of a node's data directory.
var hang = fault{
	name:  "hanging disk",
	begin: func(f *faultHarness, n *Node) { freeze(f.t, n.Dir, "--freeze") },
	end:   func(f *faultHarness, n *Node) { freeze(f.t, n.Dir, "--unfreeze") },
}

// Healthy nodes keep serving while other nodes' disks hang or their processes are killed.
func TestFaultHangingDisk(t *testing.T) {
	longRunOnly(t, "it needs disks of its own")
	seed := testenv.Seed(t)
	workloads, opt := chooseWorkloads(seed)
	f := newHarness(t, seed)
	f.c = &Cluster{t: t}
	for range 3 {
		args := faultOptions(opt).Args
		if len(f.c.Nodes) > 0 {
			args = append(args, "--join", f.c.Nodes[0].Addr())
		}
		n := NewNode(t, args...)
		mountFreezable(t, n.Dir)
		f.c.Nodes = append(f.c.Nodes, n)
		n.Start()
	}
	f.c.waitFormed()
	f.workloads = workloads
	f.schedule([]*fault{&hang, &hang, &kill}, seed, randomDuration)
}

// mountFreezable mounts a private ext4 file system on dir, whose writes fsfreeze can block.
func mountFreezable(t *testing.T, dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a disk needs root, to mount it")
	}
	image := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, hangBytes); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"mkfs.ext4", "-q", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := testenv.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Skipf("no disk can be mounted on this machine: %v: %v: %s", args, err, out)
		}
	}
	t.Cleanup(func() {
		_ = testenv.Command("fsfreeze", "--unfreeze", dir).Run() // a failed test may have left it frozen
		if out, err := testenv.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("umount %s: %v: %s", dir, err, out)
		}
	})
}

func freeze(t *testing.T, dir, how string) {
	t.Helper()
	if out, err := testenv.Command("fsfreeze", how, dir).CombinedOutput(); err != nil {
		t.Errorf("fsfreeze %s %s: %v: %s", how, dir, err, out)
	}
}
