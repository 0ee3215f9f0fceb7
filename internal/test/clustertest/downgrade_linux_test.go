package clustertest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A single node on a small disk would compress its journal, and its flag its values. 0.4.0 can read neither.
func TestDowngradeOnSmallDisk(t *testing.T) {
	parallel(t)
	if os.Geteuid() != 0 {
		testenv.SkipUnprivileged(t, "root, to mount a small disk")
	}
	former, n := buildRelease(t, release040), NewNode(t, "--appendonly", "yes")
	mountDisk(t, n.Dir, "16m")
	c, value := &Cluster{t: t, Nodes: []*Node{n}}, strings.Repeat("compressible ", 300)
	start := func(program string, flags ...string) {
		n.program = program
		n.Start(flags...)
		c.WaitReady()
	}
	start(former)
	n.Stop()

	start("", "--preserve-downgrade", "0.4.0", "--value-compression", "yes")
	cl, keys := n.Client(), 0
	for ; cl.Set(t.Context(), fmt.Sprint("key", keys), value, 0).Err() == nil; keys++ {
		if keys*len(value) > 16<<20 {
			t.Fatal("the disk holds more than its size")
		}
	}
	n.waitLog("preserve-downgrade keeps the journal plain")
	if info := cl.Info(t.Context(), "memory").Val(); numberAfter(info, "value_compression_saved:") > 0 {
		t.Errorf("the node has compressed values: %s", info)
	}
	n.Kill()

	n.program = former
	n.Start()
	cl = n.Client()
	Eventually(t, readyTimeout, "the keys", func() bool { return cl.Exists(t.Context(), "key0").Val() == 1 })
	for i := range keys {
		if got, err := cl.Get(t.Context(), fmt.Sprint("key", i)).Result(); got != value {
			t.Fatalf("key %d of %d has %d bytes: %v", i, keys, len(got), err)
		}
	}
	n.Kill()

	// Without the setting, the same keys make the node compress. The doctor then reports the journal.
	start("")
	cl = n.Client()
	mustDo(t, cl, "config", "set", "preserve-downgrade", "no")
	n.waitLog("compressing the journal")
	Eventually(t, readyTimeout, "a write", func() bool { return cl.Set(t.Context(), "more", value, 0).Err() == nil })
	mustDo(t, cl, "config", "set", "preserve-downgrade", "0.4.0")
	var d client.Checkup
	if code := viewAt(t, n, &d, "doctor"); code != 1 || !strings.Contains(fmt.Sprint(d.Findings), "The journal is compressed") {
		t.Errorf("exit %d: %+v", code, d.Findings)
	}
}
