package testenv

import (
	"bufio"
	"io"
	"os"
	"syscall"
	"testing"
	"time"
)

// TestKilledTestLeavesNothing kills a test process that has a stopped child and a running grandchild. All three hold
// the write end of a pipe, so end of file shows that all have exited.
func TestKilledTestLeavesNothing(t *testing.T) {
	const role = "RINGCACHE_TEST_VICTIM"
	if os.Getenv(role) != "" {
		child := Command("/bin/sh", "-c", `trap '' HUP; sleep 600 & echo started; kill -s STOP $$; wait`)
		child.Stdout = os.Stdout
		t.Fatal("the child has exited:", child.Run())
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	victim := Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	victim.Env, victim.Stdout = append(os.Environ(), role+"=yes"), w
	if err := victim.Start(); err != nil {
		t.Fatal(err)
	}
	w.Close()
	r.SetReadDeadline(time.Now().Add(startTimeout))
	out := bufio.NewReader(r)
	if line, err := out.ReadString('\n'); line != "started\n" {
		t.Fatalf("the victim printed %q, %v", line, err)
	}
	victim.Process.Signal(syscall.SIGKILL)
	victim.Wait()
	if _, err := io.ReadAll(out); err != nil {
		t.Errorf("a descendant of the killed test still runs: %v", err)
	}
}
