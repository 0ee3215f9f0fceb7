package main

import (
	"strings"
	"testing"
)

func TestField(t *testing.T) {
	const text = "processor\t: 0\nmodel name\t: A: B\n\nMemTotal:       1024 kB\n"
	for name, want := range map[string]string{"model name": "A: B", "MemTotal": "1024 kB", "model": "unknown"} {
		if got := field(text, name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestFirstOutput(t *testing.T) {
	if got := testLauncher().firstOutput(t.Context(), "go", "version"); !strings.HasPrefix(got, "go version") {
		t.Errorf("%q", got)
	}
	if got := testLauncher().firstOutput(t.Context(), "no-such-program"); got != "no-such-program, version unknown" {
		t.Errorf("%q", got)
	}
}
