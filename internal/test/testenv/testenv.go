// Package testenv holds what all of ringcache's tests share: the tier of a run, seeds, free ports, child processes, and
// external programs such as the redis-server that replies are compared with.
//
// It keeps three rules in one place. Outside `make soak`, every seed is fixed. No child outlives the test process. A
// missing program skips a test on a laptop and fails it in CI, where a silent skip would hide a gap.
package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Missing ends a test that needs something that this machine lacks. It skips the test, or fails it if CI is set.
// The report command recognizes the message, and lists such tests at the end of `make test`.
func Missing(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI is set, and this machine lacks %s", what)
	} else {
		SkipUnprivileged(t, what)
	}
}

// Tool returns the path of an external program. If there is none, it ends the test with [Missing].
func Tool(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name)
	}
	return path
}

// Clients returns the directory with the programs that use client libraries of other languages.
func Clients(t testing.TB) string {
	t.Helper()
	CheckOnly(t, "it needs Node.js, Python and PHP")
	SkipUnderRace(t, "other tests send the same commands")
	dir := InstalledClients()
	if dir == "" {
		Missing(t, "the client libraries that `make clients` installs")
	}
	return dir
}

// InstalledClients is [Clients] for a test that also runs without them, and returns "" if they are missing. It expects
// the working directory of a package three levels below the root.
func InstalledClients() string {
	dir, err := filepath.Abs("../../../bin/clients")
	if _, missing := os.Stat(dir); err != nil || missing != nil {
		return ""
	}
	return dir
}

// SkipUnprivileged skips a test that lacks a privilege, even in CI. The test report lists it.
func SkipUnprivileged(t testing.TB, what string) {
	t.Helper()
	t.Skipf("this machine lacks %s", what)
}
