//go:build deploy && linux

package deploytest_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	checkout   = "../../.."
	sandboxVar = "RINGCACHE_TEST_SANDBOX"
	hangLimit  = 2 * time.Minute
)

// sandbox reruns the calling test in new network, mount and PID namespaces with an empty /run, and reports whether this
// is that run. Before that, it runs the script prepare, which may use the network.
func sandbox(t *testing.T, prepare string) bool {
	t.Helper()
	if os.Getenv(sandboxVar) != "" && os.Getpid() == 1 {
		sh(t, "ip link set lo up; mount -t tmpfs tmpfs /run")
		t.Setenv("RINGCACHE_NODE_TIMEOUT", "3s") // the machine may be busy
		return true
	}
	sh(t, prepare)
	cmd := testenv.Command("unshare", "--net", "--pid", "--mount-proc", "--kill-child", os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), sandboxVar+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// buildPrograms is a script for tests that do not need release builds.
const buildPrograms = "go build -o bin/deploytest/ ./cmd/..."

func bash(script string, args ...string) *exec.Cmd {
	cmd := testenv.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = checkout
	return cmd
}

// sh runs a script in the checkout, and returns its standard output.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	var trace bytes.Buffer
	cmd := bash("set -x\n"+script, args...)
	cmd.Stderr = &trace
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, out, &trace)
	}
	return strings.TrimSpace(string(out))
}

// await repeats a script until it succeeds.
func await(t *testing.T, script string, args ...string) {
	t.Helper()
	deadline := time.Now().Add(hangLimit)
	for range time.Tick(250 * time.Millisecond) {
		out, err := bash(script, args...).CombinedOutput()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s %q: %v\n%s", script, args, err, out)
		}
	}
}

// A daemon is a background process. It ends with the sandbox at the latest.
type daemon struct{ *exec.Cmd }

func startDaemon(t *testing.T, command string, args ...string) daemon {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	cmd := bash("exec &>'"+log+"' "+command, args...)
	must(t, cmd.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s %q:\n%s", command, args, sh(t, `tail -n 30 "$1"`, log))
		}
	})
	return daemon{cmd}
}

// stop sends SIGTERM to all daemons at once, and expects exit code 0.
func stop(t *testing.T, daemons ...daemon) {
	t.Helper()
	for _, d := range daemons {
		must(t, d.Process.Signal(syscall.SIGTERM))
	}
	for _, d := range daemons {
		must(t, d.Wait())
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

// overlayRoot mounts a disposable copy of the root file system at /run/root.
func overlayRoot(t *testing.T) {
	t.Helper()
	sh(t, `mkdir /run/{root,upper,scratch}
		mount -t overlay overlay -o lowerdir=/,upperdir=/run/upper,workdir=/run/scratch /run/root
		mount -t tmpfs tmpfs /run/root/run
		mount -t proc proc /run/root/proc
		mount --rbind /dev /run/root/dev
		mount --rbind /sys /run/root/sys`)
}

// inRoot runs a script inside overlayRoot's copy.
func inRoot(t *testing.T, script string) string {
	t.Helper()
	return sh(t, `chroot /run/root bash -euxo pipefail -c "$1"`, script)
}
