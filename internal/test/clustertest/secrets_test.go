package clustertest

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

// A node erases secrets from its command line, which all local users can read.
func TestSecretsInProcessList(t *testing.T) {
	parallel(t)
	if runtime.GOOS != "linux" {
		t.Skip("other systems do not let a process do that")
	}
	n := NewNode(t, "--requirepass", "hunter2", "--cluster-secret=hunter3")
	n.Start()
	Eventually(t, readyTimeout, "the secrets to be hidden", func() bool {
		list, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.PID()))
		return err == nil && strings.Contains(string(list), "\x00--requirepass\x00") && !strings.Contains(string(list), "hunter")
	})
}
