package main

import (
	"errors"
	"strings"
	"testing"
)

// After a process has exited, measurements fail with its last log line.
func TestProcessEnds(t *testing.T) {
	s, err := testLauncher().newSubject(t.TempDir(), "two")
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	if err := s.start("sleep", "60"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.cpuMicros(); err != nil {
		t.Error(err)
	}
	if err := s.start("sh", "-c", "echo first; echo no memory; exit 3"); err != nil {
		t.Fatal(err)
	}
	<-s.procs[1].ended
	for name, measure := range map[string]func() (int64, error){"CPU time": s.cpuMicros, "memory": s.residentMemory} {
		if n, err := measure(); !errors.Is(err, errExited) || !strings.Contains(err.Error(), "exit status 3") || !strings.HasSuffix(err.Error(), ": no memory") {
			t.Errorf("%s: %d, %v", name, n, err)
		}
	}
}
